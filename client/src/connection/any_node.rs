//! Requests that any node can answer, and the order in which nodes are asked.

use super::{Connection, REFRESH_TIMEOUT};
use crate::call_error::{CallError, NoResponse};
use crate::if_dropped::IfDropped;
use crate::local_node::EarlyTimestamp;
use crate::retry::Attempts;
use crate::session::Session;
use crate::{ClientError, ErrorKind};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_proto::Retry;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{OpenSessionRequest, RangeTimestampRequest};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_transport::Channel;
use isotherm_types::{NodeId, SessionId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Response, Status};

const SESSION_TIMEOUT: Duration = Duration::from_secs(2);
/// A request that any node can answer is sent to a further node after this time.
pub(super) const NEXT_AFTER: Duration = Duration::from_millis(300);
/// For this time a node that did not respond is tried after all others.
const SILENT_FOR: Duration = Duration::from_secs(10);

impl Connection {
    /// All nodes in random order, those that did not respond recently last.
    async fn shuffled_nodes(&self) -> Result<Vec<NodeId>, ClientError> {
        let mut nodes = self.shuffle(self.router.nodes());
        if nodes.is_empty() {
            self.router.get_ranges(None, 0, 1).await?;
            nodes = self.shuffle(self.router.nodes());
        }
        if nodes.is_empty() {
            let message = "the cluster has no nodes yet";
            return Err(ClientError::new(ErrorKind::Unavailable, message));
        }
        Ok(nodes)
    }

    pub(super) fn shuffle(&self, mut nodes: Vec<NodeId>) -> Vec<NodeId> {
        fastrand::shuffle(&mut nodes);
        let mut silent = self.silent.lock();
        silent.retain(|_, since| since.elapsed() < SILENT_FOR);
        nodes.sort_by_key(|node| silent.contains_key(node));
        nodes
    }

    /// A random one of the known nodes, if possible one that responds.
    pub fn any_node(&self) -> Option<NodeId> {
        self.shuffle(self.router.nodes()).first().copied()
    }

    /// Records whether `node` is to be tried after all others.
    pub fn note_silence(&self, node: NodeId, is_silent: bool) {
        let mut silent = self.silent.lock();
        if is_silent {
            silent.insert(node, Instant::now());
        } else {
            silent.remove(&node);
        }
    }

