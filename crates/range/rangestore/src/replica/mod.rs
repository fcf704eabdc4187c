//! One replica: its consensus instance, its applied state, and what runs on it.
//!
//! A replica knows the services that all replicas of the node share (`crate::context`) and, for changes that
//! concern other replicas, the store as a [`Host`]. Each folder keeps its state in one type with private fields.
//!
//! | file | what |
//! |---|---|
//! | `start.rs`, `supervise.rs`, `end.rs` | life of the consensus instance |
//! | `leadership.rs`, `serve.rs`, `requests.rs` | who leads; requests of other replicas, and to them |
//! | `state_machine.rs`, `apply.rs`, `publish.rs` | applies entries and publishes what they changed |
//! | `state_lock.rs` | the lock of the applied state, on which no task blocks |
//! | `durable.rs`, `background.rs` | what flushes, purges and garbage collection need |
//! | `catch_up.rs` | the entries that followers need after a snapshot |
//! | `write_cost.rs`, `disk_space.rs` | the disk space that writes take; reserving it |
//! | `proposer/` | the task that assigns timestamps to writes and proposes them |
//! | `pending.rs` | writes that are not applied yet, for reads |
//! | `read.rs`, `split_gate.rs` | reads, and what they wait for |
//! | `read_points.rs` | point reads that meet an intent or a deadline |
//! | `lease/` | confirms the leadership for reads; stops serving before a transfer |
//! | `intents/` | waits for transactions; what a range reports about them |
//! | `rows.rs` | the rows, of which the last changes wait in memory |
//! | `row_tally.rs` | how many rows it has in a span, without a request |
//! | `read_slice.rs`, `indexes/` | reads for the executor of queries; the indexes that shorten them |
//! | `totals/` | kept totals, which answer repeated plans |
//! | `expiry/` | deletes expired rows; finds the next deadlines |
//! | `feed/` | records and reads changes, for watches |
//! | `request_span.rs` | spans of requests, at level DEBUG |
//! | `membership_change.rs`, `merge.rs` | changes of the members; merges with a neighbour |
//! | `hibernation/` | stops the Raft clock of idle replicas |
//! | `tail.rs` | the entries that are not applied, for a recovery |
//! | `tail_attempts.rs` | the transactions that a recovery may leave incomplete |
//! | `snapshot/` | sending, receiving and installing the whole state |
//! | `damage/`, `tombstone.rs` | replicas that cannot be read, lost entries, or were removed |

mod apply;
mod background;
mod catch_up;
mod column_hints;
mod column_source;
mod columns;
mod damage;
mod disk_space;
mod durable;
mod end;
mod expiry;
mod feed;
mod hibernation;
mod host;
mod indexes;
mod intents;
mod leadership;
mod lease;
mod membership_change;
mod merge;
mod pending;
mod proposer;
mod publish;
mod read;
mod read_points;
mod read_slice;
mod request_span;
mod requests;
mod row_tally;
mod rows;
mod serve;
mod snapshot;
mod split_gate;
mod start;
mod state_lock;
mod state_machine;
mod status;
#[cfg(test)]
mod suite_tests;
mod supervise;
mod tail;
mod tail_attempts;
#[cfg(test)]
mod test_access;
mod tombstone;
mod totals;
mod write_cost;

pub(crate) use column_hints::MANY_COLUMN_ROWS;
pub(crate) use column_source::{OnDisk, Stored};
pub use damage::{CopyScrub, CopyState, DAMAGED, LOG_LOSS, is_noted_lossy, note_lossy};
pub use expiry::REFILL_LEAD_MS;
pub use feed::{ChangePage, ChangeRead, Quiet};
pub use hibernation::{Hibernation, Phase, WakeReason};
pub use host::{AppliedSplit, Host};
pub use indexes::{IndexWork, WorkEnd};
pub use intents::{RangeWaits, Unfinished};
pub use isotherm_raft::Instance;
pub use membership_change::{CurrentMembers, MembershipChange};
pub use merge::FrozenRange;
pub use pending::{BatchNumber, Pending};
#[cfg(test)]
pub use proposer::check_entry;
pub use proposer::{ProposalQueue, Proposer, check_origins};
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

