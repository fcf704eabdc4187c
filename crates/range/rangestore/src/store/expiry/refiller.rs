//! Keeps the deadlines of all replicas within the node's budget, and reads further ones before they are due.
//!
//! One range is read at a time, in turns of the pacer. Only leaders sweep and answer reads, so a follower
//! reads its rows only if it knows nothing about them, as after a snapshot, or once when it nears the bound that it has restarted with.
//! The scan of a leader leaves the deadlines that do not fit in a file, and its next refills read that.

use super::memory::shares;
use super::time_estimate::TimeEstimate;
use crate::context::{FreeSpace, RangeError, StoreContext};
use crate::metrics as names;
use crate::replica::{REFILL_LEAD_MS, Replica};
use crate::store::replica_table::ReplicaTable;
use isotherm_memory::Pool;
use isotherm_rangestate::state::Deadlines;
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between two looks at all replicas.
const INTERVAL: Duration = Duration::from_millis(200);
/// Time for which a follower is read before the leaders are looked at again.
const FOLLOWER_TIME_SLICE: Duration = Duration::from_secs(2);
/// Time after a failed refill until the next one of that replica.
const REST: Duration = Duration::from_secs(1);
/// Deadlines may take one part in this many of the memory for indexes.
const MEMORY_PART: usize = 8;
/// They get this much even if indexes get nothing: expiry must go on.
const MEMORY_BYTES_MIN: usize = 64 << 10;
/// Deadlines that have overflowed are written when they take this much memory, …
const RUN_BYTES: usize = 64 << 10;
/// … or this much during a scan, so that a large range needs few runs.
const SCAN_RUN_BYTES: usize = 1 << 20;

/// Refills the deadlines of the replicas on a node.
pub struct Refiller {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    time: TimeEstimate,
    /// When refills have failed.
    failed: HashMap<RangeId, Instant>,
    shared_at: Instant,
    /// The estimated timestamp of that moment.
    now: Timestamp,
    /// The replicas that have an overflow.
    overflowing: Vec<Arc<Replica>>,
    /// The range whose rows are being read.
    scanned: Option<RangeId>,
    /// The scan of a restarted follower. It gives way to all other refills.
    follower: Option<FollowerScan>,
}

struct FollowerScan {
    replica: Arc<Replica>,
    /// The span of the range when it began, and what is left of it.
    span: KeyRange,
    rest: KeyRange,
}

