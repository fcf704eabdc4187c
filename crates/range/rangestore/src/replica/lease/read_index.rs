//! Read index: ensures leadership for reads. One round serves every read that arrived before it began.
//!
//! The first round of a leadership ensures that everything that earlier leaders committed is applied here. Whatever is
//! acknowledged later under this leadership was applied here before. From then on the votes of a quorum or a lease are
//! sufficient (`confirm.rs`), until one of these events ([`Replica::break_lease`]):
//! * a transfer of the leadership begins, because leases do not prevent that election;
//! * the outcome of a write is unknown: it may be committed without being applied here.

use super::Lease;
use crate::context::RangeError;
use crate::replica::{Instance, Replica};
use isotherm_raft::types::CommittedLeaderId;
use isotherm_task::guarded;
use isotherm_types::Fault;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;

/// Reads that wait for the next round.
#[derive(Default)]
pub struct ReadIndex {
    running: bool,
    waiting: Vec<oneshot::Sender<ReadIndexResult>>,
    /// The leadership that the last successful round ensured.
    ensured: Option<Ensured>,
}

/// A leadership under which everything that was committed before it is applied here. It is valid as long as nothing of
/// it has changed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Ensured {
    pub leadership: CommittedLeaderId,
    /// Generation of the consensus instance.
    pub generation: u64,
    /// Value of [`Lease::breaks`] before the round.
    pub lease_breaks: u64,
}

/// The leadership that was ensured. Everything that was committed when the round began is applied here.
pub type ReadIndexResult = Result<CommittedLeaderId, RangeError>;

impl Lease {
    /// Number of calls of [`Replica::break_lease`].
    pub fn breaks(&self) -> u64 {
        self.breaks.load(Ordering::Acquire)
    }

    /// Whether a round is running.
    pub fn is_round_running(&self) -> bool {
        self.read_index.lock().running
    }

    /// The leadership that was ensured last.
    pub(super) fn ensured(&self) -> Option<Ensured> {
        self.read_index.lock().ensured
    }

    /// Notes a leadership under which everything that was committed before it is applied here.
    pub fn set_ensured(&self, ensured: Ensured) {
        self.read_index.lock().ensured = Some(ensured);
    }
}

impl Replica {
    /// Ensures, in a round that begins after this call, that this replica leads, and waits until everything
    /// that was committed then is applied here.
    pub(crate) async fn ensure_leadership(self: &Arc<Self>) -> ReadIndexResult {
        if let Some(leadership) = self.leased_leadership() {
            return Ok(leadership);
        }
        let (response, confirmed) = oneshot::channel();
        let start = {
            let mut state = self.lease.read_index.lock();
            state.waiting.push(response);
            !std::mem::replace(&mut state.running, true)
        };
        if start {
            let replica = self.clone();
            let run = async move { replica.run_read_index().await };
            self.ctx.tasks.spawn(guarded("read index of a range", run));
        }
        confirmed.await.unwrap_or_else(|_| Err(RangeError::Unavailable("stopping".into())))
    }

    /// The leadership that this replica holds by a lease, if that is sufficient for reads.
    pub(crate) fn leased_leadership(&self) -> Option<CommittedLeaderId> {
        let ensured = self.within_lease().filter(|_| self.ctx.trusts_leases())?;
        self.touch();
        Some(ensured.leadership)
    }

    /// The ensured leadership, if by the clock of this node a quorum has responded to it within a lease.
    pub(crate) fn within_lease(&self) -> Option<Ensured> {
        let ensured = self.lease.ensured()?;
        let instance = self.instance()?;
        let is_leased = instance.generation == ensured.generation
            && self.hibernation.is_awake()
            && !self.hibernation.has_lapsed()
            && instance.has_lease(ensured.leadership, self.lease_period());
        // Checked after the lease: a transfer that begins later does not matter for this read.
        (is_leased && self.is_valid(&ensured)).then_some(ensured)
    }

