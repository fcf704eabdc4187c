//! The database of the data engine, with its column families.

use crate::key::bounds;
use crate::{Result, StorageError};
use isotherm_types::KeyRange;
use rocksdb::{ColumnFamily, DB, WriteBatch, WriteOptions};
use std::ops::{Deref, Range};
use std::sync::Arc;

pub(super) const LIVE: &str = "live";
pub(super) const HISTORY: &str = "history";
pub(super) const LOCAL: &str = "local";
pub(super) const LOCK: &str = "lock";
pub(super) const AGG: &str = "agg";
pub(super) const ALL: [&str; 5] = [LIVE, HISTORY, LOCAL, LOCK, AGG];

/// An open database with all column families. Cheap to clone.
#[derive(Clone)]
pub(super) struct Database(Arc<DB>);

impl Database {
    pub fn new(db: DB) -> Self {
        Self(Arc::new(db))
    }

    pub fn cf(&self, name: &str) -> &ColumnFamily {
        self.0.cf_handle(name).expect("every column family is created at open")
    }

    /// Writes a batch to the memtables only.
    pub fn write_unlogged(&self, batch: WriteBatch) -> Result<()> {
        let mut options = WriteOptions::default();
        options.disable_wal(true);
        self.0.write_opt(batch, &options).map_err(|source| StorageError::EngineStopped { source })
    }

    /// Approximate size on disk of the rows of a span in one column family, in bytes.
    pub fn size_of(&self, family: &str, span: &KeyRange) -> u64 {
        let Range { start, end } = bounds(span);
        let range = rocksdb::Range::new(&start, &end);
        self.0.get_approximate_sizes_cf(self.cf(family), &[range]).into_iter().sum()
    }

    /// Approximate size of a span on disk, in bytes.
    pub fn approximate_size(&self, span: &KeyRange) -> u64 {
        self.size_of(LIVE, span) + self.size_of(HISTORY, span)
    }
}

impl Deref for Database {
    type Target = DB;

    fn deref(&self) -> &DB {
        &self.0
    }
}