impl Refiller {
    /// A refiller for `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self {
            ctx: ctx.clone(),
            replicas: replicas.clone(),
            time: TimeEstimate::default(),
            failed: HashMap::new(),
            shared_at: Instant::now(),
            now: Timestamp::ZERO,
            overflowing: Vec::new(),
            scanned: None,
            follower: None,
        }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        while stop.run_until_cancelled(tokio::time::sleep(INTERVAL)).await.is_some() {
            stop.run_until_cancelled(self.round()).await;
        }
    }

    async fn round(&mut self) {
        self.failed.retain(|_, at| at.elapsed() < REST);
        for replica in self.share_memory().await {
            if self.failed.contains_key(&replica.range)
                || !replica.deadlines().status().has_capacity
            {
                continue;
            }
            self.follower.take_if(|scan| Arc::ptr_eq(&scan.replica, &replica));
            let reach = replica.deadlines().status().overflow_horizon;
            let refilled =
                match reach.is_some_and(|reach| reach.minus_ms(REFILL_LEAD_MS) > self.now) {
                    true => load(&replica).await,
                    false => self.scan(&replica).await,
                };
            match refilled {
                Ok(true) => {}
                result => {
                    tracing::debug!(range_id = %replica.range, ?result, "deadlines were not read");
                    replica.deadlines().abandon_refill();
                    self.failed.insert(replica.range, Instant::now());
                }
            }
        }
        self.read_followers().await;
    }

    /// Goes on with the followers that [await their deadlines](Replica::awaits_deadlines), the watched ones first.
    async fn read_followers(&mut self) {
        let (begun, now) = (Instant::now(), self.now);
        let waits = |r: &Replica| {
            r.deadlines().earliest() < Timestamp::MAX
                && r.leadership().is_none()
                && !r.is_damaged()
                && !r.deadlines().is_unknown()
                && r.awaits_deadlines(now)
        };
        let mut waiting = self.replicas.select(|r| waits(r));
        waiting.sort_by_cached_key(|r| Reverse((!r.is_recording(), r.range)));
        while begun.elapsed() < FOLLOWER_TIME_SLICE {
            if let Some(scan) = self.follower.take() {
                self.follower = read_slice(scan).await;
                continue;
            }
            let Some(replica) = waiting.pop() else { return };
            if waits(&replica)
                && let Ok(span) = replica.begin_refill().await
            {
                self.follower = Some(FollowerScan { replica, rest: span.clone(), span });
                self.share_memory().await;
            }
        }
    }

    /// Gives each replica its share. Returns those that need more deadlines soon, the most urgent first.
    async fn share_memory(&mut self) -> Vec<Arc<Replica>> {
        self.shared_at = Instant::now();
        let mut all = self.replicas.select(|r| r.deadlines().earliest() < Timestamp::MAX);
        all.sort_by_cached_key(|r| (r.leadership().is_none(), r.deadlines().earliest(), r.range));
        let refills = |r: &Replica| r.leadership().is_some() || r.deadlines().status().is_restored;
        let needs_time = all.iter().any(|r| refills(r) && !r.deadlines().is_unknown());
        let now = if needs_time { self.time.now(&self.ctx).await } else { Timestamp::ZERO };
        self.now = now;
        let overflow_bytes = self.keep_overflows().await;
        let (mut demands, mut short, mut bytes) = (Vec::new(), Vec::new(), overflow_bytes);
        for replica in &all {
            let status = replica.deadlines().status();
            let is_near =
                replica.leadership().is_some() && status.horizon.minus_ms(REFILL_LEAD_MS) <= now;
            if (is_near || replica.deadlines().is_unknown()) && !replica.is_damaged() {
                short.push(replica.clone());
                demands.push(usize::MAX);
            } else if self.follower.as_ref().is_some_and(|scan| Arc::ptr_eq(&scan.replica, replica))
            {
                demands.push(usize::MAX);
            } else {
                // Room to grow until the next round.
                demands.push(status.bytes * 2 + MEMORY_BYTES_MIN);
            }
            bytes += status.bytes;
        }
        let budget = self.budget() - overflow_bytes.min(self.budget() / 2);
        for (replica, share) in all.iter().zip(shares(budget, &demands)) {
            replica.deadlines().set_bytes_max(share);
        }
        metrics::gauge!(names::EXPIRY_BYTES).set(bytes as f64);
        Pool::Expiry.report(bytes);
        short
    }

    fn budget(&self) -> usize {
        (self.ctx.tuning.index_memory_bytes / MEMORY_PART).max(MEMORY_BYTES_MIN)
    }

    fn may_overflow(&self, replica: &Replica) -> bool {
        replica.leadership().is_some() && self.ctx.free_space() == FreeSpace::Enough
    }

    /// Writes what has overflowed, and ends the overflows that are of no use any more. Returns the memory of the others.
    async fn keep_overflows(&mut self) -> usize {
        let (mut disk_bytes, mut bytes) = (0, 0);
        for replica in std::mem::take(&mut self.overflowing) {
            let status = replica.deadlines().status();
            let is_scanned = self.scanned == Some(replica.range);
            let is_needed = status.horizon < Timestamp::MAX || is_scanned;
            let is_hosted =
                self.replicas.find(replica.range).is_ok_and(|own| Arc::ptr_eq(&own, &replica));
            if status.overflow_horizon.is_none()
                || !is_needed
                || !is_hosted
                || !self.may_overflow(&replica)
            {
                replica.end_overflow().await;
                continue;
            }
            if !is_scanned {
                replica.write_overflow(RUN_BYTES, false).await;
            }
            let (of_file, of_runs) = replica.overflow_usage();
            disk_bytes += of_file;
            bytes += of_runs + replica.deadlines().status().overflow_bytes;
            self.overflowing.push(replica);
        }
        metrics::gauge!(names::EXPIRY_FILE_BYTES).set(disk_bytes as f64);
        bytes
    }

    /// Reads all rows of `replica`. Returns whether the refill has succeeded.
    async fn scan(&mut self, replica: &Arc<Replica>) -> Result<bool, RangeError> {
        self.overflowing.retain(|own| !Arc::ptr_eq(own, replica));
        replica.end_overflow().await;
        let span = replica.begin_refill().await?;
        // Each overflow has a run in memory, and an open file.
        if self.may_overflow(replica) && self.overflowing.len() * 2 * RUN_BYTES < self.budget() {
            replica.deadlines().begin_overflow();
            self.overflowing.push(replica.clone());
        }
        self.scanned = Some(replica.range);
        let read = self.read_rows(replica, span).await;
        self.scanned = None;
        read?;
        replica.write_overflow(0, true).await;
        let has_succeeded = replica.finish_refill(Deadlines::finish_refill).await?;
        metrics::counter!(names::EXPIRY_SCANS).increment(has_succeeded.into());
        Ok(has_succeeded)
    }

    async fn read_rows(
        &mut self,
        replica: &Arc<Replica>,
        span: KeyRange,
    ) -> Result<(), RangeError> {
        let mut rest = Some(span);
        while let Some(span) = rest {
            if self.shared_at.elapsed() >= INTERVAL {
                self.share_memory().await;
            }
            rest = replica.refill_slice(span).await?;
            replica.write_overflow(SCAN_RUN_BYTES, true).await;
        }
        Ok(())
    }
}

/// Refills `replica` from its file. Returns whether that has succeeded.
async fn load(replica: &Arc<Replica>) -> Result<bool, RangeError> {
    // First, because what overflows from then on lies beyond the horizon of the refill.
    replica.begin_refill().await?;
    replica.write_overflow(0, false).await;
    while replica.load_slice().await? {}
    let next = replica.next_in_file();
    replica.finish_refill(move |deadlines| deadlines.finish_load(next)).await
}

/// Returns the scan if it has not ended.
async fn read_slice(FollowerScan { replica, span, rest }: FollowerScan) -> Option<FollowerScan> {
    let finished = match replica.refill_slice(rest).await {
        Ok(Some(rest)) => return Some(FollowerScan { replica, span, rest }),
        Ok(None) => replica.finish_refill(Deadlines::finish_refill).await,
        Err(error) => Err(error),
    };
    if matches!(finished, Ok(true)) {
        metrics::counter!(names::EXPIRY_SCANS).increment(1);
    } else {
        tracing::debug!(range_id = %replica.range, ?finished, "deadlines were not read");
        replica.deadlines().abandon_refill();
        // After a split or a merge it tries again. Other causes may last, and transfers must not wait for ever.
        if replica.descriptor().span == span {
            replica.deadlines().forgo_refill();
        }
    }
    None
}
