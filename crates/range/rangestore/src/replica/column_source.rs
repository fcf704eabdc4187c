//! A snapshot as columns read it: its rows, and its chunks on disk.

use crate::load::ScannedRows;
use isotherm_columns::{DiskChunk, Memo, RowSnapshot, RowVersion, SnapshotRow};
use isotherm_storage::{ChunkFile, ChunkView, DataSnapshot, StorageError, Visited};
use isotherm_types::{Key, KeyRange, Timestamp};
use rustix::io::Errno;
use std::cell::{OnceCell, RefCell};
use std::ops::ControlFlow;

/// A span with more bytes on disk is read without filling the block cache.
const LARGE_BYTES: u64 = 64 << 20;
/// The lower limit that applies if the rows of the span become chunks. A smaller span may have too few rows for that.
const LARGE_CACHED_BYTES: u64 = 1 << 20;
/// Rows between two points at which the build of a chunk can pause. It cannot end early.
const CHECKPOINT_ROWS: u64 = 128;

/// A snapshot that notes what is read of it, for the load of the range.
pub struct Stored<'a> {
    snapshot: &'a DataSnapshot,
    /// All that is still to be read.
    span: &'a KeyRange,
    /// Its size on disk.
    bytes: OnceCell<u64>,
    /// The number of examined rows, and a sample of the visible ones.
    pub examined: RefCell<(u64, ScannedRows)>,
}

impl<'a> Stored<'a> {
    pub fn new(snapshot: &'a DataSnapshot, span: &'a KeyRange) -> Self {
        Self { snapshot, span, bytes: OnceCell::new(), examined: RefCell::default() }
    }

    fn read(
        &self,
        span: &KeyRange,
        at: Timestamp,
        large_bytes: u64,
        mut see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        let is_large =
            *self.bytes.get_or_init(|| self.snapshot.approximate_size(self.span)) > large_bytes;
        let (examined, seen) = &mut *self.examined.borrow_mut();
        self.snapshot.visit(span, at, is_large, |row| {
            *examined += 1;
            if examined.is_multiple_of(CHECKPOINT_ROWS) {
                isotherm_pacer::checkpoint();
            }
            if row.value.is_some() {
                seen.see(row.key);
            }
            see(stored_row(row))
        })
    }
}

impl RowSnapshot for Stored<'_> {
    type Error = StorageError;

    fn visit(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        self.read(span, at, LARGE_BYTES, see)
    }

    fn visit_once(
        &self,
        span: &KeyRange,
        at: Timestamp,
        see: impl FnMut(SnapshotRow<'_>) -> ControlFlow<()>,
    ) -> Result<Option<Key>, StorageError> {
        self.read(span, at, LARGE_CACHED_BYTES, see)
    }

    fn disk_chunk(&self, span: &KeyRange) -> Option<Box<dyn DiskChunk + '_>> {
        Some(Box::new(OnDisk::new(self.snapshot.first_chunk(span)?)))
    }
}

/// A stored chunk that discards itself at its first error, which says nothing about the rows.
pub struct OnDisk<'a> {
    view: ChunkView<'a>,
    file: OnceCell<Option<ChunkFile>>,
}

impl<'a> OnDisk<'a> {
    pub fn new(view: ChunkView<'a>) -> Self {
        Self { view, file: OnceCell::new() }
    }

    fn or_discard<T>(&self, result: Result<T, StorageError>) -> Option<T> {
        let discard = |error: &StorageError| {
            tracing::debug!(chunk = self.view.chunk().id, %error, "a stored chunk cannot be read");
            let number = if let StorageError::Io(error) = error {
                Errno::from_io_error(error)
            } else {
                None
            };
            // A shortage of the process passes.
            if !matches!(number, Some(Errno::MFILE | Errno::NFILE | Errno::NOMEM)) {
                self.discard();
            }
        };
        result.inspect_err(discard).ok()
    }
}

impl DiskChunk for OnDisk<'_> {
    fn span(&self) -> &KeyRange {
        &self.view.chunk().span
    }

    fn section(&self, number: usize) -> Option<Vec<u8>> {
        let file = self.file.get_or_init(|| self.or_discard(self.view.open())).as_ref()?;
        self.or_discard(file.section(number))
    }

    fn patches(
        &self,
        part: &KeyRange,
        at: Timestamp,
        see: &mut dyn FnMut(SnapshotRow<'_>),
    ) -> Option<()> {
        self.or_discard(self.view.visit_patches(part, at, |row| see(stored_row(row)))).map(drop)
    }

    fn may_have_patches(&self) -> bool {
        self.view.chunk().may_have_patches()
    }

    fn memo(&self) -> &Memo {
        &self.view.chunk().memo
    }

    fn discard(&self) {
        self.view.chunk().discard();
    }
}

#[inline]
fn stored_row(row: Visited<'_>) -> SnapshotRow<'_> {
    let Visited { key, value, kind, expires_at, written_at, changed_at, newest, cost } = row;
    let visible = value.map(|value| RowVersion { value, kind, expires_at, written_at });
    let newest = newest.map(|(value, kind, expires_at)| RowVersion {
        value,
        kind,
        expires_at,
        written_at: changed_at,
    });
    SnapshotRow { key, visible, newest, changed_at, cost }
}
