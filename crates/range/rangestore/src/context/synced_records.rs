//! Small synced records of replicas, in the node's log engine.

use super::StoreContext;
use isotherm_storage::{Done, LogOp, ReplicaKey, StateKind};
use std::io;

impl StoreContext {
    /// Submits `op` to the log engine and waits until it is synced.
    pub async fn sync_log(&self, op: impl FnOnce(Done) -> LogOp) -> io::Result<()> {
        let (sender, done) = tokio::sync::oneshot::channel();
        self.log.submit(op(Box::new(move |result| {
            // The waiting task may have been cancelled.
            let _ = sender.send(result);
        })));
        let done = done.await.map_err(|_| io::Error::other("the log engine has stopped"))?;
        done.map_err(io::Error::other)
    }

    /// [`StoreContext::sync_log`] for blocking callers.
    pub fn sync_log_blocking(&self, op: impl FnOnce(Done) -> LogOp) -> io::Result<()> {
        let (sender, done) = std::sync::mpsc::channel();
        self.log.submit(op(Box::new(move |result| {
            let _ = sender.send(result);
        })));
        self.log.prepare_to_wait();
        done.recv().map_err(io::Error::other)?.map_err(io::Error::other)
    }

    /// Writes a record of a replica; synced when it returns.
    pub async fn put_record(
        &self,
        replica: ReplicaKey,
        kind: StateKind,
        bytes: Vec<u8>,
    ) -> io::Result<()> {
        self.sync_log(|done| LogOp::PutState { replica, kind, bytes, done }).await
    }

    /// Deletes a record of a replica; synced when it returns.
    pub async fn delete_record(&self, replica: ReplicaKey, kind: StateKind) -> io::Result<()> {
        self.sync_log(|done| LogOp::DeleteState { replica, kind, done }).await
    }

    /// Waits until the log engine has processed everything that was submitted before, or has stopped.
    pub async fn wait_for_log(&self) {
        let _ = self.sync_log(|done| LogOp::Barrier { done }).await;
    }
}
