//! Errors of backups.

use std::io;
use thiserror::Error;

/// Result of an operation on a backup.
pub type Result<T> = std::result::Result<T, BackupError>;

/// An error of the place of a backup, or of what was found there.
#[derive(Debug, Error)]
pub enum BackupError {
    /// A file cannot be read or written.
    #[error("cannot access {path}: {source}")]
    File {
        /// The file.
        path: String,
        /// Cause.
        #[source]
        source: io::Error,
    },
    /// The address of a backup is not supported.
    #[error("{0}")]
    Address(String),
    /// Another command uses this place.
    #[error("another command, or the cluster, is copying into {0}")]
    Busy(String),
    /// There is no complete backup at this place.
    #[error("{0} is not a complete backup: it has no manifest.json")]
    Incomplete(String),
    /// The backup that a new one is based on does not exist any more.
    #[error(
        "the backup that this one is based on was deleted or replaced meanwhile: begin again with --restart, and with \
         another --base or none ({0})"
    )]
    BaseLost(String),
    /// The manifest is intact, but this software does not know its format.
    #[error("{place} has the backup format {format}, which needs a newer version of isotherm")]
    NewerFormat {
        /// Address of the backup.
        place: String,
        /// Version of its format.
        format: u64,
    },
    /// A file has another content than it was written with.
    #[error("{name} is damaged: {why}")]
    Damaged {
        /// Name of the file.
        name: String,
        /// What is wrong.
        why: String,
    },
}

impl BackupError {
    /// The file `name` has another content than it was written with.
    pub(crate) fn damaged(name: &str, why: impl Into<String>) -> Self {
        Self::Damaged { name: name.to_owned(), why: why.into() }
    }

    /// Whether the content of the backup is wrong, and not only out of reach.
    pub fn is_damage(&self) -> bool {
        match self {
            Self::Damaged { .. } => true,
            Self::File { source, .. } => source.kind() == io::ErrorKind::NotFound,
            _ => false,
        }
    }
}
