//! Builds the consensus instance of a member.

use super::applied::StateMachine;
use super::error::GroupOpenError;
use super::member::Group;
use super::snapshot::WholeSnapshots;
use super::state_machine::GroupStateMachine;
use crate::consensus::{Instance, InstanceConfig, SnapshotPolicy};
use crate::log_store::LogStore;
use crate::network::Factory;
use isotherm_storage::StateKind;
use isotherm_types::ReplicaId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Timeout for sending and installing a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(60);

impl<M: StateMachine> Group<M> {
    /// Builds an instance over the current applied state and makes it the running one.
    pub(super) async fn build_instance(self: &Arc<Self>) -> Result<(), GroupOpenError> {
        let generation = self.generation.fetch_add(1, Ordering::AcqRel) + 1;
        self.applied.set_owner(generation);
        let group = self.clone();
        let (log, voted) = isotherm_task::blocking(move || group.open_log(generation))
            .await
            .map_err(std::io::Error::other)??;
        let view = log.view();
        let state_machine = GroupStateMachine {
            applied: self.applied.clone(),
            generation,
            flushed: view.flushed(),
        };
        let replica = ReplicaId(self.member.get());
        let on_log_regression = Box::new(|member: ReplicaId| {
            tracing::error!(
                member = member.get(),
                "a member lost log entries that it had acknowledged: its disk dropped synced data or \
                 was replaced by an older copy; check the disk"
            );
        });
        let network = Factory::new(
            self.sender.clone(),
            self.key.range,
            replica,
            WholeSnapshots,
            on_log_regression,
        );
        let snapshots = SnapshotPolicy::Every(self.snapshot_every);
        let mut config =
            InstanceConfig::new("isotherm-meta", self.timing, snapshots, SNAPSHOT_TIMEOUT)?;
        // If the member has voted before, `start_elections` enables elections later.
        config.set_elections(!voted && self.votes());
        config.set_detector(self.detector.clone());
        let started = Instance::start(replica, generation, config, network, log, state_machine);
        let mut instance = started.await.map_err(GroupOpenError::Raft)?;
        self.start_elections(&mut instance, voted).await;
        self.instance.store(Some(Arc::new(instance)));
        // The role may have changed meanwhile.
        let role = *self.role.borrow();
        self.take(role);
        Ok(())
    }

    fn open_log(&self, generation: u64) -> Result<(LogStore, bool), GroupOpenError> {
        let voted = self.engine.state(self.key, StateKind::Vote)?.is_some();
        let (applied, _) = self.applied.last_applied();
        let (engine, shared) = (self.engine.clone(), self.generation.clone());
        let log = LogStore::open(engine, self.key, shared, generation, applied)?;
        Ok((log, voted))
    }

    /// Enables elections: immediately, or when a leader lease that an earlier instance may have granted has
    /// expired.
    async fn start_elections(self: &Arc<Self>, instance: &mut Instance, voted: bool) {
        let is_alone = instance.status().membership().voter_ids().eq([self.member.get()]);
        if is_alone && self.votes() {
            // Leases are granted to other voters only, and there are none.
            instance.set_elections(true);
            if let Err(error) = instance.campaign_at_once().await {
                tracing::warn!(error, "the only voter cannot elect itself");
            }
            return;
        }
        if !voted {
            return;
        }
        let group = self.clone();
        let end = instance.withhold_votes(self.timing.vote_withholding(), move || group.votes());
        let stop = self.stop.clone();
        self.tasks.spawn(isotherm_task::guarded("vote withholding of meta", async move {
            stop.run_until_cancelled(end).await;
        }));
    }
}
