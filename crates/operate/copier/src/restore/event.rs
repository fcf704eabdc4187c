//! What a restore reports while it runs.

use crate::bulk::PresplitWarning;
use isotherm_client::ClientError;

/// Progress of a restore, or a warning.
#[derive(Debug)]
pub enum RestoreEvent {
    /// It begins to remove the rows of the target.
    Removing,
    /// It begins to write this number of rows.
    Writing(u64),
    /// Number of rows that were removed or written so far.
    Progress(u64),
    /// The removing or the writing has ended, with or without success. An interrupted restore may leave this out.
    Ended,
    /// Something is not as in the backup. The restore continues.
    Warning(RestoreWarning),
}

/// A difference between the backup and the restored cluster, other than in rows.
#[derive(Debug, thiserror::Error)]
pub enum RestoreWarning {
    /// This client may not split ranges.
    #[error("the ranges are not divided as in the backup: that needs the role admin")]
    NotAdmin,
    /// The rows of a Redis database get a prefix that the cluster does not use for it. Has the setting of the backup.
    #[error(
        "warning: Redis clients find the restored rows only with the redis.prefixes of the backup: \
         `isotherm config set redis.prefixes '{}'`",
        .0.replace('\'', "%27")
    )]
    RedisPrefixes(String),
    /// No settings were stored near the instant, so they are as of this earlier time.
    #[error(
        "warning: the settings are as of {0}, and older than the rows: repeat later revocations and changes of users"
    )]
    OlderSettings(String),
    /// The ranges were not prepared completely.
    #[error(transparent)]
    Presplit(PresplitWarning),
    /// The counter with this name cannot be built, for this reason.
    #[error(
        "warning: the counter {0} cannot be read, and its bounds do not hold, because {1}. Correct that, and run \
         `isotherm table check {0} --repair`"
    )]
    CounterNotBuilt(String, String),
    /// The cluster has a user with this name already.
    #[error("the user {0} exists, and keeps its rights")]
    UserExists(String),
    /// The cluster has refused the setting with this name.
    #[error("the setting {0} was not restored: {1}")]
    SettingRefused(String, ClientError),
}
