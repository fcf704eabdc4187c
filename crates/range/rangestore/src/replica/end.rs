//! Ends a replica.

use super::tombstone::clear_away;
use super::{Instance, Replica};
use crate::context::StoreEvent;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// When dropped, has the log refuse everything that the replica writes: also if its end is abandoned.
struct Refusal<'a> {
    replica: &'a Replica,
    instance: Option<Arc<Instance>>,
}

impl Drop for Refusal<'_> {
    fn drop(&mut self) {
        self.replica.generation.fetch_add(1, Ordering::AcqRel);
        if let Some(instance) = &self.instance {
            instance.log.close();
        }
    }
}

impl Replica {
    /// Called instead of a start, or after one that failed: the end of the replica waits for no task.
    pub(crate) fn set_ended(&self) {
        self.ended.cancel();
    }

    /// Whether the replica is ending, because it is destroyed or the store stops.
    pub(crate) fn is_ending(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Runs `task` until the replica ends; `None` if that was first.
    pub(crate) async fn until_end<T>(&self, task: impl Future<Output = T>) -> Option<T> {
        self.stop.run_until_cancelled(task).await
    }

    /// Ends all tasks of the replica. After this, nothing of it is submitted to the log.
    pub(crate) async fn end(&self) {
        self.stop.cancel();
        self.wait_for_snapshots().await;
        self.ended.cancelled().await;
        let refusal = Refusal { replica: self, instance: self.instance.swap(None) };
        // Before the refusal, because consensus logs an ERROR if the log refuses what it writes.
        if let Some(instance) = &refusal.instance {
            instance.shutdown().await;
        }
        drop(refusal);
        self.ctx.wait_for_log().await;
    }

    /// Waits for a running apply or install, and has later ones refused. The engine has all changes then, or the rows
    /// cannot be read until the state is loaded again. Blocking.
    pub(crate) fn refuse_changes(&self) {
        let mut state = self.state.blocking_lock();
        state.generation = u64::MAX;
        if let Err(error) = self.rows.write_and_forget() {
            tracing::debug!(range_id = %self.range, %error, "applied changes are replayed from the log");
        }
    }

    /// Keeps the left neighbour from absorbing the rows of this replica, which has ended. Returns `false` if it has done so
    /// already. Blocking.
    pub(crate) fn refuse_merge(&self) -> bool {
        self.state.blocking_lock().applied.frozen = None;
        !self.is_retired()
    }

    /// Ends a withdrawn replica whose rows belong to another range after a merge, and deletes its log. A crash
    /// before that is repaired when the store opens: the range that absorbed this one lists its id.
    pub(super) async fn retire(self: Arc<Self>) {
        let (range, key, ctx) = (self.range, self.key(), self.ctx.clone());
        self.end().await;
        let cleared = isotherm_task::blocking(move || clear_away(&ctx, key)).await;
        match cleared {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                tracing::error!(range_id = %range, error = %error, "cannot delete the log of a merged range: a restart of this node tries again");
            }
            // The process is ending.
            Err(_) => return,
        }
        self.ctx.events.publish(StoreEvent::ReplicaRemoved { range });
    }
}
