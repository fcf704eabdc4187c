//! One replica: its consensus instance, its applied state, and what runs on it.
//!
//! A replica knows the services that all replicas of the node share (`crate::context`) and, for changes that
//! concern other replicas, the store as a [`Host`].
//!
//! | file | what |
//! |---|---|
//! | `start.rs`, `supervise.rs`, `end.rs` | life of the consensus instance |
//! | `leadership.rs`, `serve.rs`, `requests.rs` | who leads; requests of other replicas, and to them |
//! | `state_machine.rs`, `apply.rs`, `publish.rs` | applies entries and publishes what they changed |
//! | `durable.rs`, `background.rs` | what flushes, purges and garbage collection need |
//! | `catch_up.rs` | the entries that followers need after a snapshot |
//! | `write_cost.rs`, `disk_space.rs` | the disk space that writes take; reserving it |
//! | `proposer/` | the task that assigns timestamps to writes and proposes them |
//! | `pending.rs` | writes that are not applied yet, for reads |
//! | `read.rs`, `read_index.rs`, `split_gate.rs` | reads, and what they wait for |
//! | `read_points.rs` | point reads that meet an intent or a deadline |
//! | `intent_waits.rs`, `watchers.rs`, `transactions.rs` | waits for transactions; what a range reports about them |
//! | `vote_quorum.rs` | confirms a sleeping leader without waking it |
//! | `rows.rs` | the rows, of which the last changes wait in memory |
//! | `read_slice.rs`, `index.rs` | reads for the executor of queries; the indexes that shorten them |
//! | `index_work.rs`, `index_check.rs` | building and repairing indexes; comparing them with the rows |
//! | `sweep.rs`, `deadline_scan.rs` | deletes expired rows; finds the next deadlines |
//! | `request_span.rs` | spans of requests, at level DEBUG |
//! | `membership_change.rs`, `merge.rs` | changes of the members; merges with a neighbour |
//! | `hibernation.rs`, `sleep.rs`, `wake.rs` | stops the Raft clock of idle replicas |
//! | `tail.rs` | the entries that are not applied, for a recovery |
//! | `tail_attempts.rs` | the transactions that a recovery may leave incomplete |
//! | `snapshot/` | sending, receiving and installing the whole state |
//! | `damage.rs`, `lossy.rs`, `tombstone.rs` | replicas that cannot be read, lost entries, or were removed |

mod apply;
mod background;
mod catch_up;
mod damage;
mod deadline_scan;
mod disk_space;
mod durable;
mod end;
mod hibernation;
mod host;
mod index;
mod index_check;
mod index_work;
mod intent_waits;
mod leadership;
mod lossy;
mod membership_change;
mod merge;
mod pending;
mod proposer;
mod publish;
mod read;
mod read_index;
mod read_points;
mod read_slice;
mod request_span;
mod requests;
mod rows;
mod serve;
mod sleep;
mod snapshot;
mod split_gate;
mod start;
mod state_machine;
mod status;
#[cfg(test)]
mod suite_tests;
mod supervise;
mod sweep;
mod tail;
mod tail_attempts;
#[cfg(test)]
mod test_access;
mod tombstone;
mod transactions;
mod vote_quorum;
mod wake;
mod watchers;
mod write_cost;

pub use damage::{DAMAGED, LOG_LOSS, is_noted_lossy, note_lossy};
pub use hibernation::{Hibernation, Phase, WakeReason};
pub use host::{AppliedSplit, Host};
pub use index_work::{IndexWork, WorkEnd};
pub use membership_change::{CurrentMembers, MembershipChange};
pub use merge::FrozenRange;
pub use pending::{BatchNumber, Pending};
#[cfg(test)]
pub use proposer::check_entry;
pub use proposer::{Proposal, ProposalQueue, Proposer, check_origins};
pub use read::{Page, PageRead, PointRead};
pub use snapshot::{
    ABSORBED_REPLICAS_MAX, DedupRecord, InstallMarker, Preamble, STAGED_FILES_MAX, SnapshotSource,
    finish_install, is_install_error, roll_forward,
};
#[cfg(test)]
pub use snapshot::{SnapshotHeader, StagedSnapshot};
pub use state_machine::RangeStateMachine;
pub use status::{ReplicaStatus, StatusVersion};
#[cfg(test)]
pub use test_access::elect;
pub use tombstone::{DestroyPhase, Tombstone, clear_away, delete_log, has_tombstone};
pub use transactions::{RangeWaits, Unfinished};