    /// Sends a request that any node can answer, to one node after the other. After `NEXT_AFTER` without a
    /// response the next node is tried as well. `context` starts the error message.
    async fn call_any_node<T, F>(
        &self,
        context: &str,
        call: impl Fn(RangeServiceClient<Channel>) -> F,
    ) -> Result<(NodeId, T), ClientError>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let mut nodes = self.shuffled_nodes().await?.into_iter();
        let mut calls = FuturesUnordered::new();
        let call_node = |node: NodeId| {
            let call = &call;
            async move {
                let rpc = self.rpc(node).await.map_err(NoResponse::from_source)?;
                let waiting = IfDropped::new(|| self.note_silence(node, true));
                let response = tokio::time::timeout(SESSION_TIMEOUT, call(rpc)).await;
                waiting.disarm();
                let response = match response {
                    Ok(response) => response.map(Response::into_inner).map_err(CallError::from),
                    Err(_) => Err(NoResponse::timed_out(node).into()),
                };
                let why = response.as_ref().err().map(|error| error.message().to_owned());
                self.note_trouble(node, why);
                self.note_silence(node, response.is_err());
                response.map(|response| (node, response))
            }
        };
        let mut last = CallError::from(NoResponse::new("no node is known"));
        // Whether a node of this cluster has accepted the client, and failed for another reason.
        let mut is_accepted = false;
        let mut latest = nodes.next();
        calls.extend(latest.map(&call_node));
        loop {
            let next = tokio::time::timeout(NEXT_AFTER, calls.next()).await;
            match next {
                Ok(Some(Ok(response))) => return Ok(response),
                Ok(Some(Err(error))) => {
                    is_accepted |=
                        matches!(error, CallError::Returned(_)) && error.retry() != Retry::Never;
                    last = error;
                }
                Ok(None) => {
                    if !is_accepted {
                        // Only a refusal by the meta service is final: nodes learn of new users late, and change their addresses.
                        let refreshed = Box::pin(self.router.refresh_addresses());
                        tokio::time::timeout(REFRESH_TIMEOUT, refreshed).await.unwrap_or(Ok(()))?;
                    }
                    let message = format!("{context}: {}", last.message());
                    let kind = ErrorKind::Unavailable;
                    return Err(ClientError { kind, message, ..last.into() });
                }
                Err(_) => {
                    if let Some(node) = latest {
                        self.note_silence(node, true);
                        self.note_trouble(node, Some("it has not answered yet".to_owned()));
                    }
                }
            }
            latest = nodes.next();
            calls.extend(latest.map(&call_node));
        }
    }

    /// A current timestamp, from the own node or else from any other.
    pub fn fetch_timestamp(&self) -> BoxFuture<'_, Result<Timestamp, ClientError>> {
        Box::pin(async {
            if let Some(local) = self.local.get()
                && let Ok(Some(ts)) = tokio::time::timeout(NEXT_AFTER, local.timestamp()).await
            {
                self.observe_ts(ts);
                return Ok(ts);
            }
            Ok(Box::pin(self.timestamp_of_any_node("no timestamp")).await?.1)
        })
    }

    /// A timestamp ahead of its quorum round: from the own node, or without one from a near node. `None` unless it comes in time.
    pub async fn early_timestamp(&self) -> Option<EarlyTimestamp> {
        let Some(local) = self.local.get() else {
            return Some(Box::pin(self.near_early_timestamp()).await?.1);
        };
        let asked = local.early_timestamp();
        let early = tokio::time::timeout(NEXT_AFTER, asked).await.ok()??;
        self.observe_ts(early.at);
        Some(early)
    }

    async fn timestamp_of_any_node(
        &self,
        context: &str,
    ) -> Result<(NodeId, Timestamp), ClientError> {
        let cluster_id = self.router.cluster();
        let call = |mut rpc: RangeServiceClient<Channel>| async move {
            rpc.timestamp(RangeTimestampRequest { cluster_id }).await
        };
        let (node, response) = self.call_any_node(context, call).await?;
        self.observe_ts(Timestamp(response.ts));
        Ok((node, Timestamp(response.ts)))
    }

    /// The session of this client. The first write opens it, within the time of `attempts`.
    pub async fn session(&self, attempts: &Attempts<'_>) -> Result<Arc<Session>, ClientError> {
        if let Some(session) = self.session.load_full() {
            return Ok(session);
        }
        let opened = self.opening.share(|| self.session.load_full(), self.open_session());
        let opened =
            attempts.within(Box::pin(opened)).await.map_err(|error| self.with_advice(error))?;
        let none =
            || ClientError::new(ErrorKind::Internal, "the session is missing after it was opened");
        opened.ok_or_else(none)
    }

    async fn open_session(&self) -> Result<(), ClientError> {
        let cluster_id = self.router.cluster();
        let call = |mut rpc: RangeServiceClient<Channel>| async move {
            rpc.open_session(OpenSessionRequest { cluster_id }).await
        };
        let response = self.call_any_node("no session could be opened", call).await?.1;
        self.observe_ts(Timestamp(response.ts));
        let (issuer, number) = (response.session_issuer, response.session_number);
        let session = Session::new(SessionId { issuer, number });
        self.session.store(Some(Arc::new(session)));
        Ok(())
    }

    /// A client for the public API of a node that has just answered as a member of this cluster, which that API cannot check.
    pub async fn any_gateway(&self) -> Result<(NodeId, KvClient<Channel>), ClientError> {
        let near = Box::pin(self.near_early_timestamp()).await.map(|(node, _)| node);
        let node = match near {
            Some(node) => node,
            None => self.timestamp_of_any_node("no node can take the query").await?.0,
        };
        Ok((node, KvClient::new(self.channel(node).await?)))
    }
}
