//! The services that all replicas of a node share.

use super::{
    Claims, Clock, DataFlushes, DiskBudget, ErasureWatches, Events, FreeSpace, OracleClient,
    PeerFreeSpace, Rounds, SafePoint, SharedTotals, SpanTable, StoreLiveness, StoreOptions,
    StoreTuning, TimestampSource, VoteChecks, Wakes, Watchers, WriteStall,
};
use crate::faults::Faults;
use isotherm_flow::RateLimiter;
use isotherm_memory::{ByteBudget, Pool};
use isotherm_pacer::Pacer;
use isotherm_raft::PeerSender;
use isotherm_raft::failure_detector::FailureDetector;
use isotherm_raft::network::PeerTimes;
use isotherm_rangestate::locks::LockMemory;
use isotherm_rangestate::state::LargeResults;
use isotherm_storage::{DataEngine, LogEngine, StorageError};
use isotherm_task::TaskTracker;
use isotherm_types::activity::TimedMeter;
use isotherm_types::{ClusterVersion, Fault, NodeId, RaftTiming};
use parking_lot::{Mutex, RwLock};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, AtomicU64, Ordering};
use std::time::Instant;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

/// Most blocking threads that apply large entries, or wait in a write stall.
const APPLY_THREADS: usize = 32;
/// Least number of applies that may load many values at once. It holds even with fewer cores, because they also wait for the
/// disk.
const WIDE_APPLIES_MIN: usize = 4;

fn wide_applies_max() -> usize {
    if isotherm_task::is_simulated() {
        return WIDE_APPLIES_MIN;
    }
    std::thread::available_parallelism().map_or(1, std::num::NonZero::get).max(WIDE_APPLIES_MIN)
}

/// The services that all replicas of a node share.
pub struct StoreContext {
    /// Id of this node.
    pub node: NodeId,
    /// Heartbeat interval and election timeouts.
    pub timing: RaftTiming,
    /// Sizes and intervals.
    pub tuning: StoreTuning,
    /// Rows of all ranges.
    pub data: DataEngine,
    /// Flushes `data`.
    pub data_flushes: DataFlushes,
    /// Whether a write to `data` may block.
    pub write_stall: WriteStall,
    /// One permit for each thread that may apply slow entries.
    pub apply_threads: Semaphore,
    /// One permit for each of those that may load many values. Taken first.
    pub wide_applies: Semaphore,
    /// Logs and small synced records of all replicas.
    pub log: Arc<dyn LogEngine>,
    /// Directory of staged snapshots.
    pub staging: PathBuf,
    /// Sends messages to other nodes.
    pub sender: Arc<dyn PeerSender>,
    /// Asks followers whether they recognize their leaders.
    pub vote_checks: VoteChecks,
    /// How fast other nodes acknowledge entries.
    pub peer_times: Arc<PeerTimes>,
    /// Which nodes respond.
    pub liveness: StoreLiveness,
    /// How fast they respond, and how fast the disk syncs.
    pub detector: Arc<FailureDetector>,
    /// Requests timestamps.
    pub oracle: OracleClient,
    /// When the proposers begin their entries.
    pub rounds: Rounds,
    /// Time since the store was opened.
    pub clock: Clock,
    /// The oldest timestamp that can be read.
    pub safe_point: SafePoint,
    /// Spans of the replicas on this node.
    pub spans: SpanTable,
    /// Ranges that are being created or destroyed on this node.
    pub claims: Claims,
    /// The part of `tuning.intent_memory_bytes` that a range may use now, once that was divided.
    pub lock_share: RwLock<Option<LockMemory>>,
    /// The waits of writes for their timestamps.
    pub timestamp_times: TimedMeter,
    /// The time of writes from their timestamp until they were applied.
    pub commit_times: TimedMeter,
    /// Recent results that their ranges do not remember.
    pub large_results: Arc<LargeResults>,
    /// The requests that wait for changes.
    pub watchers: Watchers,
    /// The memory of the recent changes of all replicas.
    pub changed_keys: ByteBudget,
    /// The ranges that have woken lately.
    pub wakes: Arc<Wakes>,
    /// Runs long reads and background work.
    pub pacer: Pacer,
    /// The memory for the cached columns of all replicas.
    pub columns: Arc<isotherm_columns::CacheBudget>,
    /// The memory and the limits of the kept totals of all replicas.
    pub totals: SharedTotals,
    /// The CPU time that stored columns have taken in the background, in microseconds.
    pub column_build_micros: AtomicU64,
    /// Slots for outgoing snapshots.
    pub snapshots_out: Arc<Semaphore>,
    /// Rate of all outgoing snapshots together.
    pub snapshot_rate_limiter: Mutex<RateLimiter>,
    /// The erasures that a snapshot can disturb.
    pub erasure_watches: ErasureWatches,
    /// Held during a step of an erasure. It waits for compactions, so they do not pause then.
    pub erasure_step: parking_lot::Mutex<()>,
    /// Events that subscribers report.
    pub events: Events,
    /// Fault switches of tests.
    pub faults: Faults,
    /// All tasks of the store and its replicas.
    pub tasks: TaskTracker,
    /// Cancelled when the store stops.
    pub stop: CancellationToken,
    /// Why this node cannot write any more; `None` while it can.
    pub damage: watch::Sender<Option<String>>,
    /// The state of the repairs of files.
    pub repairs: Mutex<Repairs>,
    /// The cluster version that the meta service last reported.
    pub cluster_version: AtomicU16,
    /// The free disk space.
    pub disk: DiskBudget,
    /// The other nodes that are short of disk space.
    pub peer_free_space: PeerFreeSpace,
    /// How much disk space is left.
    free_space: RwLock<FreeSpace>,
    /// The cluster setting, and `true` until that is known; `tuning.read_quorum` can only make it stricter.
    pub read_quorum: AtomicBool,
    /// The bits of the cores beyond which the reads of one key make it hot.
    pub hot_cores: AtomicU64,
}