use crate::context::{RangeError, StoreContext};
use crate::load::LoadCounters;
use arc_swap::{ArcSwap, ArcSwapOption};
use catch_up::CatchUps;
use intent_waits::IntentWaits;
use isotherm_index::RangeIndexes;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_rangestate::locks::Locks;
use isotherm_rangestate::state::{Deadlines, Frozen, ReplicaState, ValueSizes};
use isotherm_storage::{Checksum, ReplicaKey};
use isotherm_types::{ClusterVersion, RangeDescriptor, RangeId, ReplicaId, Timestamp};
use parking_lot::Mutex;
use proposer::{InflightEntries, Parking};
use read_index::ReadIndex;
use rows::Rows;
use split_gate::SplitGate;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{RwLock, mpsc, watch};
use tokio_util::sync::CancellationToken;

/// The consensus instance of a replica.
pub type Instance = isotherm_raft::Instance<RangeStateMachine>;

/// One node's copy of a range.
///
/// Contains the parts that outlive a consensus instance. The instance itself is replaced when it fails
/// ([`Instance`], `supervise.rs`).
pub struct Replica {
    /// Range that the replica belongs to.
    pub range: RangeId,
    /// Id of the replica, unique within its range.
    pub id: ReplicaId,
    ctx: Arc<StoreContext>,
    /// The store, for changes that concern other replicas.
    host: Weak<dyn Host>,
    /// The applied state. It changes only under this lock, after a check of its generation.
    state: Mutex<ReplicaState>,
    /// The rows, which everything reads through this.
    rows: Rows,
    /// The indexes of `state`. Locked after `state`, and only for moments, because reads wait for it.
    indexes: Arc<Mutex<RangeIndexes>>,
    /// Those of `state`, readable without its lock.
    value_sizes: Arc<ValueSizes>,
    /// Those of `state`, readable without its lock.
    deadlines: Arc<Deadlines>,
    /// Held during a sweep, so that concurrent reads do not sweep the same rows.
    sweeping: tokio::sync::Mutex<()>,
    /// The last leadership under which a proposal of this replica was applied, and so all entries that it inherited.
    applied_leadership: Mutex<Option<CommittedLeaderId>>,
    /// Increased before a new consensus instance is built; the work of older ones is refused.
    generation: Arc<AtomicU64>,
    instance: ArcSwapOption<Instance>,
    /// The applied descriptor, for routing. Replaced only after the change is in the data.
    descriptor: ArcSwap<RangeDescriptor>,
    /// Version of the rules that change the applied state.
    version: AtomicU16,
    /// Set while the range is frozen for a merge. Updated before the descriptor of the same change.
    frozen: ArcSwapOption<Frozen>,
    /// Set once another range has absorbed this one on this node: nothing may touch its rows any more. Set
    /// and read under the lock of `state`.
    retired: AtomicBool,
    /// Index of the last applied entry that reads may see.
    applied: watch::Sender<u64>,
    /// Index that the last flush made durable. The log is purged up to it at most.
    durable: AtomicU64,
    catch_ups: Arc<CatchUps>,
    /// Bytes that the last sweep would have taken, if it was postponed for lack of disk space.
    postponed_sweep: AtomicU64,
    /// Set when the start of an instance has failed, because the disk has no space for its replay.
    is_replay_postponed: AtomicBool,
    /// Whether the leader has granted a snapshot that frees disk space here.
    expects_smaller_snapshot: AtomicBool,
    /// Set when a snapshot has turned all earlier rows into garbage, until the collector knows.
    has_replaced_rows: AtomicBool,
    /// Number of remembered results of writes, as of the last applied entries.
    remembered: AtomicUsize,
    pending: Pending,
    /// The intents and records of `state`, readable without its lock.
    locks: Arc<Locks>,
    waits: IntentWaits,
    parking: Mutex<Parking>,
    /// The newest known timestamp and when it was first seen, for the age of transactions.
    newest_seen: Mutex<(Timestamp, Instant)>,
    load: LoadCounters,
    read_index: ReadIndex,
    hibernation: Hibernation,
    /// Set before leadership is transferred. From then on the leader neither reads under its lease nor
    /// proposes.
    transferring: AtomicBool,
    /// Number of events after which a read needs a round of the read index, even with a lease.
    lease_breaks: AtomicU64,
    /// Set while the disk is stalled and another replica was asked to lead: it may do so already.
    yielded: AtomicBool,
    gate: SplitGate,
    /// Set while this leader changes the members, so that there is one change at a time.
    changing: AtomicBool,
    /// Followers that lost entries which they had acknowledged to this leader, or that cannot be read.
    lossy: Mutex<BTreeSet<ReplicaId>>,
    /// The replica lost entries that it had acknowledged, and may have forgotten votes as well. It grants
    /// none until its leader finds that the range has no quorum without it.
    is_voting_disabled: AtomicBool,
    /// A block of the replica's rows or log cannot be read (`damage.rs`).
    damaged: AtomicBool,
    proposals: mpsc::Sender<Proposal>,
    in_flight: Arc<InflightEntries>,
    checksums: Mutex<VecDeque<(u64, Checksum)>>,
    /// Locked for reading while a snapshot is received. The end of the replica waits for it, so that a
    /// snapshot reserves nothing after the replica has released everything.
    receiving: RwLock<()>,
    stop: CancellationToken,
    /// Cancelled when the supervision of the replica has ended: no further instance will be built.
    ended: CancellationToken,
}

