//! What an erasure waits for on one node.

use isotherm_storage::StorageError;
use isotherm_types::{RangeId, Timestamp};

/// Why an erasure is not complete on a node. The texts are for operators, and follow the name of the node.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ErasureWait {
    /// A step has run, or is running.
    #[error("it is working")]
    Working,
    /// The safe point, which is too low.
    #[error("it keeps the history from timestamp {0} on")]
    History(Timestamp),
    /// A replica has not applied the recent entries.
    #[error("its replica of {0} has to catch up or be removed: see `isotherm range show {0}`")]
    Replica(RangeId),
    /// A range has old intents.
    #[error("{0} has an unfinished transaction: see `isotherm status`")]
    Transaction(RangeId),
    /// A range has expired rows, or an old file of deadlines.
    #[error("{0} is deleting expired rows")]
    Expiry(RangeId),
    /// A range has old results.
    #[error(
        "{0} remembers the results of writes for retries, which takes a minute if the range is available"
    )]
    Results(RangeId),
    /// A log has old entries.
    #[error("the log of {0} has old entries, which stay until all its replicas have them")]
    Log(RangeId),
    /// Snapshots are in transit.
    #[error("it is sending or receiving a replica")]
    Snapshot,
    /// Old files or versions are being read.
    #[error("a read that began earlier still uses its old files")]
    Read,
    /// The compactions do not fit.
    #[error("its disk is short of space: free some, or add a node")]
    Disk,
    /// A file with patches of stored columns cannot be compacted. The next start deletes all of these files.
    #[error("a file of its stored columns is damaged: restart this node, which deletes the file")]
    DamagedColumns,
    /// The node keeps the progress of too many.
    #[error("too many other erasures are running")]
    OtherErasures,
    /// The error of a step, which is repeated.
    #[error("a step has failed, and is repeated: {0}")]
    Failed(String),
}

impl From<StorageError> for ErasureWait {
    fn from(error: StorageError) -> Self {
        Self::Failed(error.to_string())
    }
}
