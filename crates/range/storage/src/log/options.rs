//! Settings of the log engine, and the RocksDB options that follow from them.

use crate::StorageError;
use rocksdb::{BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, Options};
use std::sync::Arc;
use std::time::Duration;

/// From this size on, a record is flushed into a file of its own. A table would copy it twice at the flush, and three times at each
/// compaction.
pub(super) const BLOB_BYTES_MIN: usize = 4 << 20;

/// Called when a write to the log has failed.
pub type OnFatal = Arc<dyn Fn(&StorageError) + Send + Sync>;

/// Settings of the log engine.
#[derive(Clone)]
pub struct LogOptions {
    /// Most operations per sync.
    pub ops_max: usize,
    /// Most bytes per sync. A larger operation is written alone.
    pub bytes_max: usize,
    /// Size of a memtable, and so of a write-ahead file. Files are reused once the first one is full.
    pub write_buffer_bytes: usize,
    /// Whether two write-ahead files are preallocated at opening, so that files are reused from the first
    /// entry on. Takes some tens of milliseconds, and disk space for two memtables.
    pub prepares_files: bool,
    /// Size of the block cache for old entries.
    pub block_cache_bytes: usize,
    /// See [`LogEngine::tails_bytes_max`](crate::LogEngine::tails_bytes_max).
    pub tails_bytes_max: usize,
    /// Delay before each sync, to simulate a slower disk.
    pub sync_delay: Duration,
    /// Whether a log that lost synced data can be opened. The caller must then make sure that no replica on
    /// it counts for entries or votes that it acknowledged.
    pub accepts_loss: bool,
    /// Called once, on the writer thread, before any callback gets the error. By default it aborts the
    /// process: the data may or may not be on disk, which only a restart that reads it can tell.
    pub on_fatal: OnFatal,
    /// Acknowledges operations without a sync. Only a fault switch sets it.
    pub skip_sync: bool,
}

impl std::fmt::Debug for LogOptions {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogOptions")
            .field("ops_max", &self.ops_max)
            .field("bytes_max", &self.bytes_max)
            .field("write_buffer_bytes", &self.write_buffer_bytes)
            .field("prepares_files", &self.prepares_files)
            .field("sync_delay", &self.sync_delay)
            .finish_non_exhaustive()
    }
}

impl Default for LogOptions {
    fn default() -> Self {
        Self {
            ops_max: 4096,
            bytes_max: 8 << 20,
            write_buffer_bytes: 16 << 20,
            prepares_files: false,
            block_cache_bytes: 16 << 20,
            tails_bytes_max: 256 << 20,
            sync_delay: Duration::ZERO,
            accepts_loss: false,
            on_fatal: Arc::new(abort),
            skip_sync: isotherm_types::Fault::SkipSync.value() == 1,
        }
    }
}

fn abort(error: &StorageError) {
    tracing::error!(%error, "log write failed, aborting the process");
    std::process::abort();
}

impl LogOptions {
    pub(super) fn database(&self) -> Options {
        let mut table = BlockBasedOptions::default();
        table.set_block_cache(&Cache::new_lru_cache(self.block_cache_bytes));
        let mut o = crate::files::with_paced_writes();
        o.set_block_based_table_factory(&table);
        o.create_if_missing(true);
        // Entries are read once or twice and then purged, so compression is not worth its cost.
        o.set_compression_type(DBCompressionType::None);
        o.set_write_buffer_size(self.write_buffer_bytes);
        o.set_max_write_buffer_number(4);
        o.set_enable_blob_files(true);
        o.set_min_blob_size(BLOB_BYTES_MIN as u64);
        // With one record in each file, the compaction that drops a record deletes its file, and no file needs rewriting.
        o.set_blob_file_size(BLOB_BYTES_MIN as u64);
        // These bound the space that a compaction takes, also by allocating its next file in advance.
        o.set_target_file_size_base(self.write_buffer_bytes as u64);
        o.set_max_bytes_for_level_base(16 * self.write_buffer_bytes as u64);
        o.set_max_background_jobs(2);
        o.set_max_open_files(crate::files::open_files_max(256));
        // Syncing an overwritten file takes half as long as syncing a growing one, because its blocks and
        // its length are on disk already.
        //
        // RocksDB disables recycling (db_impl_open.cc, SanitizeOptions) with kTolerateCorruptedTailRecords
        // and kAbsoluteConsistency, which treat the remains of the former log after the end of the new one
        // as corruption, and with WAL_ttl_seconds or WAL_size_limit_MB, which archive old files.
        // Point-in-time recovery, set here although it is the default, permits it: records contain their
        // file's number, and recovery ends at the first record that is torn or of a former file. All synced
        // records are before it. If the disk damages a synced record, recovery silently ends there too:
        // `groups.rs` detects that.
        o.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
        // Files that wait for reuse keep their size, also after a burst of writes is over.
        o.set_recycle_log_file_num(2);
        crate::files::limit_text_log(&mut o);
        o
    }
}
