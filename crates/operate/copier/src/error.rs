//! Errors of copies.

use isotherm_backup::BackupError;
use isotherm_client::ClientError;
use isotherm_types::NodeId;
use thiserror::Error;
use tokio::task::JoinError;

/// Result of a part of a copy.
pub type Result<T> = std::result::Result<T, CopyError>;

/// Why a backup, or a piece of it, was not copied.
#[derive(Debug, Error)]
pub enum CopyError {
    /// The files of the backup cannot be read or written.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// The rows cannot be read.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// This process does not see the backup that was begun at this address.
    #[error("this machine does not see the backup that was begun in {0}")]
    NotBegun(String),
    /// The backup has no piece with this number.
    #[error("the backup has no piece {0}")]
    NoPiece(usize),
    /// A node did not copy a piece.
    #[error("{node} did not copy its rows: {why}")]
    Node {
        /// The node.
        node: NodeId,
        /// The reason.
        why: String,
    },
    /// The copy differs from the rows of the cluster.
    #[error("{0}: copy again with --restart, and report this if it happens again")]
    Differs(String),
    /// The caller has ended the copy.
    #[error("the copy was cancelled")]
    Cancelled,
    /// A thread that worked on the files has panicked.
    #[error("the copy failed: {0}")]
    Panicked(#[from] JoinError),
}

impl CopyError {
    /// Whether another attempt with the same files would fail as well.
    pub fn is_permanent(&self) -> bool {
        if let Self::Client(error) = self {
            // The history is gone. Without a safe point, only its registration has lapsed.
            return error.safe_point.is_some();
        }
        matches!(
            self,
            Self::Differs(_) | Self::Backup(BackupError::Damaged { .. } | BackupError::BaseLost(_))
        )
    }
}
