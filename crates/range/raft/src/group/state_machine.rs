//! The state machine of a member's consensus instance, over [`Applied`].

use super::applied::{Applied, StateMachine};
use crate::consensus::{CommittedEntry, ReplicaStateMachine, SnapshotBuilder};
use crate::types::{LogId, Snapshot, SnapshotMeta, StoredMembership};
use bytes::Bytes;
use futures::{Stream, StreamExt};
use std::io;
use std::sync::Arc;
use tokio::sync::watch;

/// Maximum number of entries that are applied under one lock.
const BATCH_ENTRIES_MAX: usize = 128;

/// The state machine of one consensus instance.
pub struct GroupStateMachine<M> {
    pub(super) applied: Arc<Applied<M>>,
    pub(super) generation: u64,
    pub(super) flushed: watch::Receiver<u64>,
}

/// Writes snapshots of the state to the log engine.
pub struct GroupSnapshotBuilder<M> {
    applied: Arc<Applied<M>>,
    generation: u64,
}

impl<M: StateMachine> SnapshotBuilder for GroupSnapshotBuilder<M> {
    type SnapshotData = Bytes;

    async fn build(&mut self) -> io::Result<Snapshot<Bytes>> {
        let (meta, snapshot) = self.applied.save(self.generation).await?;
        Ok(Snapshot { meta, snapshot })
    }
}

impl<M: StateMachine> GroupStateMachine<M> {
    async fn apply_batch(&mut self, batch: Vec<CommittedEntry>) -> io::Result<()> {
        let (entries, responders): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let Some(last) = entries.last().map(|entry| entry.log_id.index) else { return Ok(()) };
        self.flushed
            .wait_for(|flushed| *flushed >= last)
            .await
            .map_err(|_| io::Error::other("the log of this member was closed"))?;
        let replies = self.applied.apply(self.generation, entries)?;
        for (responder, reply) in responders.into_iter().zip(replies) {
            if let Some(responder) = responder {
                responder.send(reply);
            }
        }
        Ok(())
    }
}

impl<M: StateMachine> ReplicaStateMachine for GroupStateMachine<M> {
    type SnapshotData = Bytes;
    type SnapshotBuilder = GroupSnapshotBuilder<M>;

    async fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        self.applied.last_applied()
    }

    async fn apply(
        &mut self,
        entries: impl Stream<Item = io::Result<CommittedEntry>> + Unpin + Send,
    ) -> io::Result<()> {
        let mut batches = entries.ready_chunks(BATCH_ENTRIES_MAX);
        while let Some(batch) = batches.next().await {
            self.apply_batch(batch.into_iter().collect::<io::Result<_>>()?).await?;
        }
        Ok(())
    }

    fn snapshot_builder(&self) -> GroupSnapshotBuilder<M> {
        GroupSnapshotBuilder { applied: self.applied.clone(), generation: self.generation }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, state: Bytes) -> io::Result<()> {
        self.applied.install(self.generation, meta.clone(), state).await
    }

    async fn current_snapshot(&self) -> io::Result<Option<Snapshot<Bytes>>> {
        Ok(self.applied.saved().map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }
}