impl StoreContext {
    /// Updates the metrics of the pools that do not report each change. Blocking.
    pub fn note_memory(&self) {
        self.data.note_memory();
        self.log.note_memory();
        Pool::LogEntries.report(isotherm_raft::log_store::tails_bytes());
        Pool::Results.report(self.large_results.size_bytes());
        Pool::Columns.report(self.columns.used() + self.data.chunks().usage().memory_bytes);
    }

    /// Creates the services of a store that keeps staged snapshots in `staging`.
    pub fn new(
        options: StoreOptions,
        data: DataEngine,
        log: Arc<dyn LogEngine>,
        sender: Arc<dyn PeerSender>,
        oracle: Arc<dyn TimestampSource>,
        staging: PathBuf,
    ) -> Arc<Self> {
        let StoreOptions { node, timing, tuning, pacer, .. } = options;
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let (faults, liveness) = (Faults::default(), StoreLiveness::new(timing.shortened()));
        Arc::new(Self {
            node,
            timing,
            snapshot_rate_limiter: Mutex::new(RateLimiter::new(
                tuning.snapshot_bytes_per_second,
                Instant::now(),
            )),
            snapshots_out: Arc::new(Semaphore::new(tuning.snapshots_at_once)),
            oracle: OracleClient::new(oracle, tuning.oracle_timeout),
            rounds: Rounds::default(),
            peer_times: Arc::default(),
            detector: Arc::new(FailureDetector::new(node, timing)),
            lock_share: RwLock::default(),
            timestamp_times: TimedMeter::default(),
            commit_times: TimedMeter::default(),
            columns: isotherm_columns::CacheBudget::new(
                tuning.column_memory_bytes,
                tuning.column_chunk_rows,
                [Fault::ColumnsMissChanges, Fault::ColumnsMissLateChanges]
                    .into_iter()
                    .find(|fault| faults.is_on(*fault)),
            ),
            large_results: Arc::new(LargeResults::new(
                tuning.large_result_bytes,
                tuning.session_retention.as_millis() as u64,
            )),
            disk: DiskBudget::new(staging.clone(), data.clone(), &tuning),
            peer_free_space: PeerFreeSpace::default(),
            changed_keys: Pool::ChangedKeys.budget(tuning.changed_keys_bytes),
            totals: SharedTotals::new(&tuning),
            tuning,
            safe_point: SafePoint::new(log.clone(), data.clone()),
            data_flushes: DataFlushes::new(log.clone(), data.clone(), stop.clone()),
            write_stall: WriteStall::new(data.clone()),
            apply_threads: Semaphore::new(APPLY_THREADS),
            wide_applies: Semaphore::new(wide_applies_max()),
            data,
            log,
            staging,
            vote_checks: VoteChecks::new(sender.clone(), tasks.clone(), stop.clone()),
            sender,
            wakes: Arc::new(Wakes::new(liveness.ping().boot)),
            liveness,
            clock: Clock::start(timing),
            spans: SpanTable::default(),
            claims: Claims::default(),
            watchers: Watchers::default(),
            pacer,
            column_build_micros: AtomicU64::new(0),
            erasure_watches: ErasureWatches::default(),
            erasure_step: parking_lot::Mutex::default(),
            events: Events::default(),
            faults,
            tasks,
            stop,
            damage: watch::Sender::new(None),
            repairs: Mutex::default(),
            cluster_version: AtomicU16::new(ClusterVersion::FIRST.0),
            free_space: RwLock::default(),
            read_quorum: AtomicBool::new(true),
            hot_cores: AtomicU64::new(f64::INFINITY.to_bits()),
        })
    }

