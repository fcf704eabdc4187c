//! Where rows come from, and where they go.

use isotherm_plan::batch::{Batch, Outline};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::any::Any;
use std::ops::ControlFlow;
use std::sync::OnceLock;

/// A slot in which reads keep the summary of a chunk on disk, for as long as the chunk exists.
pub type Memo = OnceLock<Box<dyn Any + Send + Sync>>;

/// What a row holds at some time.
#[derive(Debug, Clone, Copy)]
#[allow(missing_docs)]
pub struct RowVersion<'a> {
    pub value: &'a [u8],
    pub kind: ValueKind,
    pub expires_at: Option<Timestamp>,
    pub written_at: Timestamp,
}

/// A key in a snapshot.
#[derive(Debug, Clone, Copy)]
pub struct SnapshotRow<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Its version at the timestamp of the visit, unless that has expired.
    pub visible: Option<RowVersion<'a>>,
    /// Its newest version, expired or not; `None` after a delete.
    pub newest: Option<RowVersion<'a>>,
    /// When the newest version was written or deleted.
    pub changed_at: Timestamp,
    /// Cost of examining it, in units of one byte read.
    pub cost: u64,
}

/// A snapshot of rows.
pub trait RowSnapshot {
    /// Why the snapshot cannot be read.
    type Error;

    /// Calls `see` for the keys of `span` in order, deleted ones included. Returns the key at which it broke.
    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, Self::Error>;

    /// Like [`Self::visit`] for rows that become chunks, which no other cache needs to keep.
    fn visit_once(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, Self::Error> {
        self.visit(span, at, see)
    }

    /// The first chunk on disk that overlaps `span`.
    fn disk_chunk(&self, _span: &KeyRange) -> Option<Box<dyn DiskChunk + '_>> {
        None
    }
}

/// A chunk on disk, which together with its patches equals the rows of a snapshot. Its methods return `None` in place of
/// errors, because the rows can always be scanned instead.
pub trait DiskChunk {
    /// The keys that the chunk covers.
    fn span(&self) -> &KeyRange;

    /// One of the [`Image::sections`](crate::Image::sections).
    fn section(&self, number: usize) -> Option<Vec<u8>>;

    /// Like [`RowSnapshot::visit`] for those rows of a `part` that have changed since the chunk was built. There are at most
    /// 32,768.
    fn patches(
        &self,
        part: &KeyRange,
        at: Timestamp,
        see: &mut dyn FnMut(SnapshotRow<'_>),
    ) -> Option<()>;

    /// False only if the chunk certainly has no patch.
    fn may_have_patches(&self) -> bool;

    /// The memo of the chunk, which is the same in every snapshot.
    fn memo(&self) -> &Memo;

    /// Reports that the chunk has an unknown format, or differs from the rows.
    fn discard(&self);
}

/// Takes each visible row once, alone, in a batch or in an outline, and in any order.
pub trait Consumer {
    /// Takes a row.
    fn row(&mut self, key: &[u8], version: RowVersion<'_>);

    /// Takes the rows of a batch.
    fn batch(&mut self, batch: &Batch);

    /// Whether it is worth calling [`Self::skip`].
    fn may_skip(&mut self) -> bool {
        false
    }

    /// Skips the rows of all `parts`, if the bounds of their columns tell all that the consumer needs. Otherwise it takes
    /// none, and returns false.
    fn skip(&mut self, _parts: &[Outline<'_>]) -> bool {
        false
    }

    /// Accounts for work, in units of one byte read. Breaks when the read should end, and on every later call.
    fn spend(&mut self, cost: u64) -> ControlFlow<()>;
}
