//! One member of a group.

use super::applied::{Applied, StateMachine};
use super::error::{GroupError, GroupOpenError};
use crate::consensus::Instance;
use crate::disk_probe::DiskProbe;
use crate::failure_detector::FailureDetector;
use crate::sender::PeerSender;
use arc_swap::ArcSwapOption;
use isotherm_storage::{LogEngine, ReplicaKey};
use isotherm_task::{PauseGate, TaskTracker};
use isotherm_types::{NodeId, RaftTiming, RangeId, ReplicaId};
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Settings of one member.
#[derive(Debug, Clone, Copy)]
pub struct GroupOptions {
    /// Node id of this member. It is also its replica id.
    pub member: NodeId,
    /// Heartbeat and election times. They must be the same on all members.
    pub timing: RaftTiming,
    /// Number of entries between two snapshots.
    pub snapshot_every: u64,
    /// Initial role. [`Group::take`] changes it.
    pub role: MemberRole,
}

/// Role of a member in its group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberRole {
    /// Refuses all messages of the other members.
    None,
    /// Accepts entries and snapshots, but neither grants nor requests votes.
    Learns,
    /// Accepts entries and takes part in elections.
    Votes,
}

/// The leader of a group, as one member knows it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Leadership {
    /// The current term.
    pub term: u64,
    /// The leader of that term, if known.
    pub leader: Option<NodeId>,
    /// Whether this member is the leader.
    pub is_leader: bool,
}

/// One member of a group with the state machine `M`.
pub struct Group<M: StateMachine> {
    pub(super) member: NodeId,
    pub(super) key: ReplicaKey,
    pub(super) timing: RaftTiming,
    pub(super) snapshot_every: u64,
    pub(super) role: watch::Sender<MemberRole>,
    pub(super) engine: Arc<dyn LogEngine>,
    pub(super) sender: Arc<dyn PeerSender>,
    pub(super) applied: Arc<Applied<M>>,
    /// Incremented before a new instance is built. Work of older instances is refused.
    pub(super) generation: Arc<AtomicU64>,
    pub(super) instance: ArcSwapOption<Instance>,
    pub(super) leadership: watch::Sender<Leadership>,
    /// Term in which this member transferred leadership away because its disk did not respond. 0: none.
    pub(super) yielded_term: AtomicU64,
    /// The last term in which this member began a transfer.
    pub(super) handed_over_term: AtomicU64,
    pause_gate: PauseGate,
    pub(super) probe: DiskProbe,
    pub(super) detector: Arc<FailureDetector>,
    has_disk_space: AtomicBool,
    pub(super) tasks: TaskTracker,
    pub(super) stop: CancellationToken,
}

impl<M: StateMachine> Group<M> {
    /// Starts a member from its data in `log`: the last snapshot, the entries after it and the vote.
    /// `state_machine` must be in its initial state.
    pub async fn open(
        options: GroupOptions,
        log: Arc<dyn LogEngine>,
        state_machine: Arc<RwLock<M>>,
        sender: Arc<dyn PeerSender>,
    ) -> Result<Arc<Self>, GroupOpenError> {
        let GroupOptions { member, timing, snapshot_every, role } = options;
        let key = ReplicaKey { range: RangeId::META, replica: ReplicaId(member.get()) };
        let applied = Arc::new(Applied::new(state_machine, log.clone(), key));
        let group = Arc::new(Self {
            member,
            key,
            timing,
            snapshot_every,
            role: watch::Sender::new(role),
            engine: log.clone(),
            sender,
            applied,
            generation: Arc::default(),
            instance: ArcSwapOption::empty(),
            leadership: watch::Sender::default(),
            yielded_term: AtomicU64::new(0),
            handed_over_term: AtomicU64::new(0),
            pause_gate: PauseGate::default(),
            has_disk_space: AtomicBool::new(true),
            probe: DiskProbe::new(log.clone()),
            detector: Arc::new(FailureDetector::new(member, timing)),
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
        });
        group.load().await?;
        group.build_instance().await?;
        let supervised = group.clone();
        let stop = group.stop.clone();
        group.tasks.spawn(isotherm_task::until("meta consensus", stop, supervised.supervise()));
        Ok(group)
    }

    /// Restores the applied state from disk.
    pub(super) async fn load(&self) -> Result<(), GroupOpenError> {
        let applied = self.applied.clone();
        let load = isotherm_task::blocking(move || applied.load());
        Ok(load.await.map_err(std::io::Error::other)??)
    }