    /// The last cluster version that the meta service reported.
    pub fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion(self.cluster_version.load(Ordering::Acquire))
    }

    /// How much disk space is left.
    pub fn free_space(&self) -> FreeSpace {
        if self.disk.is_starved() { FreeSpace::None } else { *self.free_space.read() }
    }

    /// Sets how much disk space is left.
    pub fn set_free_space(&self, free_space: FreeSpace) {
        *self.free_space.write() = free_space;
    }

    /// Whether every read needs a quorum round instead of a lease.
    pub fn reads_by_quorum(&self) -> bool {
        (self.tuning.read_quorum || self.read_quorum.load(Ordering::Relaxed))
            && !self.faults.is_on(Fault::AlwaysLeases)
    }

    /// Whether a lease that has not ended by the clock of this node confirms a leader.
    pub fn trusts_leases(&self) -> bool {
        !self.reads_by_quorum() && !self.clock.was_suspended()
    }

    /// Whether damage stops the whole node.
    pub fn is_damaged(&self) -> bool {
        self.damage.borrow().is_some()
    }

    /// Handles an error after which this node cannot write any more: records damage, or ends the process.
    pub fn engine_stopped(&self, why: &StorageError) {
        if !why.is_damage() {
            // All acknowledged writes are in the logs, and a restart replays them.
            tracing::error!(error = %why, "writing the data failed: the process ends. Check the disk, and start the node again");
            std::process::abort();
        }
        self.damage.send_if_modified(|damage| {
            let is_new = damage.is_none();
            damage.get_or_insert_with(|| why.to_string());
            is_new
        });
    }
}

/// The state of the repairs of a node's files.
#[derive(Debug, Clone, Default)]
pub struct Repairs {
    /// Number of files that were found to be damaged within the last day.
    pub damaged_files: u64,
    /// Whether a repair takes long, because it waits for ranges.
    pub is_waiting: bool,
    /// The error of a file whose repair costs all replicas. They serve until the node calls [`crate::start_over`].
    pub total_loss: Option<String>,
}
