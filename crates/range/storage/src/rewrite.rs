//! Makes deleted rows leave the table files of a database, and tells when they have.

use crate::{Result, StorageError};
use rocksdb::{BottommostLevelCompaction, CompactOptions, DB, properties};
use std::collections::HashSet;
use std::path::{Path, PathBuf};

/// The files of `dir` whose name is a number and `suffix`.
pub(crate) fn numbered_files(dir: &Path, suffix: &str) -> Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(StorageError::at(dir))? {
        let path = entry.map_err(StorageError::at(dir))?.path();
        if let Some(number) = number_of(&path, suffix) {
            files.push((number, path));
        }
    }
    Ok(files)
}

fn number_of(path: &Path, suffix: &str) -> Option<u64> {
    path.file_name()?.to_str()?.strip_suffix(suffix)?.parse().ok()
}

/// Has `compact` run compactions that leave out no file. Blocks for a long time.
pub(crate) fn compact_fully(db: &DB, compact: impl FnOnce(&CompactOptions)) -> Result<()> {
    let mut options = CompactOptions::default();
    options.set_exclusive_manual_compaction(false);
    // `ForceOptimized` would skip the output of an automatic compaction that began with an older safe point or snapshot.
    options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
    // The C API does not return the error of a compaction.
    let errors = db.property_int_value(properties::BACKGROUND_ERRORS)?;
    compact(&options);
    if db.property_int_value(properties::BACKGROUND_ERRORS)? != errors {
        let why = format!("a compaction has failed: see {}", db.path().join("LOG").display());
        return Err(std::io::Error::other(why).into());
    }
    Ok(())
}

/// The highest number of a table file.
pub(crate) fn last_table(db: &DB) -> Result<u64> {
    Ok(numbered_files(db.path(), ".sst")?.into_iter().map(|file| file.0).max().unwrap_or(0))
}

/// Whether the directory has a table file up to the number `last` that is no part of the database. A read keeps the files that a
/// compaction has replaced.
pub(crate) fn has_replaced_table(db: &DB, last: u64) -> Result<bool> {
    // This deletes those that nothing reads any more.
    db.disable_file_deletions()?;
    db.enable_file_deletions()?;
    let live = db.live_files()?;
    let live: HashSet<u64> =
        live.iter().filter_map(|file| number_of(Path::new(&file.name), ".sst")).collect();
    let files = numbered_files(db.path(), ".sst")?;
    Ok(files.iter().any(|(number, _)| *number <= last && !live.contains(number)))
}
