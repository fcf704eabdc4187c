//! What every operation has to define.

use super::{OpResult, Row};
use crate::Change;
use bytes::Bytes;
use isotherm_types::{ClusterVersion, Expiry, Timestamp};

/// The semantics of one operation. Nothing has a default, so that a new operation cannot escape a limit, a conflict or
/// its version gate by omission.
pub(super) trait Operation {
    /// Whether [`Self::evaluate`] needs the row.
    const READS_ROW: bool;

    /// The oldest cluster version that supports it.
    fn since(&self) -> ClusterVersion;

    /// Which intents it may share a queue with. Apply depends on it, so another class needs a cluster version.
    fn conflict_class(&self) -> ConflictClass;

    /// How much of a log entry it takes.
    fn weight(&self) -> Weight;

    /// The deadline that it may set.
    fn expiry(&self) -> Option<Expiry>;

    /// Its sizes.
    fn bounds(&self) -> Bounds;

    /// What it does at `ts` to the row that is visible then. Its key has been taken out.
    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult);

    /// What `isotherm debug dump` shows.
    fn dump(&self) -> Dump;
}

/// What an operation does to its row, as far as conflicts between transactions depend on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConflictClass {
    /// It only reads, and conflicts with nothing.
    Read,
    /// It is a guard that any write can break.
    Check,
    /// It is a guard that adds this amount. It shares a queue with adds and increments while all bounds hold.
    Add(i64),
    /// It adds this amount, and is no guard.
    Increment(i64),
    /// It can break any guard.
    Write,
}

/// How many operations of a kind share a log entry. No result depends on this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Weight {
    /// Many, while the range has only small values.
    Light,
    /// As few as if each met a value of the largest size.
    Heavy,
}

/// What the limits on requests need to know about an operation before it is evaluated.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Bytes that it adds to a request, beside its key.
    pub argument_bytes: usize,
    /// Maximum size of the value that it sets, in bytes, without what it keeps of an old string.
    pub written_bytes: usize,
    /// Whether its result can contain the current value.
    pub may_return_value: bool,
    /// Whether it only removes a value, and so is accepted while the disk is nearly full.
    pub frees_disk_space: bool,
    /// Whether the version that it writes can contain the old value, which then takes disk space once more.
    pub copies_value: bool,
    /// Whether it counts as one scan of the old value. A [`crate::ValueOp`] computes its own work.
    pub scans_value: bool,
}

/// An operation as `isotherm debug dump` shows it beside its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dump {
    /// Its kind, such as `put`.
    pub kind: &'static str,
    /// Value that it sets or adds.
    pub value: Option<Bytes>,
}
