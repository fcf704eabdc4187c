//! Replies to the proposer of an applied entry.

use super::WriteOutcome;
use crate::ops::attempt::Conflict;
use isotherm_types::{ClusterVersion, RangeDescriptor};
use serde::{Deserialize, Serialize};

/// The reply to one applied entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RangeReply {
    /// One reply per write of the entry, in order.
    Writes(Vec<WriteReply>),
    /// Parent and children after a split, in key order.
    Split(Vec<RangeDescriptor>),
    /// The range after a step of a merge.
    Merge {
        /// The descriptor after the step.
        descriptor: RangeDescriptor,
        /// Whether the right neighbour that the entry names is part of this range.
        absorbed: bool,
    },
    /// A checksum of the state as of this entry is being computed.
    ChecksumOrdered,
    /// Version of the range's rules after an entry that raises it.
    Raised(ClusterVersion),
    /// The whole entry was a no-op.
    NotApplied(NotApplied),
}

/// The reply to one write of an entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteReply {
    /// The write took effect, now or in an earlier attempt.
    Done(WriteOutcome),
    /// A late duplicate: its number is below `lowest_outstanding_seq`, so its client has the result already.
    Stale,
    /// The write was issued before the oldest results that the range still keeps, so whether an earlier
    /// attempt took effect is unknown.
    Expired,
    /// Its replaced or returned values exceed a limit (`state/bounds.rs`); nothing was evaluated.
    TooLarge(TooLarge),
    /// It conflicts with intents. Nothing changed, and nothing is recorded.
    Blocked(Conflict),
    /// The range has no room for more intents or records. Nothing changed, and nothing is recorded.
    Busy,
    /// Its request id belongs to another write. Nothing changed, and nothing is recorded.
    Mismatch,
}

/// One write request exceeds a limit on the values that it replaces or returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TooLarge {
    /// The current values that failed conditions could return.
    #[error(
        "the current values under the conditions of this batch could exceed {limit} bytes, the limit of \
         a response: send fewer conditions in one batch"
    )]
    Response {
        /// Maximum of all returned current values together, in bytes.
        limit: u64,
    },
    /// The replaced values, which move to the history.
    #[error(
        "this batch replaces values of more than {limit} bytes together, which is the limit: send \
         fewer operations in one batch"
    )]
    Replaced {
        /// Maximum of all replaced values together, in bytes.
        limit: u64,
    },
    /// The values that are copied to change a part of them.
    #[error(
        "each change of a hash or of a part of a string rewrites the whole value, and this batch could \
         rewrite more than {limit} bytes, which is the limit: send fewer operations in one batch"
    )]
    Rewritten {
        /// Maximum of all rewritten values together, in bytes.
        limit: u64,
    },
    /// The time for which its range would serve nothing else.
    #[error(
        "this batch has too many operations on large values, large hashes or floats with many digits, \
         and would hold up its range: send fewer operations in one batch"
    )]
    Work,
}

/// Why an entry was a no-op. This attempt certainly changed nothing.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NotApplied {
    /// Its timestamp is not above the last one that the range has applied.
    OldTimestamp,
    /// It was proposed for another version of the range.
    StaleVersion(Box<RangeDescriptor>),
    /// A split or a step of a merge whose conditions do not hold any more.
    Refused(String),
}