    /// The running instance.
    pub(super) fn running(&self) -> Result<Arc<Instance>, GroupError> {
        self.instance.load_full().ok_or(GroupError::Stopped)
    }

    /// The current leader, as a watch.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.leadership.subscribe()
    }

    /// What this member knows about the speed of the others. The owner of the group feeds it.
    pub fn detector(&self) -> &FailureDetector {
        &self.detector
    }

    /// Changes the role of the member.
    pub fn take(&self, role: MemberRole) {
        self.role.send_replace(role);
        if role == MemberRole::Votes
            && let Some(instance) = self.instance.load_full()
            && !instance.withholds_votes()
        {
            instance.set_elections(true);
        }
    }

    /// Whether this member leads a quorum, or has heard of a leader `within` the last moments.
    pub async fn is_led(&self, within: Duration) -> bool {
        let Some(instance) = self.instance.load_full() else { return false };
        if self.is_acknowledged() {
            return true;
        }
        instance.leader_silence().await.is_some_and(|silence| silence < within)
    }

    /// Whether its role is [`MemberRole::Votes`].
    pub fn votes(&self) -> bool {
        *self.role.borrow() == MemberRole::Votes
    }

    /// Whether this member leads and a quorum has acknowledged a message that it sent within the last two
    /// maximum election timeouts. A leader that is cut off from the others does not learn of its successor,
    /// and still considers itself the leader.
    pub fn is_acknowledged(&self) -> bool {
        let Some(instance) = self.instance.load_full() else { return false };
        let status = instance.status();
        if !status.is_leader() || !self.pause_gate.is_open() {
            return false;
        }
        if status.membership().voter_ids().eq([self.member.get()]) {
            return true;
        }
        // After a hand-over, a member with a slow disk learns of its successor only when it has synced the new vote.
        let window = match self.handed_over_term.load(Ordering::Acquire) >= status.term() {
            true => self.timing.heartbeat_timeout(),
            false => Duration::from_millis(self.timing.election_max_ms * 2),
        };
        status.quorum_silence().is_some_and(|silence| silence < window)
    }

    /// While it is closed, the leadership of this member is neither acknowledged nor ensured.
    pub fn pause_gate(&self) -> &PauseGate {
        &self.pause_gate
    }

    /// Sets whether the disk has space. Without it the member neither accepts nor proposes entries
    /// ([`GroupError::DiskFull`]), but still votes.
    pub fn set_has_disk_space(&self, has_disk_space: bool) {
        self.has_disk_space.store(has_disk_space, Ordering::Release);
    }

    pub(super) fn has_disk_space(&self) -> bool {
        self.has_disk_space.load(Ordering::Acquire)
    }

    /// The members that vote, ascending. Empty until the group is initialized.
    pub async fn voters(&self) -> Vec<NodeId> {
        let Some(instance) = self.instance.load_full() else { return Vec::new() };
        instance.voters().await.into_iter().map(NodeId).collect()
    }

    /// On the leader: the other members that have the entry `index`, and have responded to a request that was sent
    /// `within` the last moments.
    pub fn followers_with(&self, index: u64, within: Duration) -> Vec<NodeId> {
        let Some(instance) = self.instance.load_full() else { return Vec::new() };
        let status = instance.status();
        let heard = status.silences().filter(|(_, silence)| silence.is_some_and(|s| s <= within));
        let follow = heard.filter(|(id, _)| status.matched_index(*id) >= Some(index));
        follow.map(|(id, _)| NodeId(id.get())).filter(|id| *id != self.member).collect()
    }

    /// Index of the last log entry. 0 if the member is not running.
    pub fn last_log_index(&self) -> u64 {
        let instance = self.instance.load_full();
        instance.and_then(|i| i.status().last_log_index()).unwrap_or(0)
    }

    /// Waits until this member has applied the entry `index`, or stops.
    pub async fn wait_applied(&self, index: u64) {
        let mut applied = self.applied.index();
        let _ = applied.wait_for(|applied| *applied >= index).await;
    }

    /// The state machine. Callers only read it: it changes only by applying entries.
    pub fn state(&self) -> &Arc<RwLock<M>> {
        self.applied.state_machine()
    }

    /// Stops the member. Proposals in flight end with [`GroupError::Indeterminate`].
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
        if let Some(instance) = self.instance.swap(None) {
            instance.end().await;
        }
        self.leadership.send_replace(Leadership::default());
    }
}