    /// Whether this replica knows of no end of `ensured`.
    pub(super) fn still_leads(&self, ensured: &Ensured) -> bool {
        let leadership = self.instance().and_then(|instance| instance.leadership());
        leadership == Some(ensured.leadership) && self.is_valid(ensured)
    }

    /// Whether nothing has ended `ensured`. An instance that has failed keeps its lease, so the generation, which rises
    /// before the state is loaded again, is checked as well.
    fn is_valid(&self, ensured: &Ensured) -> bool {
        !self.is_transferring()
            && self.ctx.clock.pause_gate.is_open()
            && self.lease.breaks() == ensured.lease_breaks
            && self.generation.load(Ordering::Acquire) == ensured.generation
    }

    /// How long a response of a quorum counts.
    pub(super) fn lease_period(&self) -> Duration {
        match self.ctx.faults.is_on(Fault::LongLeases) {
            true => self.ctx.timing.lease(),
            false => self.ctx.timing.shortened().lease(),
        }
    }

    async fn run_read_index(self: Arc<Self>) {
        loop {
            let waiting = {
                let mut state = self.lease.read_index.lock();
                if state.waiting.is_empty() {
                    state.running = false;
                    return;
                }
                std::mem::take(&mut state.waiting)
            };
            let confirmed = self.run_round().await;
            for response in waiting {
                // The reader may have given up.
                let _ = response.send(confirmed.clone());
            }
        }
    }

    async fn run_round(self: &Arc<Self>) -> ReadIndexResult {
        let Some(instance) = self.instance() else {
            return Err(RangeError::NotLeader { leader: None });
        };
        // Read before the check, so that a transfer that begins during the round is noticed.
        let lease_breaks = self.lease.breaks();
        if self.is_transferring() {
            return Err(self.not_leader(&instance));
        }
        let Some(leadership) = instance.leadership() else {
            return Err(self.not_leader(&instance));
        };
        let slept = !self.hibernation.is_awake();
        self.touch();
        if self.ctx.faults.is_on(Fault::SkipReadConfirmation) {
            return Ok(leadership);
        }
        if slept && self.ctx.faults.is_on(Fault::LeaseWhileAsleep) {
            return Ok(leadership);
        }
        let wait = Duration::from_millis(self.ctx.timing.election_max_ms);
        let lease = if self.ctx.trusts_leases() { self.lease_period() } else { Duration::ZERO };
        // Whatever the reason of a failure: another replica may lead, and the client asks that one next.
        let Ok(read_index) = instance.read_index(lease, Some(wait)).await else {
            return Err(self.not_leader(&instance));
        };
        let mut applied = self.applied.subscribe();
        let applied = applied.wait_for(|index| *index >= read_index);
        match tokio::time::timeout(wait, applied).await {
            Ok(Ok(_)) => {}
            _ => return Err(RangeError::Unavailable("the range is slow to apply".into())),
        }
        if !self.ctx.clock.pause_gate.opened().await {
            return Err(RangeError::NotLeader { leader: None });
        }
        // Leadership may have been transferred meanwhile, or this replica may lead in a new term.
        if self.is_transferring() || instance.leadership() != Some(leadership) {
            return Err(self.not_leader(&instance));
        }
        self.hibernation.clear_lapsed();
        let generation = instance.generation;
        self.lease.set_ensured(Ensured { leadership, generation, lease_breaks });
        Ok(leadership)
    }

    /// The error of a replica that does not lead, with the leader that it knows.
    pub(crate) fn not_leader(self: &Arc<Self>, instance: &Instance) -> RangeError {
        // The client asks that leader next, so a sleeping one must wake. If it does not lead any more, this
        // replica wakes instead, so that the group elects another.
        self.request_leader_wake();
        let descriptor = self.descriptor();
        let leader = instance.leader().filter(|id| *id != self.id);
        let node = leader.and_then(|id| descriptor.replica(id)).map(|r| r.node);
        RangeError::NotLeader { leader: node }
    }
}
