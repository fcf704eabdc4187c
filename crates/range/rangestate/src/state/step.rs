//! Decoded log entries, and what applying them needs and returns.

use super::ReplicaState;
use crate::command::{Body, Envelope, WriteRequest};
use isotherm_raft::types::{LogId, Membership};
use isotherm_types::{Fault, FaultSet, RangeDescriptor, RangeId};

/// The decoded content of an entry.
pub enum Work {
    /// No content: a new leader's first entry.
    Blank,
    /// A new membership.
    Membership(Membership),
    /// A command.
    Envelope(Envelope),
}

/// One entry to apply.
pub struct Step {
    /// Position of the entry in the log.
    pub log_id: LogId,
    /// Content of the entry.
    pub work: Work,
    /// Whether its proposer on this node waits for the replies. On other nodes they are not kept.
    pub is_awaited: bool,
}

/// Effect of the last entry of a batch on other ranges.
pub enum Structural {
    /// A split: the children in key order, each with its state.
    Split(Vec<(RangeDescriptor, ReplicaState)>),
    /// A merge: the range that was absorbed.
    Absorbed(RangeDescriptor),
}

/// Settings for applying entries.
#[derive(Debug, Clone, Copy)]
pub struct ApplyRules {
    /// How long results of writes are kept.
    pub retention_ms: u64,
    /// Largest weight of the results that are recorded.
    pub results_max: u32,
    /// Fault switch: retries are evaluated again.
    pub no_dedup: bool,
    /// Fault switch: writes are evaluated however old they are.
    pub no_session_floor: bool,
    /// Fault switch: writes outside of the range's span are evaluated.
    pub no_span_check: bool,
    /// Fault switch: the size of what a request returns is not limited.
    pub no_result_bound: bool,
    /// Fault switch: results that should be forgotten by now answer retries.
    pub use_expired_results: bool,
    /// Fault switches of transactions and expiry.
    pub txn_faults: TxnFaults,
    /// For openraft's storage suite, which applies entries that are not consecutive.
    pub suite: bool,
}

/// The fault switches that break a rule of transactions or expiry in apply.
#[derive(Debug, Clone, Copy)]
pub struct TxnFaults {
    /// [`Fault::NoTimeLimit`].
    pub no_time_limit: bool,
    /// [`Fault::ResolveLatePrepare`].
    pub resolve_late_prepare: bool,
    /// [`Fault::MissingRecordAborts`].
    pub missing_record_aborts: bool,
    /// [`Fault::IncrIgnoresBounds`].
    pub incr_ignores_bounds: bool,
    /// [`Fault::CheckWithoutIntent`].
    pub check_without_intent: bool,
    /// [`Fault::CommitAfterExpiry`].
    pub commit_after_expiry: bool,
    /// [`Fault::SweepIgnoresIntents`].
    pub sweep_ignores_intents: bool,
    /// [`Fault::WaitForCapacity`].
    pub wait_for_capacity: bool,
}

impl TxnFaults {
    /// All rules hold.
    pub const NONE: Self = Self {
        no_time_limit: false,
        resolve_late_prepare: false,
        missing_record_aborts: false,
        incr_ignores_bounds: false,
        check_without_intent: false,
        commit_after_expiry: false,
        sweep_ignores_intents: false,
        wait_for_capacity: false,
    };

    /// The switches that are on in `faults`.
    pub fn of(faults: &FaultSet) -> Self {
        Self {
            no_time_limit: faults.is_on(Fault::NoTimeLimit),
            resolve_late_prepare: faults.is_on(Fault::ResolveLatePrepare),
            missing_record_aborts: faults.is_on(Fault::MissingRecordAborts),
            incr_ignores_bounds: faults.is_on(Fault::IncrIgnoresBounds),
            check_without_intent: faults.is_on(Fault::CheckWithoutIntent),
            commit_after_expiry: faults.is_on(Fault::CommitAfterExpiry),
            sweep_ignores_intents: faults.is_on(Fault::SweepIgnoresIntents),
            wait_for_capacity: faults.is_on(Fault::WaitForCapacity),
        }
    }
}

impl Work {
    /// The range that the entry absorbs, if it does.
    pub fn absorbs(&self) -> Option<RangeId> {
        match self {
            Self::Envelope(Envelope { body: Body::Absorb(absorb), .. }) => Some(absorb.right.id),
            _ => None,
        }
    }

    /// Whether the entry must be the last of its batch: a split, a step of a merge, or a checksum, which
    /// needs the state exactly as of this entry.
    #[inline]
    pub fn ends_batch(&self) -> bool {
        match self {
            Self::Envelope(e) => !matches!(e.body, Body::Writes(_) | Body::Raise(_)),
            Self::Blank | Self::Membership(_) => false,
        }
    }

    /// The client writes in the entry.
    #[inline]
    pub fn writes(&self) -> impl Iterator<Item = &WriteRequest> {
        let entry = match self {
            Self::Envelope(Envelope { body: Body::Writes(entry), .. }) => Some(entry),
            _ => None,
        };
        entry.into_iter().flat_map(|e| &e.writes)
    }
}