impl Replica {
    /// Creates a replica over the state on disk. Nothing runs yet.
    pub(crate) fn new(
        ctx: Arc<StoreContext>,
        host: Weak<dyn Host>,
        id: ReplicaId,
        state: ReplicaState,
    ) -> (Arc<Self>, ProposalQueue) {
        let (proposals, queue) = mpsc::channel(ctx.tuning.queue_writes_max);
        let applied = watch::Sender::new(state.applied.index());
        let replica = Arc::new(Self {
            range: state.descriptor.id,
            id,
            stop: ctx.stop.child_token(),
            rows: Rows::new(&ctx.data),
            ctx,
            host,
            generation: Arc::new(AtomicU64::new(state.generation)),
            instance: ArcSwapOption::empty(),
            descriptor: ArcSwap::from(state.descriptor.clone()),
            frozen: ArcSwapOption::from_pointee(state.applied.frozen),
            version: AtomicU16::new(state.applied.apply_version.0),
            retired: AtomicBool::new(false),
            durable: AtomicU64::new(state.applied.index()),
            catch_ups: Arc::default(),
            postponed_sweep: AtomicU64::new(0),
            is_replay_postponed: AtomicBool::new(false),
            expects_smaller_snapshot: AtomicBool::new(false),
            has_replaced_rows: AtomicBool::new(false),
            remembered: AtomicUsize::new(state.sessions.count()),
            indexes: state.indexes.clone(),
            value_sizes: state.value_sizes.clone(),
            deadlines: state.deadlines.clone(),
            sweeping: tokio::sync::Mutex::new(()),
            locks: state.locks.clone(),
            waits: IntentWaits::default(),
            parking: Mutex::default(),
            newest_seen: Mutex::new((Timestamp::ZERO, Instant::now())),
            applied_leadership: Mutex::new(None),
            state: Mutex::new(state),
            applied,
            pending: Pending::default(),
            load: LoadCounters::default(),
            read_index: ReadIndex::default(),
            hibernation: Hibernation::default(),
            transferring: AtomicBool::new(false),
            lease_breaks: AtomicU64::new(0),
            yielded: AtomicBool::new(false),
            gate: SplitGate::default(),
            changing: AtomicBool::new(false),
            lossy: Mutex::default(),
            is_voting_disabled: AtomicBool::new(false),
            receiving: RwLock::new(()),
            damaged: AtomicBool::new(false),
            ended: CancellationToken::new(),
            proposals,
            in_flight: Arc::default(),
            checksums: Mutex::new(VecDeque::new()),
        });
        (replica, queue)
    }

