//! Errors of restores.

use crate::CopyError;
use crate::bulk::DeleteError;
use isotherm_backup::BackupError;
use isotherm_client::ClientError;
use isotherm_types::limits::{KEY_BYTES_MAX, TABLES_MAX};
use isotherm_types::{Key, Timestamp};
use thiserror::Error;
use tokio::task::JoinError;

/// Why a restore was refused, or has failed.
#[derive(Debug, Error)]
pub enum RestoreError {
    /// The files of the backup cannot be read, or are damaged.
    #[error(transparent)]
    Backup(#[from] BackupError),
    /// A request to the cluster has failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The cluster has computed no digest.
    #[error(transparent)]
    Digest(#[from] CopyError),
    /// A time does not identify one backup in this directory.
    #[error("{0} has backups of several clusters or prefixes")]
    SeveralSources(String),
    /// This directory has no backup that is as old as this timestamp.
    #[error("{0} has no backup as of timestamp {1} or earlier")]
    NoBackupUntil(String, Timestamp),
    /// The directory has segments, but they do not reach the chosen instant.
    #[error("the backups and segments do not cover this time")]
    Gap {
        /// The last instant before it that can be restored.
        before: Option<Timestamp>,
        /// The first one after it.
        after: Option<Timestamp>,
        /// The missing or damaged file, if that is the reason.
        damage: Option<String>,
    },
    /// The newest state follows a loss that was not acknowledged by then, and the directory has one from before it.
    #[error(
        "the latest rows were copied after a recovery and before `isotherm recover acknowledge`, so some may be missing"
    )]
    FollowsLoss {
        /// The last instant before the recovery.
        before: Timestamp,
        /// The instant that would have been chosen.
        latest: Timestamp,
    },
    /// The manifest has no valid span.
    #[error("the span of the backup is unreadable")]
    UnreadableSpan,
    /// With its new prefix a key would have this number of bytes.
    #[error("a key would have {0} bytes: keys have 1 to {KEY_BYTES_MAX}")]
    KeyLength(usize),
    /// The chosen span is outside of what was copied.
    #[error("the backup was made of other keys than the chosen ones")]
    OutsideBackup,
    /// The target has rows, which the options do not allow.
    #[error("there are rows where the backup would be restored to")]
    NotEmpty,
    /// The rows of the target are to be removed, and its new prefix is empty.
    #[error("a restore into an empty prefix would remove all rows of the cluster")]
    EmptyPrefix,
    /// The settings of an instant cannot be read.
    #[error(transparent)]
    UnreadableSettings(Box<RestoreError>),
    /// The backup is of another cluster, and this client may not add its tables or revocations.
    #[error(
        "nothing was restored, because only the role admin can add the declared tables and revoked certificates of the backup"
    )]
    NeedsAdmin {
        /// Whether the restored rows have declared tables.
        has_tables: bool,
        /// Whether the backup has revoked certificates.
        has_revocations: bool,
    },
    /// The row with this key is counted, or does not fit its table, and this client is no administrator.
    #[error(
        "nothing was restored, because a declared table takes the row {} only from the role admin", .0.escape_ascii()
    )]
    RowNeedsAdmin(Key),
    /// The cluster has other declarations for the tables with these names.
    #[error("nothing was restored, because the cluster declares these tables differently than the backup: {}", .0.join(", "))]
    OtherTables(Vec<String>),
    /// The cluster lacks the tables with these names, and their rows get another prefix.
    #[error("nothing was restored, because the declarations of these tables do not fit the new prefix: {}", .0.join(", "))]
    MovedTables(Vec<String>),
    /// The cluster version or this software is too old for the tables with these names.
    #[error("nothing was restored, because these tables need a newer version: {}", .0.join(", "))]
    NewerTables(Vec<String>),
    /// The tables do not fit into the cluster.
    #[error(
        "nothing was restored, because the cluster would have more than {TABLES_MAX} declared tables"
    )]
    TooManyTables,
    /// The backup has revoked this name, which is that of the certificate of this process.
    #[error(
        "nothing was restored, because the backup has revoked the name {0}, which your certificate has"
    )]
    RevokesItself(String),
    /// The backup has revoked this name, and perhaps others, which a cluster in use accepts.
    #[error(
        "nothing was restored, because the backup has revoked certificates such as {0}, which clients of this cluster may use"
    )]
    RevokesInUse(String),
    /// The users, revocations or audited prefixes do not fit into the cluster.
    #[error("nothing was restored, because {why}")]
    SettingsTooLarge {
        /// The limit that they exceed.
        why: String,
    },
    /// The cluster has refused a part of the policy, or a table.
    #[error("users, audited prefixes or declared tables are missing")]
    PolicyRefused,
    /// All rows were written, but the target has another digest than the backup.
    #[error(
        "the cluster has {found} rows now, and the backup {expected}, or their content differs: another client has written \
         these keys meanwhile"
    )]
    Differs {
        /// Number of rows in the target.
        found: u64,
        /// Number of rows in the backup.
        expected: u64,
    },
    /// The caller has stopped the restore.
    #[error("interrupted")]
    Interrupted,
    /// A thread that read the files has panicked.
    #[error(transparent)]
    Panicked(#[from] JoinError),
}

impl From<DeleteError> for RestoreError {
    fn from(error: DeleteError) -> Self {
        match error {
            DeleteError::Interrupted => Self::Interrupted,
            DeleteError::Client(error) => Self::Client(error),
        }
    }
}

/// A restore that has begun and did not succeed.
#[derive(Debug, Error)]
#[error("{cause}")]
pub struct RunError {
    /// Why it ended.
    pub cause: RestoreError,
    /// What it has left in the cluster.
    pub stage: RestoreStage,
}

/// The stage in which a restore ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStage {
    /// No row was changed.
    Splitting,
    /// No row was restored. A restore with the same options completes it.
    Removing {
        /// Number of removed rows.
        removed: u64,
    },
    /// Rows may be missing. A restore that resumes completes it.
    Writing {
        /// Number of removed rows, if the target was emptied.
        removed: Option<u64>,
    },
    /// All rows were written, and no setting, but the target differs from the backup.
    Comparing,
    /// All rows are restored and verified, but not all settings.
    Settings,
    /// Everything is restored, but some counters are not built.
    Counters,
}
