//! Makes removed entries leave all files of the log.
//!
//! A compaction does that for the tables. But write-ahead files are reused, and keep their old content until new entries have
//! overwritten it, which can take for ever. RocksDB reuses none while it may delete no files. A flush then begins a new file, and all
//! earlier ones can be replaced. Their names must stay, because RocksDB stops if a file that it wants to reuse is missing.

use super::engine::LogEngine;
use super::{files, shrink};
use crate::rewrite::{compact_fully, has_replaced_table, last_table, numbered_files};
use crate::{Result, StorageError};
use rocksdb::{DB, properties};
use std::fs::File;
use std::io;

/// See [`LogEngine::rewrite`]. `db` is the database of `log`.
pub(super) fn rewrite(log: &dyn LogEngine, db: &DB) -> Result<bool> {
    // A flush that fails would stop the log. Other writers keep half of the space.
    if files::free_bytes(db.path())? < 2 * (shrink::stored_bytes(db) + write_ahead_bytes(db)?) {
        return Err(io::Error::other("the disk has no space for a copy of the log").into());
    }
    db.disable_file_deletions()?;
    let wiped = wipe_write_ahead_files(log, db);
    db.enable_file_deletions()?;
    let Some(sequence) = wiped? else { return Ok(false) };
    // RocksDB keeps removed entries for a read from before their removal. 0: there is none.
    let oldest = db.property_int_value("rocksdb.oldest-snapshot-sequence")?;
    if (1..sequence).contains(&oldest.unwrap_or(0)) {
        return Ok(false);
    }
    compact_fully(db, |options| db.compact_range_opt(None::<&[u8]>, None::<&[u8]>, options))?;
    Ok(!has_replaced_table(db, last_table(db)?)?)
}

/// Their replacements take as much again, as long as RocksDB has the old ones open.
fn write_ahead_bytes(db: &DB) -> Result<u64> {
    let all = numbered_files(db.path(), ".log")?;
    Ok(all.iter().filter_map(|(_, path)| path.metadata().ok()).map(|file| file.len()).sum())
}

/// Returns the number of a write that follows all removals, or `None` if an earlier file is still needed.
fn wipe_write_ahead_files(log: &dyn LogEngine, db: &DB) -> Result<Option<u64>> {
    // It follows the queued removals, and gives the flush something to write.
    log.put_node_state(files::PREPARED, Vec::new())?;
    let sequence = db.latest_sequence_number();
    let earlier = numbered_files(db.path(), ".log")?;
    db.flush()?;
    let first_needed = db.property_int_value(properties::MIN_LOG_NUMBER_TO_KEEP)?.unwrap_or(0);
    if earlier.iter().any(|(number, _)| *number >= first_needed) {
        return Ok(None);
    }
    for (_, path) in earlier {
        files::replace(&path)?;
    }
    // Otherwise a power loss could bring the old files back.
    File::open(db.path()).and_then(|dir| dir.sync_all()).map_err(StorageError::at(db.path()))?;
    Ok(Some(sequence))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use crate::log::options::BLOB_BYTES_MIN;
    use crate::rewrite::numbered_files;
    use crate::{LogEngine, LogOp, LogOptions, LogRecord, ReplicaKey, RocksLog};
    use std::path::Path;

    fn has(dir: &Path, text: &str) -> bool {
        let mut files = std::fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
        files.any(|file| {
            let bytes = std::fs::read(file).unwrap_or_default();
            memchr::memmem::find(&bytes, text.as_bytes()).is_some()
        })
    }

    #[test]
    fn large_entry_has_a_file_of_its_own_until_it_is_purged() {
        let (dir, replica) = (tempfile::tempdir().unwrap(), ReplicaKey::default());
        let log = RocksLog::open(dir.path(), LogOptions::default()).unwrap();
        let large = |index: u64, text: &str| LogRecord {
            index,
            bytes: text.repeat(BLOB_BYTES_MIN / text.len() + 1).into(),
        };
        let records = vec![large(1, "forget me "), large(2, "keep this ")];
        log.submit(LogOp::Append { replica, records, done: Box::new(drop) });
        let blobs = || numbered_files(dir.path(), ".blob").unwrap().len();
        assert!((0..10).any(|_| log.rewrite().unwrap()));
        assert_eq!(blobs(), 2);
        assert!(log.stored_bytes() >= 2 * BLOB_BYTES_MIN as u64);
        log.submit(LogOp::Purge { replica, upto: 1, purged: vec![1] });
        assert!((0..10).any(|_| log.rewrite().unwrap()));
        // Closing waits for the threads that delete files.
        drop(log);
        assert!(blobs() == 1 && !has(dir.path(), "forget me"));
        let log = RocksLog::open(dir.path(), LogOptions::default()).unwrap();
        assert!(log.entries(replica, 1, 3, usize::MAX).unwrap() == [large(2, "keep this ")]);
    }

    #[test]
    fn purged_entries_leave_reused_files_and_the_others_outlast_a_restart() {
        let (dir, replica) = (tempfile::tempdir().unwrap(), ReplicaKey::default());
        let options = LogOptions {
            write_buffer_bytes: 1 << 20,
            prepares_files: true,
            ..LogOptions::default()
        };
        let log = RocksLog::open(dir.path(), options.clone()).unwrap();
        let append = |indexes: std::ops::Range<u64>, text: &str| {
            for index in indexes {
                let records = vec![LogRecord { index, bytes: text.repeat(10_000).into() }];
                log.submit(LogOp::Append { replica, records, done: Box::new(drop) });
                log.put_node_state("synced", Vec::new()).unwrap();
            }
        };
        append(1..60, "forget me ");
        append(60..61, "keep this ");
        log.submit(LogOp::Purge { replica, upto: 59, purged: vec![1] });
        assert!(has(dir.path(), "forget me"));
        assert!((0..10).any(|_| log.rewrite().unwrap()));
        assert!(!has(dir.path(), "forget me"));
        // These reuse the files that were replaced.
        append(61..100, "keep this ");
        drop(log);
        let log = RocksLog::open(dir.path(), options).unwrap();
        assert_eq!(log.entries(replica, 1, 100, usize::MAX).unwrap().len(), 40);
    }
}