use crate::context::{RangeError, StoreContext};
use crate::load::LoadCounters;
use arc_swap::ArcSwapOption;
use damage::Damage;
use expiry::Expiry;
use feed::Feed;
use indexes::Indexes;
use intents::Intents;
use isotherm_rangestate::state::{ReplicaState, ValueSizes};
use isotherm_storage::{Checksum, ReplicaKey};
use isotherm_types::{RangeId, ReplicaId};
use lease::Lease;
use parking_lot::Mutex;
use proposer::Proposals;
use publish::Published;
use rows::Rows;
use snapshot::Snapshots;
use split_gate::SplitGate;
use state_lock::StateLock;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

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
    state: StateLock<ReplicaState>,
    /// The rows, which everything reads through this.
    rows: Rows,
    /// The sizes of values in `state`, readable without its lock.
    value_sizes: Arc<ValueSizes>,
    /// Increased before a new consensus instance is built; the work of older ones is refused.
    generation: Arc<AtomicU64>,
    instance: ArcSwapOption<Instance>,
    /// Set once another range has absorbed this one on this node: nothing may touch its rows any more. Set
    /// and read under the lock of `state`.
    retired: AtomicBool,
    /// Index of the last applied entry that reads may see.
    applied: watch::Sender<u64>,
    /// Index that the last flush made durable. The log is purged up to it at most.
    durable: AtomicU64,
    /// Set when the start of an instance has failed, because the disk has no space for its replay.
    is_replay_postponed: AtomicBool,
    /// Number of deduplication records, as of the last applied entries.
    dedup_count: AtomicUsize,
    pending: Pending,
    load: LoadCounters,
    published: Published,
    proposals: Proposals,
    lease: Lease,
    hibernation: Hibernation,
    intents: Intents,
    expiry: Expiry,
    feed: Feed,
    indexes: Indexes,
    /// The cached columns of the applied state.
    pub(crate) columns: Arc<isotherm_columns::ColumnCache>,
    disk_columns: columns::DiskColumns,
    pub(crate) totals: isotherm_totals::RangeTotals,
    pub(crate) column_peers: column_hints::ColumnPeers,
    pub(crate) covered_columns: column_hints::CoveredColumns,
    pub(crate) disk_reads: column_hints::DiskReads,
    snapshots: Snapshots,
    damage: Damage,
    gate: SplitGate,
    /// Set while this leader changes the members, so that there is one change at a time.
    changing: AtomicBool,
    checksums: Mutex<VecDeque<(u64, Checksum)>>,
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
        let (proposals, queue) = Proposals::new(ctx.tuning.queue_writes_max);
        let applied = watch::Sender::new(state.applied.index());
        let replica = Arc::new(Self {
            range: state.descriptor.id,
            id,
            stop: ctx.stop.child_token(),
            rows: Rows::new(&ctx.data),
            totals: isotherm_totals::RangeTotals::new(ctx.totals.memory.clone()),
            ctx,
            host,
            generation: Arc::new(AtomicU64::new(state.generation)),
            instance: ArcSwapOption::empty(),
            retired: AtomicBool::new(false),
            durable: AtomicU64::new(state.applied.index()),
            is_replay_postponed: AtomicBool::new(false),
            dedup_count: AtomicUsize::new(state.sessions.count()),
            published: Published::new(&state),
            proposals,
            lease: Lease::default(),
            intents: Intents::new(state.locks.clone()),
            expiry: Expiry::new(state.deadlines.clone()),
            feed: Feed::new(&state),
            columns: state.columns.clone(),
            indexes: Indexes::new(state.indexes.clone()),
            disk_columns: columns::DiskColumns::default(),
            column_peers: column_hints::ColumnPeers::default(),
            covered_columns: column_hints::CoveredColumns::default(),
            disk_reads: column_hints::DiskReads::default(),
            snapshots: Snapshots::default(),
            damage: Damage::default(),
            value_sizes: state.value_sizes.clone(),
            state: StateLock::new(state),
            applied,
            pending: Pending::default(),
            load: LoadCounters::default(),
            hibernation: Hibernation::default(),
            gate: SplitGate::default(),
            changing: AtomicBool::new(false),
            ended: CancellationToken::new(),
            checksums: Mutex::new(VecDeque::new()),
        });
        (replica, queue)
    }

    /// Key of the replica in the log engine.
    pub fn key(&self) -> ReplicaKey {
        ReplicaKey { range: self.range, replica: self.id }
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

    /// Replaces the state by the one loaded from disk, or by an empty one. Blocking.
    fn reload(&self, loaded: Option<ReplicaState>) {
        let mut state = self.state.blocking_lock();
        let descriptor = state.descriptor.clone();
        state.replace(loaded.unwrap_or_else(|| ReplicaState::empty((*descriptor).clone())));
        self.rows.reset();
        self.note_gap(&state);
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
