//! Splits of a range at a given key.

use super::Admin;
use super::open_attempt::OpenAttempt;
use crate::call_error::{CallError, NoResponse};
use crate::retry::Attempts;
use crate::route::Route;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::{ConvertError, WireError};
use isotherm_types::limits::SPLIT_KEYS_MAX;
use isotherm_types::{Key, NodeId, RangeDescriptor};
use std::sync::Arc;
use std::time::Duration;

impl Admin<'_> {
    /// Splits the range that contains `key` at `key`. Returns the new descriptors of parent and child. Fails
    /// with [`ErrorKind::Condition`] if a range begins at `key` already, except when an earlier attempt of
    /// this call may have caused that. After such an attempt, every error is [`ErrorKind::Indeterminate`].
    pub async fn split(&self, key: impl Into<Key>) -> Result<Vec<RangeDescriptor>, ClientError> {
        let mut open = OpenAttempt::default();
        let split = self.split_with_retries(key.into(), &mut open).await;
        split.map_err(|error| open.error(error))
    }

    fn split_with_retries<'a>(
        &'a self,
        key: Key,
        open: &'a mut OpenAttempt,
    ) -> BoxFuture<'a, Result<Vec<RangeDescriptor>, ClientError>> {
        Box::pin(async move {
            crate::limits::check_key(&key)?;
            let connection = self.connection;
            let mut attempts = connection.attempts();
            loop {
                let error = match connection.locate(&attempts, &key).await {
                    Ok(route) => {
                        if *route.descriptor.span.start() == key {
                            if open.exists() {
                                let before = connection.router.locate_before(&key);
                                let parent = attempts.within(before).await?;
                                let pair = [&parent, &route].map(|r| r.descriptor.clone());
                                return Ok(pair.to_vec());
                            }
                            let message = "a range begins at this key already";
                            return Err(ClientError::new(ErrorKind::Condition, message));
                        }
                        let node = route.target();
                        let request = pb::SplitRangeRequest {
                            range_id: route.descriptor.id.get(),
                            epoch: Some(route.descriptor.epoch.into()),
                            keys: vec![key.clone()],
                        };
                        match self.split_once(node, request, attempts.left()).await {
                            Ok(descriptors) => {
                                for descriptor in &descriptors {
                                    connection.router.learn(descriptor.clone(), node);
                                }
                                return Ok(descriptors);
                            }
                            Err(error) => {
                                // The next attempt shows whether the split was done: then its epoch is refused.
                                if error.code() == Code::Indeterminate {
                                    open.record(error.message());
                                }
                                self.learn_from_split(&route, node, error)?
                            }
                        }
                    }
                    Err(error) => error,
                };
                if !attempts.pause(Duration::ZERO).await {
                    return Err(error);
                }
            }
        })
    }

    /// Splits ranges so that one begins at each of `keys`. Where one does already, nothing changes, so the call can be
    /// repeated. Far faster than one split after the other: a range is split at up to [`SPLIT_KEYS_MAX`] keys at once.
    /// Returns whether there was anything to split. After an error, the splits that were done remain; it is
    /// [`ErrorKind::Indeterminate`] if the outcome of any attempt was unknown.
    pub async fn split_at(&self, keys: Vec<Key>) -> Result<bool, ClientError> {
        let mut open = OpenAttempt::default();
        let split = self.split_at_with_retries(keys, &mut open).await;
        split.map_err(|error| open.error(error))
    }

    fn split_at_with_retries<'a>(
        &'a self,
        mut keys: Vec<Key>,
        open: &'a mut OpenAttempt,
    ) -> BoxFuture<'a, Result<bool, ClientError>> {
        Box::pin(async move {
            keys.iter().try_for_each(|key| crate::limits::check_key(key))?;
            keys.sort_unstable();
            keys.dedup();
            let connection = self.connection;
            let mut attempts = connection.attempts();
            let mut is_changed = false;
            loop {
                let mut splits: Vec<(Arc<Route>, Vec<Key>)> = Vec::new();
                for key in &keys {
                    let route = self.route_after_splits(&mut attempts, key).await?;
                    if *route.descriptor.span.start() == *key {
                        continue;
                    }
                    match splits.last_mut() {
                        Some((last, keys)) if last.descriptor.id == route.descriptor.id => {
                            keys.push(key.clone());
                        }
                        _ => splits.push((route, vec![key.clone()])),
                    }
                }
                if splits.is_empty() {
                    return Ok(is_changed);
                }
                is_changed = true;
                let left = attempts.left();
                let requests = splits.iter().map(|(route, keys)| {
                    let request = pb::SplitRangeRequest {
                        range_id: route.descriptor.id.get(),
                        epoch: Some(route.descriptor.epoch.into()),
                        keys: keys.iter().take(SPLIT_KEYS_MAX).cloned().collect(),
                    };
                    let node = route.target();
                    async move { (node, self.split_once(node, request, left).await) }
                });
                let mut failed = None;
                let done = futures::future::join_all(requests).await;
                // First, because the refusal of one range ends the call.
                for error in done.iter().filter_map(|(_, done)| done.as_ref().err()) {
                    if error.code() == Code::Indeterminate {
                        open.record(error.message());
                    }
                }
                for ((route, _), (node, done)) in splits.iter().zip(done) {
                    match done {
                        Ok(pieces) => {
                            for piece in pieces {
                                connection.router.learn(piece, node);
                            }
                            attempts = connection.attempts();
                        }
                        Err(error) => failed = Some(self.learn_from_split(route, node, error)?),
                    }
                }
                if let Some(error) = failed
                    && !attempts.pause(Duration::ZERO).await
                {
                    return Err(error);
                }
            }
        })
    }

    /// The route of `key`. Waits while the map of the meta service lacks the newest ranges.
    async fn route_after_splits(
        &self,
        attempts: &mut Attempts<'_>,
        key: &Key,
    ) -> Result<Arc<Route>, ClientError> {
        loop {
            match self.connection.locate(attempts, key).await {
                Err(error)
                    if error.kind == ErrorKind::Unavailable
                        && attempts.pause(Duration::ZERO).await => {}
                located => return located,
            }
        }
    }

    /// Updates the route of a range whose split failed. Returns the error as `Ok` if the split can be tried again.
    fn learn_from_split(
        &self,
        route: &Arc<Route>,
        node: NodeId,
        error: CallError,
    ) -> Result<ClientError, ClientError> {
        if let CallError::Returned(error) = &error {
            self.connection.learn_from(route, node, error);
        }
        match error.code() {
            Code::NotLeader | Code::EpochMismatch | Code::RangeNotFound => {}
            Code::Unavailable | Code::Busy | Code::Indeterminate => {
                self.connection.router.forget(route.descriptor.id);
            }
            _ => return Err(error.into()),
        }
        Ok(error.into())
    }

    /// One attempt. The error is indeterminate if the range may have been split.
    async fn split_once(
        &self,
        node: NodeId,
        request: pb::SplitRangeRequest,
        limit: Duration,
    ) -> Result<Vec<RangeDescriptor>, CallError> {
        let mut rpc = self.connection.rpc(node).await.map_err(NoResponse::from_source)?;
        let response = self.response_to_change(node, limit, rpc.split_range(request)).await?;
        let invalid = |e: ConvertError| WireError::new(Code::Internal, e.to_string());
        let descriptors = response.descriptors.into_iter().map(TryInto::try_into);
        Ok(descriptors.collect::<Result<_, _>>().map_err(invalid)?)
    }
}
