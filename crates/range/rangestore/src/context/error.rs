//! Errors of ranges and of the store.

use crate::metrics as names;
use isotherm_proto::internal::Violation;
use isotherm_rangestate::command::TooLarge;
use isotherm_types::{NodeId, RangeDescriptor, RangeId, Timestamp};
use std::time::Duration;
use thiserror::Error;

/// Error of a request to a range. Every variant except [`RangeError::Indeterminate`] and
/// [`RangeError::ResultPending`] guarantees that this attempt did not change the range.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum RangeError {
    /// This replica is not the leader.
    #[error("this node does not lead the range")]
    NotLeader {
        /// Node of the leader. `None`: unknown; ask this node again shortly.
        leader: Option<NodeId>,
    },
    /// The range has another epoch, or some keys are outside of it.
    #[error("the range has changed since it was routed to")]
    EpochMismatch {
        /// Descriptors that this node knows for the span now.
        current: Vec<RangeDescriptor>,
    },
    /// This node has no replica of the range.
    #[error("{0} has no replica on this node")]
    RangeNotFound(RangeId),
    /// The range or the node has too many waiting requests.
    #[error("overloaded: try again later")]
    Busy {
        /// Time after which the client should try again.
        retry_after: Duration,
    },
    /// The timestamp oracle is known to be unavailable: requests that need a timestamp are refused.
    #[error(
        "the meta service gives no timestamps now: writes wait for it, try again later, or see `isotherm status`"
    )]
    NoTimestamps,
    /// The request cannot wait any longer.
    #[error(transparent)]
    Waiting(Wait),
    /// The write is committed, but not executed yet. A repetition gets its result.
    #[error("the write is queued behind an unfinished transaction: its result is not known yet")]
    ResultPending,
    /// The disk of the node is nearly full, or those of the followers that it needs. Reads are still served.
    #[error(
        "the disk of this node or of its followers is nearly full: free space, or delete keys. A delete needs \
         space too: repeat a refused one after history.retention. If a backup keeps old versions (a setting \
         protected.*), `isotherm status` names it and the remedy"
    )]
    DiskFull,
    /// The request is invalid.
    #[error("{0}")]
    Invalid(String),
    /// The write breaks a rule of a declared table.
    #[error("{0}")]
    Violation(String, Box<Violation>),
    /// The transaction was lowered or checked by other declarations of tables than those in force.
    #[error("the declared tables have changed")]
    Outdated,
    /// The values that the write replaces, or its response, exceed a limit.
    #[error(transparent)]
    TooLarge(#[from] TooLarge),
    /// The write was proposed, and its outcome is unknown.
    #[error(
        "the write was not confirmed in time, so its outcome is unknown: see `isotherm status --why-slow`"
    )]
    Indeterminate,
    /// A late duplicate of a write whose response the client has already received.
    #[error("a late duplicate: this write was answered before")]
    Stale,
    /// The write is older than the results that the range keeps, so that it cannot tell whether it is a
    /// duplicate.
    #[error("too old: the range no longer remembers writes as old as this one")]
    Expired,
    /// Versions at that timestamp may have been deleted.
    #[error(
        "values as old as that may be gone: read at {safe_point} or later, or keep more with the \
         setting history.retention"
    )]
    SnapshotTooOld {
        /// The oldest timestamp that can be read.
        safe_point: Timestamp,
    },
    /// A recovery may have lost writes up to that timestamp.
    #[error("{}", isotherm_types::refusal_before_recovery(*.safe_point))]
    BeforeRecovery {
        /// The oldest timestamp that can be read.
        safe_point: Timestamp,
    },
    /// The oracle has not issued that timestamp yet.
    #[error("the timestamp was not issued yet")]
    TsTooNew,
    /// A quorum or the oracle did not respond in time.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// A precondition of an admin request does not hold.
    #[error("{0}")]
    Condition(String),
    /// The request needs a newer cluster version.
    #[error("{0}")]
    NeedsUpgrade(String),
    /// An internal error of this node.
    #[error("internal: {0}")]
    Internal(String),
}

/// What a request could not wait for. It names no key, because the caller may have no right to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum Wait {
    /// The decision of a transaction.
    #[error(
        "a key is held by an unfinished transaction: try again, and see `isotherm status` if this lasts"
    )]
    Transaction,
    /// Capacity among the intents or the waiting requests of the range.
    #[error("too many requests wait for unfinished transactions in this range: try again later")]
    TooMany,
    /// A timestamp for a read.
    #[error(
        "the meta service gives no timestamps now, which a read needs if its key expires or is in a \
         transaction: try again later"
    )]
    Timestamp,
}

impl Wait {
    /// Counts a request that gives up, and returns its error.
    pub(crate) fn error(self) -> RangeError {
        let reason = match self {
            Self::Transaction => "timeout",
            Self::TooMany => "full",
            Self::Timestamp => "oracle",
        };
        metrics::counter!(names::TRANSACTION_WAITS_FAILED, "reason" => reason).increment(1);
        RangeError::Waiting(self)
    }
}

impl RangeError {
    /// A read whose timeout has passed.
    pub(crate) fn unconfirmed_read() -> Self {
        Self::Unavailable(
            "the read was not confirmed in time: see `isotherm status --why-slow`".into(),
        )
    }

    /// A precondition of an admin request that does not hold.
    pub(crate) fn condition(reason: impl Into<String>) -> Self {
        Self::Condition(reason.into())
    }
}

impl StoreError {
    /// Whether data on the disk of the node is damaged.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Storage(error) => error.is_damage(),
            Self::Damaged { .. } => true,
            Self::Decode(_) | Self::Overlap(_) | Self::Raft { .. } | Self::Corrupt(_) => false,
        }
    }
}

/// Error of opening or running a store.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The storage engine failed.
    #[error(transparent)]
    Storage(#[from] isotherm_storage::StorageError),
    /// A record on disk cannot be decoded.
    #[error(transparent)]
    Decode(#[from] isotherm_codec::DecodeError),
    /// Two replicas on this node have overlapping spans.
    #[error(transparent)]
    Overlap(#[from] super::SpanOverlap),
    /// The consensus instance of a replica cannot be started.
    #[error("the consensus instance of {range} cannot be started: {reason}")]
    Raft {
        /// Range of the replica.
        range: RangeId,
        /// Error of consensus.
        reason: String,
    },
    /// The data of one replica is damaged.
    #[error("the replica of {range} cannot be read: {reason}")]
    Damaged {
        /// Range of the replica.
        range: RangeId,
        /// Error that the storage engine returned.
        reason: String,
    },
    /// The data on disk is inconsistent.
    #[error("{0}")]
    Corrupt(String),
}
