//! Starts a replica: its consensus instance, proposer and supervision.

use super::catch_up::SNAPSHOT_TIMEOUT;
use super::damage::{DAMAGED, note_lossy};
use super::{Instance, ProposalQueue, Proposer, RangeStateMachine, Replica, SnapshotSource};
use crate::context::StoreError;
use isotherm_raft::consensus::{InstanceConfig, SnapshotPolicy};
use isotherm_raft::log_store::{self, LogStore, lacks};
use isotherm_raft::network::Factory;
use isotherm_raft::types::LogId;
use isotherm_rangestate::command::has_writes;
use isotherm_storage::{StateKind, StorageError};
use isotherm_task::guarded;
use isotherm_types::Fault;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Replica {
    /// Starts the replica. `queue` was created with it. Without `ticks` its clock is stopped at first.
    pub(crate) async fn start(
        self: &Arc<Self>,
        queue: ProposalQueue,
        ticks: bool,
    ) -> Result<(), StoreError> {
        let mut built = self.build_instance(ticks).await;
        if built.is_err() && self.cannot_apply() {
            // The replay has met damage. The range may still need the log and the vote of this replica.
            built = Box::pin(self.rebuild(None)).await;
        }
        built.inspect_err(|_| self.set_ended())?;
        let proposer = Proposer::new(self.clone(), queue);
        self.ctx.tasks.spawn(guarded("proposals of a range", proposer.run()));
        let supervised = self.clone();
        self.ctx.tasks.spawn(guarded("supervision of a replica", async move {
            let _ended = supervised.ended.clone().drop_guard();
            supervised.supervise().await;
        }));
        Ok(())
    }

    /// Builds a consensus instance with the current state of the replica and makes it the current one.
    pub(super) async fn build_instance(self: &Arc<Self>, ticks: bool) -> Result<(), StoreError> {
        let built = self.try_build_instance(ticks, true).await;
        if !self.is_replay_postponed.swap(false, Ordering::AcqRel) {
            return built;
        }
        if !self.is_damaged() {
            tracing::info!(range_id = %self.range, "the rest of the log is applied when the disk has space for it");
        }
        Box::pin(self.try_build_instance(ticks, false)).await
    }

    async fn try_build_instance(
        self: &Arc<Self>,
        ticks: bool,
        replays: bool,
    ) -> Result<(), StoreError> {
        let ctx = &self.ctx;
        let generation = self.generation.fetch_add(1, Ordering::AcqRel) + 1;
        let applied = {
            let mut state = self.state.lock().await;
            if self.is_retired() {
                return Ok(());
            }
            state.generation = generation;
            state.applied.log_id
        };
        self.check_log(applied).await?;
        let voted = ctx.log.state(self.key(), StateKind::Vote)?.is_some();
        let must_wait = voted && !ctx.faults.is_on(Fault::NoVoteWithholding);
        // The store triggers snapshots after a flush: see `durable.rs`.
        let snapshots = SnapshotPolicy::OnRequest;
        let mut config =
            InstanceConfig::new("isotherm", ctx.timing, snapshots, SNAPSHOT_TIMEOUT)
                .map_err(|e| StoreError::Raft { range: self.range, reason: e.to_string() })?;
        config.set_elections(!must_wait && self.may_lead());
        config.set_clock(ticks);
        config.set_detector(ctx.detector.clone());
        config.set_group(self.range.get(), ctx.clock.opened());
        let (engine, current) = (ctx.log.clone(), self.generation.clone());
        let log = LogStore::open(engine, self.key(), current, generation, applied)
            .map_err(|e| self.unreadable(&e))?;
        let (wakes, range) = (ctx.wakes.clone(), self.range);
        let log = log.on_vote(move || wakes.note(range));
        if !replays {
            log.skip_replay();
        }
        if ctx.faults.is_on(Fault::NoVoteWithholding) {
            log.forget_lease();
        }
        let view = log.view();
        let machine = RangeStateMachine::new(self.clone(), generation, &log);
        let started =
            Instance::start(self.id, generation, config, self.network(), log, machine).await;
        let mut instance = started.map_err(|reason| {
            let is_damaged = self.is_damaged() || view.is_damaged() || self.ctx.is_damaged();
            self.start_error(is_damaged, reason)
        })?;
        if must_wait {
            self.withhold_votes(&mut instance);
        }
        self.instance.store(Some(Arc::new(instance)));
        self.begin(ticks);
        Ok(())
    }

    /// Disables voting, or marks the replica as damaged, if a record or the log itself says so.
    async fn check_log(&self, applied: Option<LogId>) -> Result<(), StoreError> {
        let ctx = &self.ctx;
        match ctx.log.state(self.key(), StateKind::Lost)?.as_deref() {
            None => {}
            Some([DAMAGED]) => {
                self.set_damaged();
            }
            Some(_) => self.set_voting_disabled(),
        }
        let is_lossy = lacks(&*ctx.log, self.key(), applied).map_err(|e| self.unreadable(&e))?;
        if is_lossy && !self.is_voting_disabled() && !ctx.faults.is_on(Fault::Suite) {
            let applied = applied.map_or(0, |id| id.index);
            tracing::error!(
                range_id = %self.range,
                replica_id = %self.id,
                applied,
                "the log of this replica ends before its applied state: check the disk; the replica is \
                 removed and rebuilt"
            );
            note_lossy(ctx, self.key()).await.map_err(StorageError::from)?;
            self.set_voting_disabled();
        }
        Ok(())
    }

    /// The connections to the other replicas of the range.
    fn network(self: &Arc<Self>) -> Factory {
        let source = SnapshotSource::new(self);
        let weak = Arc::downgrade(self);
        let on_log_regression = Box::new(move |follower| {
            if let Some(replica) = weak.upgrade() {
                replica.note_log_loss(follower);
            }
        });
        let sender = self.ctx.sender.clone();
        // Splits, merges and checksums wait until followers have applied them. Writes do not.
        Factory::new(sender, self.range, self.id, source, on_log_regression)
            .with_urgent_commands(|command| !has_writes(&command.0), self.ctx.peer_times.clone())
    }

    /// Excludes the replica from elections until every lease must have expired that an earlier instance
    /// granted.
    fn withhold_votes(self: &Arc<Self>, instance: &mut Instance) {
        let replica = self.clone();
        let period = self.ctx.timing.vote_withholding();
        let end = instance.withhold_votes(period, move || replica.may_lead());
        let replica = self.clone();
        self.ctx.tasks.spawn(async move {
            replica.until_end(end).await;
        });
    }

    /// The error for a log that cannot be opened.
    fn unreadable(&self, error: &io::Error) -> StoreError {
        self.start_error(log_store::is_damage(error), error.to_string())
    }

    fn start_error(&self, is_damage: bool, reason: String) -> StoreError {
        match is_damage {
            true => StoreError::Damaged { range: self.range, reason },
            false => StoreError::Raft { range: self.range, reason },
        }
    }
}
