//! Marks the replicas of a node whose log lost an unknown number of entries.

use crate::replica::LOG_LOSS;
use isotherm_storage::{LogEngine, LogOp, StateKind, StorageError};

/// Marks every replica in `log` as one that lost acknowledged entries, so that each is removed and rebuilt.
/// Called before a store opens, if the log lost an unknown number of entries. Returns the number of replicas.
/// Blocking.
pub fn distrust_all(log: &dyn LogEngine) -> Result<usize, StorageError> {
    let keys = log.replicas()?;
    let (sender, done) = std::sync::mpsc::channel();
    for replica in &keys {
        let sender = sender.clone();
        log.submit(LogOp::PutState {
            replica: *replica,
            kind: StateKind::Lost,
            bytes: vec![LOG_LOSS],
            done: Box::new(move |result| {
                // The receiver is gone if an earlier write failed.
                let _ = sender.send(result);
            }),
        });
    }
    drop(sender);
    log.prepare_to_wait();
    for result in done {
        result.map_err(|error| StorageError::Io(std::io::Error::other(error)))?;
    }
    Ok(keys.len())
}
