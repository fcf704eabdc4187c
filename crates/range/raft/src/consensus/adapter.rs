//! Implements openraft's traits over [`ReplicaStateMachine`] and [`SnapshotBuilder`].

use super::state_machine::{CommittedEntry, ReplicaStateMachine, SnapshotBuilder};
use crate::types::{LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use futures::Stream;
use openraft::OptionalSend;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use std::io;

/// A state machine or a snapshot builder, as openraft calls it.
pub struct Adapter<T>(pub(super) T);

impl<B: SnapshotBuilder> RaftSnapshotBuilder<TypeConfig> for Adapter<B> {
    type SnapshotData = B::SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot<B::SnapshotData>> {
        self.0.build().await
    }
}

impl<S: ReplicaStateMachine> RaftStateMachine<TypeConfig> for Adapter<S> {
    type SnapshotData = S::SnapshotData;
    type SnapshotBuilder = Adapter<S::SnapshotBuilder>;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.0.applied_state().await)
    }

    async fn apply<E>(&mut self, entries: E) -> io::Result<()>
    where
        E: Stream<Item = io::Result<CommittedEntry>> + Unpin + OptionalSend,
    {
        self.0.apply(entries).await
    }

    async fn get_snapshot_builder(&mut self) -> Adapter<S::SnapshotBuilder> {
        Adapter(self.0.snapshot_builder())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: S::SnapshotData,
    ) -> io::Result<()> {
        self.0.install_snapshot(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot<S::SnapshotData>>> {
        self.0.current_snapshot().await
    }
}
