//! What a consensus instance needs of the state machine of its replica.

use crate::types::{ApplyResponder, Entry, LogId, Snapshot, SnapshotMeta, StoredMembership};
use futures::Stream;
use std::io;

/// A committed entry. If its proposer waits on this node, a responder for the reply.
pub type CommittedEntry = (Entry, Option<ApplyResponder>);

/// The state machine of one consensus instance. An error of any method ends the instance.
///
/// To ensure correctness:
/// * an entry is applied only after it is durable in the local log, so that after a crash the state is never
///   ahead of the log;
/// * the id of the last applied entry and the last applied membership are a part of the state, and change
///   together with it;
/// * every responder gets its reply after the entry is applied: the proposer waits for it.
pub trait ReplicaStateMachine: Send + Sync + 'static {
    /// Content of a snapshot, as it is passed between the state machine and the network.
    type SnapshotData: Send + 'static;
    /// Builds snapshots beside the application of entries.
    type SnapshotBuilder: SnapshotBuilder<SnapshotData = Self::SnapshotData>;

    /// Id of the last applied entry, and the last applied membership.
    fn applied_state(&self) -> impl Future<Output = (Option<LogId>, StoredMembership)> + Send;

    /// Applies `entries` in their order. They end when no further entry is committed yet.
    fn apply(
        &mut self,
        entries: impl Stream<Item = io::Result<CommittedEntry>> + Unpin + Send,
    ) -> impl Future<Output = io::Result<()>> + Send;

    /// A builder for one snapshot.
    fn snapshot_builder(&self) -> Self::SnapshotBuilder;

    /// Replaces the state by a snapshot, which is durable when this returns.
    fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: Self::SnapshotData,
    ) -> impl Future<Output = io::Result<()>> + Send;

    /// The newest snapshot, for a replica that needs purged entries.
    fn current_snapshot(
        &self,
    ) -> impl Future<Output = io::Result<Option<Snapshot<Self::SnapshotData>>>> + Send;
}

/// Builds one snapshot.
pub trait SnapshotBuilder: Send + Sync + 'static {
    /// Content of the snapshot.
    type SnapshotData: Send + 'static;

    /// Builds the snapshot. From then on, entries up to its id may be purged from the log.
    fn build(&mut self) -> impl Future<Output = io::Result<Snapshot<Self::SnapshotData>>> + Send;
}
