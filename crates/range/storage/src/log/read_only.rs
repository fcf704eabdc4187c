//! The log engine's files without their writer.

use super::engine::{LogRecord, ReplicaKey, StateKind};
use super::options::LogOptions;
use super::rocks::{self, record};
use super::{groups, keys};
use crate::Result;
use rocksdb::{DB, ReadOptions};
use std::path::{Path, PathBuf};

/// The logs and records of all replicas, as a process left them.
pub struct ReadOnlyLog {
    db: DB,
    dir: PathBuf,
}

impl ReadOnlyLog {
    /// Opens the log in `dir`; `None` if nothing was ever written there. Takes as much memory as the
    /// write-ahead files have bytes. The caller makes sure that no process writes to them.
    pub fn open(dir: &Path) -> Result<Option<Self>> {
        if !dir.join("CURRENT").exists() {
            return Ok(None);
        }
        let db = DB::open_for_read_only(&LogOptions::default().database(), dir, false)?;
        Ok(Some(Self { db, dir: dir.to_owned() }))
    }

    /// Fails with [`crate::StorageError::LostLog`] if the log ends before entries or votes that were synced.
    pub fn check(&self) -> Result<()> {
        groups::check(&self.dir, &self.db)
    }

    /// All replicas with an entry or a record, ascending.
    pub fn replicas(&self) -> Result<Vec<ReplicaKey>> {
        rocks::replicas(&self.db)
    }

    /// A record of a replica.
    pub fn state(&self, r: ReplicaKey, kind: StateKind) -> Result<Option<Vec<u8>>> {
        Ok(self.db.get(keys::state(r, kind))?)
    }

    /// A record of the node itself.
    pub fn node_state(&self, key: &str) -> Result<Option<Vec<u8>>> {
        Ok(self.db.get(keys::node(key))?)
    }

    /// The last entry.
    pub fn last(&self, r: ReplicaKey) -> Result<Option<LogRecord>> {
        let mut iter = self.db.raw_iterator_opt(bounds(r, 0));
        iter.seek_to_last();
        record(&iter)
    }

    /// The entries from index `from` on, ascending, read one at a time.
    pub fn entries(
        &self,
        r: ReplicaKey,
        from: u64,
    ) -> impl Iterator<Item = Result<LogRecord>> + use<'_> {
        let mut iter = self.db.raw_iterator_opt(bounds(r, from));
        iter.seek_to_first();
        let mut is_over = false;
        std::iter::from_fn(move || {
            if is_over {
                return None;
            }
            let found = record(&iter);
            // Also after an error.
            is_over = !iter.valid();
            if !is_over {
                iter.next();
            }
            found.transpose()
        })
    }
}

fn bounds(r: ReplicaKey, from: u64) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(keys::entry(r, from));
    options.set_iterate_upper_bound(keys::entries_end(r));
    options
}