    /// Key of the replica in the log engine.
    pub fn key(&self) -> ReplicaKey {
        ReplicaKey { range: self.range, replica: self.id }
    }

    /// The applied descriptor.
    pub fn descriptor(&self) -> Arc<RangeDescriptor> {
        self.descriptor.load_full()
    }

    /// Version of the rules that change the applied state.
    pub fn version(&self) -> ClusterVersion {
        ClusterVersion(self.version.load(Ordering::Acquire))
    }

    /// Whether another range has absorbed this one on this node.
    pub(crate) fn is_retired(&self) -> bool {
        self.retired.load(Ordering::Acquire)
    }

    /// The store; `None` while it is being dropped.
    fn host(&self) -> Option<Arc<dyn Host>> {
        self.host.upgrade()
    }

    /// What the replica costs this node.
    pub(crate) fn load(&self) -> &LoadCounters {
        &self.load
    }

    /// Whether the replica may hold a large value.
    pub(crate) fn value_sizes(&self) -> &ValueSizes {
        &self.value_sizes
    }

    /// Whether and how the replica sleeps.
    pub(crate) fn hibernation(&self) -> &Hibernation {
        &self.hibernation
    }

    /// Whether no batch of writes is on its way.
    pub(crate) fn has_no_pending_writes(&self) -> bool {
        self.pending.is_empty()
    }

    /// Publishes the applied descriptor if its epoch has changed; returns whether it has. Called under the
    /// lock of `state`.
    fn publish_if_changed(&self, state: &ReplicaState) -> bool {
        self.version.store(state.applied.apply_version.0, Ordering::Release);
        let descriptor = &state.descriptor;
        if self.descriptor.load().epoch == descriptor.epoch {
            return false;
        }
        self.publish(state);
        true
    }

    /// Publishes the applied descriptor even if its epoch is unchanged.
    fn publish(&self, state: &ReplicaState) {
        self.version.store(state.applied.apply_version.0, Ordering::Release);
        self.frozen.store(state.applied.frozen.map(Arc::new));
        self.descriptor.store(state.descriptor.clone());
    }

    /// Replaces the state by the one loaded from disk, or by an empty one.
    fn reload(&self, loaded: Option<ReplicaState>) {
        let mut state = self.state.lock();
        let descriptor = state.descriptor.clone();
        state.replace(loaded.unwrap_or_else(|| ReplicaState::empty((*descriptor).clone())));
        self.rows.reset();
        self.publish(&state);
        self.applied.send_replace(state.applied.index());
    }

    /// The error for requests to a frozen range.
    pub(crate) fn frozen_error() -> RangeError {
        RangeError::Busy { retry_after: Duration::from_millis(20) }
    }

    /// The checksum of the state at `index`, if it is computed already.
    pub fn checksum_at(&self, index: u64) -> Option<Checksum> {
        let checksums = self.checksums.lock();
        checksums.iter().find(|(at, _)| *at == index).map(|(_, sum)| *sum)
    }
}
