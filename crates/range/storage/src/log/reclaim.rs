//! Makes room to open a log on a full disk.
//!
//! Opening copies the write-ahead files into a table, and deletes unused files only afterwards.

use super::{files, groups};
use crate::{Result, StorageError};
use rocksdb::{DB, Options, properties};
use std::fs::{self, File};
use std::path::Path;

/// The free space that is enough to copy four full write-ahead files, and to allocate the next one.
const AMPLE_BYTES: u64 = 96 << 20;
/// Bytes by which files are allocated in advance if less than [`AMPLE_BYTES`] are free.
const ALLOCATION_BYTES: usize = 512 << 10;

/// If the disk of the log in `dir` is tight, frees what the log does not need, and changes `options` to take little.
pub(super) fn make_room(dir: &Path, options: &mut Options) {
    if !files::free_bytes(dir).is_ok_and(|free| free < AMPLE_BYTES) {
        return;
    }
    options.set_manifest_preallocation_size(ALLOCATION_BYTES);
    // With a single column family, this limits nothing but the allocation (`GetWalPreallocateBlockSize`).
    options.set_max_total_wal_size(ALLOCATION_BYTES as u64);
    if let Err(error) = reclaim(dir, options) {
        // The log is new, or opening it reports the cause.
        tracing::debug!(%error, "no space was freed before the log is opened");
    }
}

/// Deletes write-ahead files that wait for reuse, and old text logs. Frees what a crash has left allocated beyond the ends
/// of files. A log that is damaged stays as it is.
fn reclaim(dir: &Path, options: &Options) -> Result<()> {
    let db = DB::open_for_read_only(options, dir, false)?;
    groups::check(dir, &db)?;
    let first_needed = db.property_int_value(properties::MIN_LOG_NUMBER_TO_KEEP)?.unwrap_or(0);
    drop(db);
    for entry in fs::read_dir(dir).map_err(StorageError::at(dir))? {
        let path = entry.map_err(StorageError::at(dir))?.path();
        let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
        let number = name.strip_suffix(".log").and_then(|number| number.parse::<u64>().ok());
        if number.is_some_and(|number| number < first_needed) || name.starts_with("LOG.old.") {
            fs::remove_file(&path).map_err(StorageError::at(&path))?;
        } else if number.is_some() || name.starts_with("MANIFEST-") {
            let trim = |file: File| file.set_len(file.metadata()?.len());
            let trimmed = File::options().write(true).open(&path).and_then(trim);
            trimmed.map_err(StorageError::at(&path))?;
        }
    }
    Ok(())
}
