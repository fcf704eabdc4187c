//! Marks the replicas of a node whose log lost an unknown number of entries.

use crate::replica::LOG_LOSS;
use isotherm_storage::{Done, LogEngine, LogOp, ReplicaKey, StateKind, StorageError};

/// Marks every replica in `log` as one that lost acknowledged entries, so that each is removed and rebuilt.
/// Called before a store opens, if the log lost an unknown number of entries. Returns the number of replicas.
/// Blocking.
pub fn distrust_all(log: &dyn LogEngine) -> Result<usize, StorageError> {
    let keys = log.replicas()?;
    put_all(log, keys.iter().map(|key| (*key, StateKind::Lost, Some(vec![LOG_LOSS]))).collect())?;
    Ok(keys.len())
}

/// Writes records of replicas, or deletes those without bytes; synced when it returns. Blocking.
pub(super) fn put_all(
    log: &dyn LogEngine,
    records: Vec<(ReplicaKey, StateKind, Option<Vec<u8>>)>,
) -> Result<(), StorageError> {
    let (sender, done) = std::sync::mpsc::channel();
    for (replica, kind, bytes) in records {
        let sender = sender.clone();
        let done: Done = Box::new(move |result| {
            // The receiver is gone if an earlier write failed.
            let _ = sender.send(result);
        });
        log.submit(match bytes {
            Some(bytes) => LogOp::PutState { replica, kind, bytes, done },
            None => LogOp::DeleteState { replica, kind, done },
        });
    }
    drop(sender);
    log.prepare_to_wait();
    for result in done {
        result.map_err(|error| StorageError::Io(std::io::Error::other(error)))?;
    }
    Ok(())
}
