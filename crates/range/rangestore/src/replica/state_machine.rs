//! The state machine of a consensus instance, over the applied state of a replica.
//!
//! Rules (ARCHITECTURE.md, "Apply"):
//! * an entry is applied only after it is durable in the LOCAL log, so that the data is never ahead of the
//!   log that explains it after a crash;
//! * an entry is applied only when the disk has space for it (`disk_space.rs`);
//! * replies are sent in order, after the entries are applied. Their rows may still be in the row buffer;
//! * what may take long runs on a blocking thread. Small batches do not, because the change of thread would cost more than their apply.

use super::Replica;
use super::apply::{apply_plain, apply_structural};
use super::snapshot::{self, RangeSnapshotBuilder, SnapshotData};
use crate::context::Purpose;
use futures::{Stream, StreamExt};
use isotherm_raft::consensus::{CommittedEntry, ReplicaStateMachine};
use isotherm_raft::log_store::LogStore;
use isotherm_raft::types::{
    ApplyResponder, Entry, EntryPayload, LogId, Reply, Snapshot, SnapshotMeta, StoredMembership,
};
use isotherm_rangestate::command::Envelope;
use isotherm_rangestate::state::{self, Work};
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::Fault;
use std::io;
use std::sync::Arc;
use tokio::sync::{SemaphorePermit, watch};
use tokio_util::sync::CancellationToken;

/// Size at which a batch is large: its apply would keep other tasks from their worker.
const LARGE_BYTES: usize = 64 << 10;
/// Number of operations at which a batch is large.
const LARGE_OPS: usize = 512;
/// Size of the rows that its operations may parse or rewrite at which a batch is large.
const LARGE_WORK_BYTES: usize = 8 << 20;
/// Size at which decoding an entry, which is much faster, would keep other tasks from their worker.
const LARGE_DECODE_BYTES: usize = 512 << 10;
/// Most operations of a narrow batch, which loads at most 8 MiB of old values.
const NARROW_OPS_MAX: usize = 8;
/// Most operations of a narrow batch if the values of the range are small.
const NARROW_SMALL_OPS_MAX: usize = 64;

/// The state machine of one consensus instance of a replica.
pub struct RangeStateMachine {
    replica: Arc<Replica>,
    generation: u64,
    /// Index up to which this instance's log is durable here.
    flushed: watch::Receiver<u64>,
    /// Cancelled if the rest of that log never will be.
    withdrawn: CancellationToken,
    /// Entries up to this index are applied while the instance starts.
    replayed_index: u64,
}

struct Step {
    log_id: LogId,
    work: Work,
    bytes: usize,
    responder: Option<ApplyResponder>,
}

impl RangeStateMachine {
    /// Creates the state machine for the instance of `generation`.
    pub fn new(replica: Arc<Replica>, generation: u64, log: &LogStore) -> Self {
        Self {
            replica,
            generation,
            flushed: log.view().flushed(),
            withdrawn: log.view().withdrawn(),
            replayed_index: log.replayed_index(),
        }
    }

    /// Waits until the local log is durable up to `index`.
    async fn wait_until_durable(&mut self, index: u64) -> io::Result<()> {
        let durable = self.flushed.wait_for(|flushed| *flushed >= index);
        match self.withdrawn.run_until_cancelled(durable).await {
            Some(Ok(_)) => Ok(()),
            Some(Err(_)) | None => Err(io::Error::other("the log of this replica was closed")),
        }
    }

    /// Applies `steps` together, or on a tight disk one by one: the cost of each depends on those before it.
    async fn apply_within_space(&mut self, steps: Vec<Step>, bytes: usize) -> io::Result<()> {
        let replica = self.replica.clone();
        if let Some(first) = steps.first() {
            let is_replay = first.log_id.index <= self.replayed_index;
            replica.hold_if_unable_to_apply(self.generation, is_replay).await?;
        }
        let reserved =
            replica.reserve_bound(steps.iter().flat_map(|step| step.work.writes()), Purpose::Write);
        if reserved.is_some() {
            return self.apply_steps(steps, bytes).await;
        }
        for step in steps {
            let (is_replay, bytes) = (step.log_id.index <= self.replayed_index, step.bytes);
            let _reserved = replica.wait_for_space(&step.work, self.generation, is_replay).await?;
            self.apply_steps(vec![step], bytes).await?;
        }
        Ok(())
    }

