//! Frees the disk space of purged entries.
//!
//! A purge only writes a range tombstone into the memtable. With few writes it takes hours until RocksDB flushes and
//! compacts that.

use super::engine::{LogEngine, LogOp};
use super::{files, keys};
use crate::{Result, StorageError};
use parking_lot::Mutex;
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, Range, properties};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc;

/// Compacts the database of a log when RocksDB does not.
#[derive(Default)]
pub(super) struct Shrinker {
    /// Whether no entries were removed since the garbage was last measured.
    is_measured: AtomicBool,
    /// Size of the tables at the previous call.
    table_bytes: AtomicU64,
    /// Held during a call.
    running: Mutex<()>,
}

/// Size of the tables, and of the files with their large records.
fn table_bytes(db: &DB) -> u64 {
    let tables = db.property_int_value(properties::LIVE_SST_FILES_SIZE);
    let blobs = db.property_int_value("rocksdb.live-blob-file-size");
    [tables, blobs].into_iter().flatten().flatten().sum()
}

/// See [`LogEngine::stored_bytes`].
pub(super) fn stored_bytes(db: &DB) -> u64 {
    let memtables = db.property_int_value(properties::CUR_SIZE_ALL_MEM_TABLES);
    table_bytes(db) + memtables.ok().flatten().unwrap_or(0)
}

impl Shrinker {
    /// Called after an operation that removes entries was queued.
    pub fn note_removal(&self) {
        self.is_measured.store(false, Ordering::SeqCst);
    }

    /// Cancels a running call and waits for its end. The writer must have stopped: then later calls compact nothing,
    /// because their barrier fails.
    pub fn stop(&self, db: &DB) {
        if self.running.is_locked() {
            db.cancel_all_background_work(false);
            drop(self.running.lock());
        }
    }

    /// Runs another compaction of the log, which [`Self::stop`] cancels too.
    pub fn alone<T>(&self, compact: impl FnOnce() -> T) -> T {
        let _running = self.running.lock();
        compact()
    }

    /// See [`LogEngine::shrink`]. `db` is the database of `log`.
    pub fn shrink(&self, log: &dyn LogEngine, db: &DB, bytes_min: u64) -> Result<()> {
        let _running = self.running.lock();
        let bytes = table_bytes(db);
        let is_busy = self.table_bytes.swap(bytes, Ordering::SeqCst) != bytes;
        if is_busy || bytes < bytes_min || self.is_measured.swap(true, Ordering::SeqCst) {
            return Ok(());
        }
        // The removals that were noted may still be queued.
        let (sender, written) = mpsc::sync_channel(1);
        log.submit(LogOp::Barrier { done: Box::new(move |result| drop(sender.send(result))) });
        if !matches!(written.recv(), Ok(Ok(()))) {
            return Err(StorageError::Closed);
        }
        let mut needed = 0;
        for replica in log.replicas()? {
            let Some(first) = log.first_index(replica)? else { continue };
            let (start, end) = (keys::entry(replica, first), keys::entries_end(replica));
            needed +=
                db.get_approximate_sizes(&[Range::new(&start, &end)]).into_iter().sum::<u64>();
        }
        // What is still needed gets rewritten. Large records are not, so they do not count as needed.
        if bytes.saturating_sub(needed) >= bytes_min.max(needed) {
            let memtables = stored_bytes(db).saturating_sub(bytes);
            if files::free_bytes(db.path())? < 2 * (needed + memtables) {
                // The next call tries again. Other writers keep half of the space.
                self.note_removal();
                return Ok(());
            }
            let mut options = CompactOptions::default();
            options.set_exclusive_manual_compaction(false);
            // Otherwise a file that is only moved to the last level keeps its garbage.
            options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
            // This flushes the memtable first.
            db.compact_range_opt(None::<&[u8]>, None::<&[u8]>, &options);
        }
        Ok(())
    }
}
