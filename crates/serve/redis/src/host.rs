//! What the node provides to the Redis front end.

use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_types::{NodeId, RedisSettings};
use std::sync::Arc;
use std::time::Duration;

/// The node that the front end runs in.
pub trait Host: Send + Sync + 'static {
    /// This node.
    fn id(&self) -> NodeId;

    /// A Unix time in milliseconds that the timestamps of the cluster have reached; usually a few seconds old.
    fn cluster_time_ms(&self) -> u64;

    /// The current settings.
    fn settings(&self) -> Arc<RedisSettings>;

    /// The node that probably leads the range of the row `key`.
    fn leader_of<'a>(&'a self, key: &'a [u8]) -> BoxFuture<'a, Option<NodeId>>;

    /// Sends `body` to the front end of `node`, at most once, and returns its response.
    fn call(
        &self,
        node: NodeId,
        topic: Topic,
        body: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<Bytes, CallError>>;

    /// Estimates the keys of the databases within `timeout`, and wakes no range. Leaves out a database unless the
    /// leaders of all its ranges have responded.
    fn count_keys(&self, timeout: Duration) -> BoxFuture<'_, Vec<KeyCount>>;

    /// The time of a round of replication without load.
    fn unloaded_round(&self) -> Duration;

    /// The resident memory of the node, if it is known.
    fn resident_bytes(&self) -> Option<u64>;
}

/// The prefix of a database, the number of its keys, and the number of those with an expiry time. The numbers may be
/// estimates, and include expired keys that are not deleted yet.
pub type KeyCount = (Bytes, u64, u64);

/// What a call between nodes is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// The position of a `SCAN` cursor that the other node has made.
    Cursor,
    /// A script for the leader of its first key.
    Script,
}

/// Why a call between nodes has no response.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The other node has not executed it.
    #[error("{0}")]
    NotSent(String),
    /// The other node may have executed it.
    #[error("{0}")]
    Unknown(String),
}
