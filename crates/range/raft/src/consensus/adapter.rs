//! Implements openraft's traits over a boxed [`ReplicaStateMachine`] and its [`SnapshotBuilder`].

use super::state_machine::{CommittedEntry, ReplicaStateMachine, SnapshotBuilder};
use crate::log_store::{LogReader, LogStore};
use crate::types::{BoxedSnapshot, LogId, Snapshot, SnapshotMeta, StoredMembership, TypeConfig};
use futures::Stream;
use futures::future::BoxFuture;
use openraft::OptionalSend;
use openraft::storage::{RaftSnapshotBuilder, RaftStateMachine};
use std::io;
use std::pin::pin;

type Entries<'a> = &'a mut (dyn Stream<Item = io::Result<CommittedEntry>> + Unpin + Send);
type IoFuture<'a, T> = BoxFuture<'a, io::Result<T>>;

/// [`ReplicaStateMachine`] as a trait object.
trait DynStateMachine: Send + Sync {
    fn applied_state(&self) -> BoxFuture<'_, (Option<LogId>, StoredMembership)>;
    fn apply<'a>(&'a mut self, entries: Entries<'a>) -> IoFuture<'a, ()>;
    fn snapshot_builder(&self) -> Box<dyn DynBuilder>;
    fn install<'a>(&'a mut self, meta: &'a SnapshotMeta, data: BoxedSnapshot) -> IoFuture<'a, ()>;
    fn current_snapshot(&self) -> IoFuture<'_, Option<Snapshot<BoxedSnapshot>>>;
}

impl<S: ReplicaStateMachine> DynStateMachine for S {
    fn applied_state(&self) -> BoxFuture<'_, (Option<LogId>, StoredMembership)> {
        Box::pin(ReplicaStateMachine::applied_state(self))
    }

    fn apply<'a>(&'a mut self, entries: Entries<'a>) -> IoFuture<'a, ()> {
        Box::pin(ReplicaStateMachine::apply(self, entries))
    }

    fn snapshot_builder(&self) -> Box<dyn DynBuilder> {
        Box::new(ReplicaStateMachine::snapshot_builder(self))
    }

    fn install<'a>(&'a mut self, meta: &'a SnapshotMeta, data: BoxedSnapshot) -> IoFuture<'a, ()> {
        Box::pin(async move { self.install_snapshot(meta, data.downcast()?).await })
    }

    fn current_snapshot(&self) -> IoFuture<'_, Option<Snapshot<BoxedSnapshot>>> {
        Box::pin(async move {
            Ok(ReplicaStateMachine::current_snapshot(self).await?.map(BoxedSnapshot::wrap))
        })
    }
}

/// [`SnapshotBuilder`] as a trait object.
trait DynBuilder: Send + Sync {
    fn build(&mut self) -> IoFuture<'_, Snapshot<BoxedSnapshot>>;
}

impl<B: SnapshotBuilder> DynBuilder for B {
    fn build(&mut self) -> IoFuture<'_, Snapshot<BoxedSnapshot>> {
        Box::pin(async move { SnapshotBuilder::build(self).await.map(BoxedSnapshot::wrap) })
    }
}

/// A snapshot builder, as openraft calls it.
pub struct BuilderAdapter(Box<dyn DynBuilder>);

impl RaftSnapshotBuilder<TypeConfig> for BuilderAdapter {
    type SnapshotData = BoxedSnapshot;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot<BoxedSnapshot>> {
        self.0.build().await
    }
}

/// A state machine, as openraft calls it.
pub struct Adapter {
    state_machine: Box<dyn DynStateMachine>,
    log: LogReader,
}

impl Adapter {
    pub(super) fn new(state_machine: impl ReplicaStateMachine, log: &LogStore) -> Self {
        Self { state_machine: Box::new(state_machine), log: log.reader() }
    }
}

impl RaftStateMachine<TypeConfig> for Adapter {
    type SnapshotData = BoxedSnapshot;
    type SnapshotBuilder = BuilderAdapter;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok(self.state_machine.applied_state().await)
    }

    async fn apply<E>(&mut self, entries: E) -> io::Result<()>
    where
        E: Stream<Item = io::Result<CommittedEntry>> + Unpin + OptionalSend,
    {
        let mut entries = pin!(self.log.with_commands(entries));
        self.state_machine.apply(&mut entries).await
    }

    async fn get_snapshot_builder(&mut self) -> BuilderAdapter {
        BuilderAdapter(self.state_machine.snapshot_builder())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: BoxedSnapshot,
    ) -> io::Result<()> {
        self.state_machine.install(meta, data).await
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot<BoxedSnapshot>>> {
        self.state_machine.current_snapshot().await
    }
}
