//! What every operation has to define.

use super::{OpResult, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Timestamp};

/// The semantics of one operation. Nothing has a default, so that a new operation cannot escape a limit or its
/// version gate by omission.
pub(super) trait Operation {
    /// The oldest cluster version that supports it.
    const SINCE: ClusterVersion;

    /// Its sizes.
    fn bounds(&self) -> Bounds;

    /// Applies it as operation number `index` of the entry at `ts`. The effect must be the same on every replica. The
    /// overlay cannot roll back, so all conditions come before the first change. A tombstone counts as absence there,
    /// because replicas drop tombstones at different times.
    fn evaluate(
        self,
        overlay: &mut impl Rows,
        ts: Timestamp,
        index: u32,
    ) -> Result<OpResult, StorageError>;

    /// What `isotherm debug dump` shows.
    fn dump(&self) -> Dump;
}

/// What the limits on requests need to know about an operation before it is evaluated.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// Bytes that it adds to a request, beside its key.
    pub argument_bytes: usize,
    /// Maximum size of the value that it sets, in bytes, without what it keeps of an old string.
    pub written_bytes: usize,
    /// Whether its result can contain the current value.
    pub may_return_value: bool,
    /// Whether it only removes a value, and so is accepted while the disk is nearly full.
    pub frees_disk_space: bool,
}

/// An operation as `isotherm debug dump` shows it beside its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dump {
    /// Its kind, such as `put`.
    pub kind: &'static str,
    /// Value that it sets or adds.
    pub value: Option<Bytes>,
}
