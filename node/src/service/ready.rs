//! The state that the services of a node share.

use super::backup::PieceCopies;
use super::transactions::Transactions;
use crate::redis::FrontEnd;
use crate::request_meter::RequestMeter;
use futures::future::BoxFuture;
use isotherm_admission::AdmissionController;
use isotherm_client::Client;
use isotherm_gateway::{RequestMemory, RunningQueries, StreamLimits};
use isotherm_proto::WireError;
use isotherm_proto::internal as pb;
use isotherm_proto::internal::error::Code;
use isotherm_query::Executor;
use isotherm_rangestore::{EarlyTimestamp, OracleError, Store, TimestampSource};
use isotherm_transport::{Incarnations, MetaLink, Peers};
use isotherm_types::limits::ADMIN_TIMEOUT;
use isotherm_types::{ClusterId, Incarnation, NodeId, Timestamp};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The state that the services need; available once the store is open.
pub struct Ready {
    pub store: Arc<Store>,
    pub oracle: Arc<dyn TimestampSource>,
    pub meta: Arc<MetaLink>,
    pub cluster: ClusterId,
    /// The incarnation of this start, once the meta service has assigned it. Session ids include it.
    pub registered: Arc<OnceLock<Incarnation>>,
    /// The id of this node and its advertised address.
    pub me: NodeId,
    pub address: String,
    pub peers: Peers,
    pub incarnations: Incarnations,
    /// Computes aggregates over the ranges that this node leads.
    pub queries: Arc<Executor<Store>>,
    /// The queries that can be listed and cancelled.
    pub running: RunningQueries,
    /// Coordinates transactions, and admits their steps.
    pub transactions: Arc<Transactions>,
    /// Admits reads and writes.
    pub admission: Arc<AdmissionController>,
    /// Counts latencies and failures.
    pub requests: Arc<RequestMeter>,
    /// Reads hot keys from their leaders, for the clients that have chosen this node.
    pub relay: Client,
    /// Runs the scripts that other nodes forward.
    pub redis: Arc<FrontEnd>,
    /// Copies pieces of backups.
    pub copies: PieceCopies,
    /// A response stream from which the client reads nothing for this long is ended.
    pub stream_idle: Duration,
    /// Memory budget of requests and responses.
    pub memory: RequestMemory,
    /// Cancelled when the servers begin to stop.
    pub stop: CancellationToken,
}

async fn of_oracle<T>(request: BoxFuture<'static, Result<T, OracleError>>) -> Result<T, WireError> {
    let unavailable = |why: String| WireError::new(Code::Unavailable, why);
    match tokio::time::timeout(ADMIN_TIMEOUT, request).await {
        Ok(response) => response.map_err(|error| unavailable(error.to_string())),
        Err(_) => Err(unavailable("the meta service did not answer in time".to_owned())),
    }
}

impl Ready {
    /// Refuses a request for another cluster. `requested` 0: the client does not know its cluster yet.
    pub(super) fn check_cluster(&self, requested: u64) -> Result<(), WireError> {
        if requested == 0 || requested == self.cluster.get() {
            return Ok(());
        }
        Err(other_cluster(self.cluster, ClusterId(requested)))
    }

    pub(super) fn stream_limits(&self, messages: usize, bytes: usize) -> StreamLimits {
        StreamLimits { messages, bytes, idle: self.stream_idle, memory: None }
    }

    /// Requests a timestamp; fails after [`ADMIN_TIMEOUT`].
    pub(super) async fn timestamp(&self) -> Result<Timestamp, WireError> {
        of_oracle(self.oracle.timestamp()).await
    }

    /// The same, ahead of its quorum round.
    pub(super) async fn early_timestamp(&self) -> Result<EarlyTimestamp, WireError> {
        of_oracle(self.oracle.early_timestamp()).await
    }

    /// Allocates `count` consecutive range ids and returns the first.
    pub(super) async fn allocate(&self, count: u32) -> Result<u64, WireError> {
        let unavailable = |why: String| WireError::new(Code::Unavailable, why);
        let cluster_id = self.cluster.get();
        for _ in 0..3 {
            let mut leader = self.meta.leader().await?;
            let allocated = leader.allocate_ids(pb::AllocateIdsRequest { count, cluster_id });
            let response = match tokio::time::timeout(ADMIN_TIMEOUT, allocated).await {
                Ok(Ok(response)) => response.into_inner(),
                Ok(Err(_)) | Err(_) => {
                    self.meta.forget_leader();
                    continue;
                }
            };
            match self.meta.check(response.error) {
                Ok(()) => return Ok(response.first),
                Err(error) if matches!(error.code(), Code::Incompatible | Code::Condition) => {
                    return Err(error);
                }
                Err(_) => {}
            }
        }
        Err(unavailable("the meta service did not allocate ids for the new ranges".to_owned()))
    }
}

/// The error for a request to another cluster, whose address this node has taken over.
pub(super) fn other_cluster(own: ClusterId, requested: ClusterId) -> WireError {
    let why = format!("this node belongs to cluster {own}, the request is for {requested}");
    WireError::new(Code::Incompatible, why)
}