    async fn apply_steps(&mut self, steps: Vec<Step>, bytes: usize) -> io::Result<()> {
        let Some(last) = steps.last() else { return Ok(()) };
        let (index, structural) = (last.log_id.index, last.work.ends_batch());
        if !self.replica.ctx.faults.is_on(Fault::Suite) {
            self.wait_until_durable(index).await?;
        }
        self.replica.ctx.faults.before_apply(self.generation).await;
        let (mut work, mut responders) =
            (Vec::with_capacity(steps.len()), Vec::with_capacity(steps.len()));
        for step in steps {
            let (log_id, is_awaited) = (step.log_id, step.responder.is_some());
            work.push(state::Step { log_id, work: step.work, is_awaited });
            responders.push(step.responder);
        }
        let replica = self.replica.clone();
        let generation = self.generation;
        let ops: usize = work
            .iter()
            .flat_map(|step| step.work.writes())
            .map(|w| w.as_step().map_or(w.ops.len(), |step| step.keys().len()))
            .sum();
        let work_bytes: usize = work
            .iter()
            .flat_map(|step| step.work.writes())
            .flat_map(|w| &w.ops)
            .map(|op| op.write.work_bytes_max())
            .sum();
        // A step with one key can execute the whole queue of that key.
        let may_run_queues = self.replica.locks().has_large_queues()
            && work.iter().flat_map(|step| step.work.writes()).any(|w| w.as_step().is_some());
        let ops = if may_run_queues { ops.max(LARGE_OPS) } else { ops };
        let ctx = &self.replica.ctx;
        // The pacer learns of writes during apply, because followers see no requests. Sweeps do not count, as they are paced.
        if work
            .iter()
            .flat_map(|step| step.work.writes())
            .any(|w| !matches!(w.as_step(), Some(TxnStep::Sweep { .. })))
        {
            ctx.pacer.note_foreground();
        }
        // A few deletes can replace megabytes. These are written in parts, and the later parts wait for flushes.
        let may_replace_much =
            work.iter().flat_map(|step| step.work.writes()).any(|w| w.ops.len() > NARROW_OPS_MAX)
                && !self.replica.value_sizes.are_small();
        let is_slow = bytes >= LARGE_BYTES
            || may_replace_much
            || work_bytes >= LARGE_WORK_BYTES
            || ops >= LARGE_OPS
            || ctx.write_stall.is_near();
        let replies = if structural {
            let run = move || apply_structural(&replica, generation, work);
            isotherm_task::blocking(run).await.map_err(io::Error::other)??
        } else if is_slow || replica.state.is_locked() {
            let _memory = if is_slow { wide_permit(&self.replica, ops).await } else { None };
            // A stall affects all ranges at once, which must not take every blocking thread.
            let _thread = if is_slow { ctx.apply_threads.acquire().await.ok() } else { None };
            let run =
                move || apply_plain(&replica, replica.state.blocking_lock(), generation, work);
            isotherm_task::blocking(run).await.map_err(io::Error::other)??
        } else {
            replica.wait_for_rows().await;
            let state = replica.state.lock().await;
            apply_plain(&replica, state, generation, work)?
        };
        for (responder, reply) in responders.into_iter().zip(replies) {
            if let Some(responder) = responder {
                responder.send(Reply::new(reply));
            }
        }
        Ok(())
    }
}

/// Waits until a batch of `ops` operations may load its old values. A narrow one needs no permit, so that it does not
/// wait for wide ones that are stalled.
async fn wide_permit(replica: &Arc<Replica>, ops: usize) -> Option<SemaphorePermit<'_>> {
    let narrow =
        if replica.value_sizes.are_small() { NARROW_SMALL_OPS_MAX } else { NARROW_OPS_MAX };
    if ops <= narrow {
        return None;
    }
    // This wait concerns one range, and must not take one of the few permits.
    drop(replica.state.lock().await);
    replica.ctx.wide_applies.acquire().await.ok()
}

pub(super) fn decode(entry: &Entry) -> io::Result<Work> {
    Ok(match &entry.payload {
        EntryPayload::Blank => Work::Blank,
        EntryPayload::Membership(m) => Work::Membership(m.clone()),
        EntryPayload::Normal(command) => {
            Work::Envelope(Envelope::decode_sharing(&command.0).map_err(io::Error::other)?)
        }
    })
}

impl ReplicaStateMachine for RangeStateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = RangeSnapshotBuilder;

    async fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        let state = self.replica.state.lock().await;
        (state.applied.log_id, state.applied.membership.clone())
    }

    async fn apply(
        &mut self,
        mut entries: impl Stream<Item = io::Result<CommittedEntry>> + Unpin + Send,
    ) -> io::Result<()> {
        let bytes_max = self.replica.ctx.tuning.apply_bytes_max;
        let (mut steps, mut bytes) = (Vec::new(), 0);
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let size = match &entry.payload {
                EntryPayload::Normal(command) => command.0.len(),
                EntryPayload::Blank | EntryPayload::Membership(_) => 0,
            };
            bytes += size;
            let log_id = entry.log_id;
            let work = if size >= LARGE_DECODE_BYTES {
                isotherm_task::blocking(move || decode(&entry))
                    .await
                    .map_err(io::Error::other)??
            } else {
                decode(&entry)?
            };
            let ends_batch = work.ends_batch();
            steps.push(Step { log_id, work, bytes: size, responder });
            if ends_batch || bytes > bytes_max {
                self.apply_within_space(std::mem::take(&mut steps), bytes).await?;
                bytes = 0;
            }
        }
        self.apply_within_space(steps, bytes).await
    }

    fn snapshot_builder(&self) -> RangeSnapshotBuilder {
        RangeSnapshotBuilder::new(self.replica.clone())
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        data: SnapshotData,
    ) -> io::Result<()> {
        let (replica, generation, meta) = (self.replica.clone(), self.generation, meta.clone());
        let run = move || snapshot::install(&replica, generation, &meta, data);
        isotherm_task::blocking(run).await.map_err(io::Error::other)?
    }

    async fn current_snapshot(&self) -> io::Result<Option<Snapshot<SnapshotData>>> {
        let replica = self.replica.clone();
        // It writes the rows that wait in memory.
        if replica.ctx.write_stall.is_near() || replica.state.is_locked() {
            let take = move || snapshot::current(&replica, replica.state.blocking_lock());
            return isotherm_task::blocking(take).await.map_err(io::Error::other);
        }
        replica.wait_for_rows().await;
        let state = replica.state.lock().await;
        Ok(snapshot::current(&replica, state))
    }
}
