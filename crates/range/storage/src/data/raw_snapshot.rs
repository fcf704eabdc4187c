//! A snapshot of the database that owns what it reads from.

use super::database::{Database, LIVE};
use crate::Result;
use isotherm_types::KeyRange;
use rocksdb::{DBIterator, DBPinnableSlice, DBRawIterator, IteratorMode, ReadOptions, Snapshot};
use std::ops::Range;

/// The encoded rows of all column families at one moment.
pub(super) struct RawSnapshot {
    // Declared before the database, so that it is dropped first.
    inner: Snapshot<'static>,
    db: Database,
}

impl RawSnapshot {
    #[allow(unsafe_code)]
    pub fn new(db: Database) -> Self {
        let inner = db.snapshot();
        // SAFETY: the snapshot borrows the `DB` inside the `Arc` of `db`, whose address does not
        // change. This struct holds a clone of that `Arc` for as long as the snapshot lives, and
        // drops the snapshot first (fields drop in the order of their declaration). The extended
        // lifetime never leaves this struct: every borrow handed out is tied to `&self`.
        let inner = unsafe { std::mem::transmute::<Snapshot<'_>, Snapshot<'static>>(inner) };
        Self { inner, db }
    }

    pub fn get(&self, cf: &str, key: &[u8]) -> Result<Option<DBPinnableSlice<'_>>> {
        Ok(self.inner.get_pinned_cf(self.db.cf(cf), key)?)
    }

    pub fn iterate(&self, cf: &str, bounds: Range<Vec<u8>>) -> DBRawIterator<'_> {
        self.iterate_with(cf, bounds, ReadOptions::default())
    }

    pub fn iterate_with(
        &self,
        cf: &str,
        bounds: Range<Vec<u8>>,
        options: ReadOptions,
    ) -> DBRawIterator<'_> {
        self.inner.raw_iterator_cf_opt(self.db.cf(cf), within(bounds, options))
    }

    /// Copies of the rows, in key order.
    pub fn rows(&self, cf: &str, bounds: Range<Vec<u8>>) -> DBIterator<'_> {
        let options = within(bounds, ReadOptions::default());
        self.inner.iterator_cf_opt(self.db.cf(cf), options, IteratorMode::Start)
    }

    /// Approximate size on disk of the newest versions in a span, in bytes.
    pub fn live_size(&self, span: &KeyRange) -> u64 {
        self.db.size_of(LIVE, span)
    }

    /// Approximate size of a span on disk, in bytes.
    pub fn approximate_size(&self, span: &KeyRange) -> u64 {
        self.db.approximate_size(span)
    }
}

pub(super) fn within(bounds: Range<Vec<u8>>, mut options: ReadOptions) -> ReadOptions {
    options.set_iterate_lower_bound(bounds.start);
    options.set_iterate_upper_bound(bounds.end);
    options
}
