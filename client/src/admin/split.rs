//! Splits of a range at a given key.

use super::Admin;
use crate::call_error::{CallError, NoResponse};
use crate::retry::Attempts;
use crate::route::Route;
use crate::{ClientError, ErrorKind};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_proto::{ConvertError, WireError};
use isotherm_types::limits::{ADMIN_RESPONSE_TIMEOUT, SPLIT_KEYS_MAX};
use isotherm_types::{Key, NodeId, RangeDescriptor};
use std::sync::Arc;
use std::time::Duration;

impl Admin<'_> {
    /// Splits the range that contains `key` at `key`. Returns the new descriptors of parent and child. Fails
    /// with [`ErrorKind::Condition`] if a range begins at `key` already, except when an earlier attempt of
    /// this call may have caused that.
    pub async fn split(&self, key: impl Into<Key>) -> Result<Vec<RangeDescriptor>, ClientError> {
        let key = key.into();
        crate::limits::check_key(&key)?;
        let connection = self.connection;
        let mut attempts = connection.attempts();
        // Whether the outcome of an earlier attempt is unknown.
        let mut unknown = false;
        loop {
            let error = match connection.locate(&attempts, &key).await {
                Ok(route) => {
                    if *route.descriptor.span.start() == key {
                        if unknown {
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
                            unknown |= error.code() == Code::Indeterminate;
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
    }

    /// Splits ranges so that one begins at each of `keys`. Where one does already, nothing changes, so the call can be
    /// repeated. Far faster than one split after the other: a range is split at up to [`SPLIT_KEYS_MAX`] keys at once.
    /// Returns whether there was anything to split.
    pub async fn split_at(&self, mut keys: Vec<Key>) -> Result<bool, ClientError> {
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
        let lost = |error| NoResponse { is_indeterminate: true, ..error };
        let mut rpc = self.connection.rpc(node).await.map_err(NoResponse::from_source)?;
        let split = rpc.split_range(request);
        let response = match tokio::time::timeout(ADMIN_RESPONSE_TIMEOUT.min(limit), split).await {
            Ok(Ok(response)) => response.into_inner(),
            Ok(Err(status)) => {
                return Err(match self.node_error(node, status) {
                    // The connection broke, before or after the request was sent.
                    CallError::NoResponse(error) => lost(error).into(),
                    error => error,
                });
            }
            Err(_) => return Err(lost(self.timed_out(node)).into()),
        };
        let invalid = |e: ConvertError| WireError::new(Code::Internal, e.to_string());
        let descriptors = response.descriptors.into_iter().map(TryInto::try_into);
        Ok(descriptors.collect::<Result<_, _>>().map_err(invalid)?)
    }
}
