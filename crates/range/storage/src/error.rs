//! Errors of the storage layer.

use rocksdb::ErrorKind;
use std::io;
use std::path::PathBuf;
use thiserror::Error;

/// Result of a storage operation.
pub type Result<T> = std::result::Result<T, StorageError>;

/// An error of the disk, of the database, or of the data found there.
///
/// These errors are never returned to clients. The caller stops the affected replica, and after a log error
/// the process stops (see [`crate::RocksLog`]).
#[derive(Debug, Error)]
pub enum StorageError {
    /// An I/O operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// An I/O operation failed on a known path.
    #[error("cannot access {path}")]
    File {
        /// File or directory.
        path: PathBuf,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// A RocksDB operation failed.
    #[error(transparent)]
    RocksDb(#[from] rocksdb::Error),
    /// Data with an unknown or invalid format, written by other software or changed since.
    #[error("corrupt {what}: {why}")]
    Corrupt {
        /// Kind of data that was read.
        what: &'static str,
        /// What is invalid.
        why: String,
    },
    /// A record that cannot be decoded.
    #[error(transparent)]
    Decode(#[from] isotherm_codec::DecodeError),
    /// A directory of another kind of process, or of newer software.
    #[error("cannot use {path}: {why}")]
    Incompatible {
        /// The directory.
        path: PathBuf,
        /// Why it cannot be used.
        why: String,
    },
    /// The data engine accepts no more writes because a flush or compaction failed. Writes are possible
    /// again after it is reopened.
    #[error("the data engine takes no writes: {source}")]
    EngineStopped {
        /// Error of RocksDB.
        source: rocksdb::Error,
    },
    /// The log ends before write groups that were synced.
    #[error(
        "the log lost synced entries or votes: it ends at write group {found}, but group \
         {durable} was synced"
    )]
    LostLog {
        /// Last readable write group.
        found: u64,
        /// Last write group that was synced.
        durable: u64,
    },
    /// The data engine lacks writes that were flushed.
    #[error(
        "the data cannot be opened because flushed writes are missing: the last flush found is number \
         {found}, but number {durable} was completed"
    )]
    LostFlushes {
        /// Number of the last flush that was found; 0: none.
        found: u64,
        /// Number of the last flush that was recorded.
        durable: u64,
    },
    /// Another process has the directory open.
    #[error("{path} is in use by another process")]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// Rows of a range were not written, because an earlier write failed. Its state is loaded again.
    #[error("an earlier write of this range failed: {why}")]
    RowsLost {
        /// The error of that write.
        why: String,
    },
    /// The log was closed, or an earlier write failed: it accepts no more writes.
    #[error("the log is closed")]
    Closed,
}

impl StorageError {
    /// Whether data on disk changed or is unreadable, so that reading it again will not help. Data with a
    /// valid checksum but an unknown format is not damage: newer software may have written it.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::LostLog { .. } | Self::LostFlushes { .. } => true,
            Self::RocksDb(error) | Self::EngineStopped { source: error } => is_damage(error),
            Self::Io(error) | Self::File { source: error, .. } => is_unreadable(error),
            Self::Corrupt { .. }
            | Self::Decode(_)
            | Self::Incompatible { .. }
            | Self::InUse { .. }
            | Self::RowsLost { .. }
            | Self::Closed => false,
        }
    }

    /// Whether a fault of the disk stops the whole engine, not only one replica: damage, or a failed write.
    pub fn stops_engine(&self) -> bool {
        matches!(self, Self::EngineStopped { source }
            if is_damage(source) || is_failed_write(source.as_ref()))
    }

    /// Whether RocksDB found the disk full. It accepts writes again by itself, once a memtable fits.
    pub fn is_out_of_space(&self) -> bool {
        matches!(self, Self::RocksDb(error) | Self::EngineStopped { source: error }
            if error.kind() == ErrorKind::IOError && error.as_ref().contains(ENOSPC_TEXT))
    }

    /// What is on disk is not what this software writes: `what`, and why it is refused.
    pub fn corrupt(what: &'static str, why: impl Into<String>) -> Self {
        Self::Corrupt { what, why: why.into() }
    }

    /// Adds the path to an I/O error; for `map_err`.
    pub(crate) fn at(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::File { path, source }
    }
}

fn is_damage(error: &rocksdb::Error) -> bool {
    tells_of_damage(error.as_ref())
}

/// Whether an error of RocksDB names changed bytes, or a sector that the disk cannot read. Its text begins with its kind.
pub(crate) fn tells_of_damage(text: &str) -> bool {
    text.starts_with("Corruption")
        || (text.starts_with("IO error") && text.contains(EIO_TEXT) && !is_failed_write(text))
}

/// Whether an error of RocksDB names damage, or a missing table file.
pub(crate) fn tells_of_unreadable_table(text: &str) -> bool {
    tells_of_damage(text) || text.contains(MISSING_FILE)
}

/// RocksDB opens most files only when it needs them.
const MISSING_FILE: &str = "No such file or directory: While open a file for random read";
const ENOSPC_TEXT: &str = "No space left on device";
pub(crate) const EIO_TEXT: &str = "Input/output error";

/// How RocksDB's errors name the calls that change files (`env/io_posix.cc`, `env/fs_posix.cc`).
const WRITING_CALLS: &[&str] = &[
    "While appending to file",
    "While closing file after",
    "While fallocate",
    "While fdatasync",
    "While fsync",
    "While ftruncate",
    "While mkdir",
    "While open a file for appending",
    "While pwrite",
    "While renaming a file",
    "While sync_file_range",
    "While write random read/write file",
    "while link file",
    "while rename file",
    "while reopen file for write",
    "while unlink()",
];

/// Whether an error of RocksDB says that a write or sync failed with EIO. Only its text names the call.
///
/// That is no damage: the write was not acknowledged, and the next start finds out whether earlier ones were
/// lost. The page cache may keep bytes that the disk lacks, and no later sync writes them. So the database must
/// be opened again, which copies what it recovers into new, synced files. RocksDB's options
/// `avoid_flush_during_recovery` and `reuse_manifest_on_open` would prevent that.
pub(crate) fn is_failed_write(text: &str) -> bool {
    text.contains(EIO_TEXT)
        && !text.contains("Corruption:")
        && WRITING_CALLS.iter().any(|call| text.contains(*call))
}

fn is_unreadable(error: &io::Error) -> bool {
    const EIO: i32 = 5;
    error.raw_os_error() == Some(EIO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_writes_are_told_from_failed_reads() {
        let fails = |call: &str| is_failed_write(&format!("IO error: {call}: 7.log: {EIO_TEXT}"));
        assert!(fails("While fdatasync") && fails("While appending to file"));
        assert!(!fails("While pread offset 0 len 8") && !fails("While reading file sequentially"));
        assert!(!is_failed_write("IO error: While fsync: 7.sst: No space left on device"));
    }
}
