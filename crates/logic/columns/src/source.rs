//! Where rows come from, and where they go.

use isotherm_plan::batch::{Batch, Outline};
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::any::Any;
use std::ops::ControlFlow;
use std::sync::OnceLock;

/// What reads keep in memory about a chunk on disk, for as long as that exists.
pub type Memo = OnceLock<Box<dyn Any + Send + Sync>>;

/// What a row holds at some time.
#[derive(Debug, Clone, Copy)]
#[allow(missing_docs)]
pub struct RowVersion<'a> {
    pub value: &'a [u8],
    pub kind: ValueKind,
    pub expires_at: Option<Timestamp>,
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
    /// When that was written or deleted.
    pub changed_at: Timestamp,
    /// Cost of examining it, in units of one byte read.
    pub cost: u64,
}

/// A snapshot of rows.
pub trait RowSnapshot {
    /// Why it cannot be read.
    type Error;

    /// Calls `see` for the keys of `span` in order, deleted ones included. Returns the key at which it broke.
    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, Self::Error>;

    /// The same for rows that become chunks, which no other cache needs to keep.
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

/// A chunk on disk, which together with its patches equals the rows of a snapshot. It has no errors, only `None`, because the rows
/// can always be read in its place.
pub trait DiskChunk {
    /// Its keys.
    fn span(&self) -> &KeyRange;

    /// One of the [`Image::sections`](crate::Image::sections).
    fn section(&self, number: usize) -> Option<Vec<u8>>;

    /// Like [`RowSnapshot::visit`] for those rows of a `part` that have changed since it was built. They are at most 32,768.
    fn patches(
        &self,
        part: &KeyRange,
        at: Timestamp,
        see: &mut dyn FnMut(SnapshotRow<'_>),
    ) -> Option<()>;

    /// If not, it has no patch.
    fn may_have_patches(&self) -> bool;

    /// The same one in every snapshot.
    fn memo(&self) -> &Memo;

    /// Reports that its bytes have an unknown format, or differ from the rows.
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

    /// Takes the rows of all `parts` by the bounds of their columns, if it needs no more of them. Otherwise it takes none, and returns false.
    fn skip(&mut self, _parts: &[Outline<'_>]) -> bool {
        false
    }

    /// Notes work, in units of one byte read. Breaks when the read should end, and from then on.
    fn spend(&mut self, cost: u64) -> ControlFlow<()>;
}
