//! The applied state of a replica and the rules by which entries change it.
//!
//! Everything here is deterministic: on every replica, the same entries over the same state give the same
//! rows, the same replies and the same persisted state, whatever the hardware, the clock or the division of
//! entries into write batches. This module knows neither the replica that owns the state nor the store.
//!
//! | file | what |
//! |---|---|
//! | `replica_state.rs` | the state of one replica, in memory and on disk |
//! | `applied.rs` | the persisted progress |
//! | `row_count.rs` | the number of rows, which is stored beside it |
//! | `deadlines.rs`, `deadlines_stored.rs` | the earliest deadlines of the rows, and their stored lower bound |
//! | `sessions.rs`, `result_queue.rs`, `session_memory.rs` | deduplication records, and which of them count |
//! | `large_results.rs` | results that are too large for a deduplication record, which each node keeps for a while |
//! | `step.rs`, `apply.rs` | decoded entries, and applying them in order |
//! | `applied_entry.rs` | what an observer learns about each entry |
//! | `apply_writes.rs`, `entry_results.rs`, `evaluate.rs` | client writes |
//! | `digests.rs` | whether a write with a used request id is a retry |
//! | `earlier.rs` | whether a request that a leader would refuse has taken effect before |
//! | `entry.rs` | what the requests of one entry work on |
//! | `apply_txn.rs`, `decisions.rs`, `intents.rs` | steps of transactions, their records and their intents |
//! | `queued_writes.rs` | client writes that meet intents |
//! | `bounds.rs` | limits on what one write request may return and replace |
//! | `value_sizes.rs` | whether the replica may hold a large value |
//! | `changes.rs` | the changed rows, for indexes and other consumers |
//! | `apply_split.rs`, `apply_merge.rs` | entries that concern other ranges |
//! | `members.rs` | how the descriptor follows the membership |

mod applied;
mod applied_entry;
mod apply;
mod apply_merge;
mod apply_split;
mod apply_txn;
mod apply_writes;
mod bounds;
mod changes;
mod deadlines;
mod deadlines_stored;
mod decisions;
mod digests;
mod earlier;
mod entry;
mod entry_results;
mod evaluate;
#[cfg(test)]
mod index_tests;
mod intents;
mod large_results;
mod members;
#[cfg(test)]
mod model_tests;
mod queued_writes;
mod range_stats;
mod replica_state;
mod result_queue;
mod row_count;
mod session_memory;
mod sessions;
mod step;
mod value_sizes;

pub use applied::{ABSORBED_MAX, AppliedState, BeforeMerges, Frozen};
pub use applied_entry::{AppliedEntry, observe_applied_entries};
pub use apply_merge::lacks_frozen_range;
pub use bounds::{DEDUP_OP_BYTES, REPLACED_BYTES_MAX};
pub use changes::ChangeConsumer;
pub use deadlines::{DeadlineCapacity, Deadlines, DeadlinesStatus};
pub use deadlines_stored::EarliestDeadline;
pub use earlier::Earlier;
pub use entry_results::{DedupRow, EntryResults};
pub use large_results::LargeResults;
pub use members::{descriptor_after, is_joint, uniform};
pub use range_stats::RangeStats;
pub use replica_state::ReplicaState;
pub use row_count::CountedRows;
pub use session_memory::{ORIGINS_MAX, Origin, SessionMemory};
pub use sessions::DedupRecords;
pub use step::{ApplyRules, Step, Structural, TxnFaults, Work};
pub use value_sizes::{SMALL_VALUE_BYTES_MAX, ValueSizes};

use crate::command::{NotApplied, RangeReply};

/// The reply to a split or a step of a merge that changes nothing.
fn refused(why: &str) -> RangeReply {
    RangeReply::NotApplied(NotApplied::Refused(why.to_owned()))
}
