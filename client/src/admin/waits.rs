//! What waits for transactions.

use isotherm_proto::internal as pb;
use isotherm_types::{Key, NodeId, RangeId};
use std::time::Duration;

/// The unfinished transactions of a range and the requests that wait for them, as of its leader's last heartbeat.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionWaits {
    /// Id of the range.
    pub range: RangeId,
    /// Number of intents: operations on a key that are admitted but have not executed.
    pub intents: u64,
    /// Most intents of one key.
    pub longest_queue: u64,
    /// Writes that are blocked, or wait for their result.
    pub waiting_writes: u64,
    /// Reads that wait for an intent.
    pub waiting_reads: u64,
    /// Age of the oldest undecided intent.
    pub oldest: Duration,
    /// Key of that intent.
    pub key: Key,
    /// First key of its transaction.
    pub home: Key,
    /// The primary range, which contains that key and decides the transaction.
    pub home_range: RangeId,
    /// Node that leads that range, if one is known and alive.
    pub home_leader: Option<NodeId>,
}

pub(super) fn waits_of(messages: Vec<pb::TransactionWaits>) -> Vec<TransactionWaits> {
    let convert = |waits: pb::TransactionWaits| TransactionWaits {
        range: RangeId(waits.range_id),
        intents: waits.intents,
        longest_queue: waits.longest_queue,
        waiting_writes: waits.waiting_writes,
        waiting_reads: waits.waiting_reads,
        oldest: Duration::from_millis(waits.oldest_ms),
        key: waits.key,
        home: waits.home,
        home_range: RangeId(waits.home_range_id),
        home_leader: (waits.home_leader_node != 0).then_some(NodeId(waits.home_leader_node)),
    };
    messages.into_iter().map(convert).collect()
}
