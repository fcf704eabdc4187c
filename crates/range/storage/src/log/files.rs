//! Preallocates write-ahead files.
//!
//! A sync of a new, growing file takes twice as long as one of a file that is overwritten, because the file
//! system must also record the new blocks. RocksDB reuses its old write-ahead files, but on a node with few
//! writes it takes hours until there are any. So a log that is opened first fills two files, one in use and
//! one waiting, and overwrites from the first entry on.

use super::keys;
use crate::files::write_paced;
use crate::{Result, StorageError};
use rocksdb::{DB, WriteBatch, WriteOptions};
use std::path::Path;
use std::{fs, io};

const CHUNK_BYTES: usize = 1 << 20;
/// Files are prepared only if the disk has this many times their size free; otherwise the space is worth
/// more than the time.
const FREE_FACTOR: u64 = 16;
const FILES: u64 = 2;
/// Not zero: RocksDB treats a header of zeros as padding and reads on after it. The bytes after the
/// last complete record must end the log.
const FILLING: u8 = 0xff;

/// The free space of the disk of `dir`.
pub(super) fn free_bytes(dir: &Path) -> Result<u64> {
    let disk = rustix::fs::statvfs(dir).map_err(io::Error::from)?;
    Ok(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Fills [`FILES`] files of `bytes` each in `dir`, the directory of `db`, which is not in use yet.
pub(super) fn prepare(db: &DB, dir: &Path, bytes: usize) -> Result<()> {
    let free_bytes = free_bytes(dir)?;
    if free_bytes < bytes as u64 * FILES * FREE_FACTOR {
        tracing::info!(
            free_bytes,
            "write-ahead files are not preallocated: too little free disk space"
        );
        return Ok(());
    }
    let filling = vec![FILLING; CHUNK_BYTES];
    for _ in 0..FILES {
        for _ in 0..bytes.div_ceil(CHUNK_BYTES) {
            let mut batch = WriteBatch::default();
            // Log data goes only to the write-ahead file.
            batch.put_log_data(&filling);
            db.write(batch)?;
        }
        // A flush switches to another file and frees this one, provided that there is data to flush.
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        db.put_opt(keys::node(PREPARED), [], &synced)?;
        db.flush()?;
    }
    Ok(())
}

/// Replaces a write-ahead file that the log no longer needs by a filled one of the same size, which is as good for reuse. The old
/// file is not written to: RocksDB may still have it open. The caller syncs the directory.
pub(super) fn replace(path: &Path) -> Result<()> {
    let bytes = match fs::metadata(path) {
        // Its deletion had begun already.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        found => found.map_err(StorageError::at(path))?.len(),
    };
    // RocksDB deletes files with this extension when deletions are enabled again, and when it is opened.
    let filled = path.with_extension("dbtmp");
    write_paced(&filled, &vec![FILLING; bytes as usize]).map_err(StorageError::at(&filled))?;
    fs::rename(&filled, path).map_err(StorageError::at(path))
}

/// Key of a record that exists only to be flushed. It is never read.
pub(super) const PREPARED: &str = "prepared";
