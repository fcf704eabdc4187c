//! Garbage collection: frees the disk space of versions and tombstones that reads no longer need.
//!
//! Compaction filters drop garbage only when a compaction reads it, and a node with few writes rarely
//! compacts. RocksDB's periodic compaction would rewrite all data again and again, current data included.
//! This task therefore compacts only spans that contain enough garbage. New garbage is counted when it is
//! written (`ReplicaState::garbage`); garbage from before the start of the process is known from the stored
//! statistics of each range. Without them, as after a split, a merge or a snapshot, a *garbage scan* reads the rows.
//!
//! ```text
//! scan ───► garbage ──(safe point passes `until`)──► enough? ─► compact, garbage = 0
//!              ▲                                        │ no
//!              └─────── garbage written since ◄─────────┘
//! ```
//!
//! Neighbours share files, so they are compacted together, and their garbage counts together.
//!
//! One span is compacted at a time, on a blocking thread. Each compaction waits for the pacer, and is then paced like
//! those that RocksDB starts (`compaction_pace.rs`).
//!
//! It runs at any fill level, but only compactions that fit. While space is short it is *urgent*: it does not wait, and
//! drops hidden values at once. Reads find these in the history, so a delete then only moves its bytes.

use super::replica_table::ReplicaTable;
use crate::context::{Floor, FreeSpace, Purpose, StoreContext};
use crate::metrics as names;
use crate::replica::Replica;
use isotherm_pacer::Class;
use isotherm_rangestate::state::RangeStats;
use isotherm_storage::{
    COMPACTION_BYTES_MAX, CompactionSizer, DataEngine, Family, Garbage, StorageError,
};
use isotherm_types::{KeyRange, RangeDescriptor, RangeId, Timestamp};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

const WAIT_MAX: Duration = Duration::from_secs(60);
/// Least share of garbage in the data that a compaction reads: one part in this many.
const GARBAGE_PART: u64 = 8;
/// The least share if the data is estimated from samples, with a margin for their error.
const SAMPLED_GARBAGE_PART: u64 = 10;
/// Samples may compress far better than the other rows, so no more than this factor is believed.
const COMPRESSION_MAX: u64 = 4;
/// A range is ignored if this many like it would not have enough garbage together.
const NEIGHBOURS: u64 = 256;
/// No further range is added to a compaction of this size.
pub(super) const COMPACTION_BYTES: u64 = 256 << 20;

/// Least garbage that is compacted while the disk is nearly full.
const MIN_BYTES_DISK_NEARLY_FULL: u64 = 64 << 10;

/// The statistics of a smaller range are not worth a flush.
const FLUSHED_STATS_BYTES: u64 = 8 << 20;

/// The known garbage of one range.
///
/// Invariant: all versions and tombstones in `garbage` were replaced or written at or before `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RangeGarbage {
    garbage: Garbage,
    until: Timestamp,
    /// Value of the range's counter when `garbage` was last updated.
    counter: Garbage,
    /// Version of the span that was scanned.
    version: u64,
    /// Whether it goes back to stored statistics, which can lack some garbage if older software wrote them.
    is_loaded: bool,
    stored: Option<Stored>,
    /// The least garbage in `live` that is worth a compaction, by the last sample of the rows.
    worthwhile_bytes: u64,
}

/// What the stored statistics were made from. Batches have added their garbage to them since.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Stored {
    garbage: Garbage,
    counter: Garbage,
    has_small_values: bool,
}

impl RangeGarbage {
    fn new(garbage: Garbage, counter: Garbage, until: Timestamp, version: u64) -> Self {
        Self {
            garbage,
            until,
            counter,
            version,
            is_loaded: false,
            stored: None,
            worthwhile_bytes: 0,
        }
    }

    fn to_stored(self, has_small_values: bool) -> Stored {
        Stored {
            garbage: self.garbage.in_live(),
            counter: self.counter.in_live(),
            has_small_values,
        }
    }

    /// Whether the counter was reset, because a snapshot replaced the state of the range.
    fn was_reset(&self, counter: Garbage) -> bool {
        counter.history_bytes < self.counter.history_bytes
            || counter.tombstone_bytes < self.counter.tombstone_bytes
            || counter.hidden_bytes < self.counter.hidden_bytes
    }

    /// Adds the garbage that was written since the last update.
    fn add(&mut self, counter: Garbage, last_ts: Timestamp) {
        self.garbage += counter.since(self.counter);
        self.counter = counter;
        self.until = self.until.max(last_ts);
    }

    /// Adds only the hidden values, which do not depend on the safe point.
    fn add_hidden(&mut self, counter: Garbage) {
        self.add(Garbage { hidden_bytes: counter.hidden_bytes, ..self.counter }, self.until);
    }

    /// What a compaction of `family` would drop.
    fn due(&self, family: Family, round: Round) -> Garbage {
        let Garbage { history_bytes, hidden_bytes, .. } = self.garbage;
        match (family, self.until <= round.safe_point) {
            (Family::History, true) => Garbage { history_bytes, ..Garbage::default() },
            (Family::Live, true) => Garbage { history_bytes: 0, ..self.garbage },
            (Family::Live, false) if round.is_urgent => {
                Garbage { hidden_bytes, ..Garbage::default() }
            }
            _ => Garbage::default(),
        }
    }
}

/// What holds for one pass over all ranges.
#[derive(Debug, Clone, Copy)]
struct Round {
    safe_point: Timestamp,
    /// Whether disk space is short.
    is_urgent: bool,
}

impl Round {
    /// Whether samples of the rows decide which garbage of `family` is enough.
    fn samples(self, family: Family) -> bool {
        family == Family::Live && !self.is_urgent
    }
}

fn size(data: &DataEngine, family: Family, span: &KeyRange) -> u64 {
    match family {
        Family::History => data.history_size(span),
        Family::Live => data.live_size(span),
    }
}

/// Near the reserve, waits for RocksDB's own compactions: the collector's reservation takes the place of theirs. Blocking.
fn wait_for_automatic_compactions(ctx: &StoreContext) {
    let begun = Instant::now();
    while !isotherm_task::is_simulated()
        && ctx.data.is_compacting()
        && ctx.disk.above(Floor::Ample) == 0
        && !ctx.stop.is_cancelled()
        && begun.elapsed() < WAIT_MAX
    {
        isotherm_task::pause_thread(Duration::from_millis(10));
    }
}

/// Compacts `span` as far as the disk has space for that, and returns whether that was all. Blocking.
fn compact(
    ctx: &StoreContext,
    sizer: &mut CompactionSizer,
    span: &KeyRange,
) -> Result<bool, StorageError> {
    wait_for_automatic_compactions(ctx);
    let capacity = ctx.disk.above(Floor::Collection);
    if capacity == 0 {
        return Ok(false);
    }
    if capacity < COMPACTION_BYTES_MAX {
        ctx.data.flush()?;
    }
    // The log goes on meanwhile.
    let bytes_max = ctx.disk.above(Floor::Margin).max(capacity / 4 * 3);
    let (compactions, mut is_complete) = sizer.fit(span, bytes_max)?;
    for compaction in compactions {
        match ctx.disk.reserve(compaction.bytes(), Floor::Collection, Purpose::Compaction) {
            Ok(_reserved) => ctx.data.collect(compaction),
            Err(_) => is_complete = false,
        }
    }
    Ok(is_complete)
}

/// Neighbours that are compacted together.
struct Compaction {
    /// Their positions among the ranges of the node, in the order of the keys.
    positions: std::ops::Range<usize>,
    garbage_bytes: u64,
    size: u64,
}

/// The compactions that are worth their cost. `garbage` has the bytes that each range can drop now, in the order of the
/// keys; `size` returns the size of the range at a position.
fn plan(garbage: &[u64], bytes_min: u64, size: impl Fn(usize) -> u64) -> Vec<Compaction> {
    let mut planned: Vec<Compaction> = Vec::new();
    for (at, &garbage_bytes) in garbage.iter().enumerate() {
        if garbage_bytes <= bytes_min / NEIGHBOURS {
            continue;
        }
        let size = size(at);
        if garbage_bytes < size / GARBAGE_PART {
            continue;
        }
        match planned.last_mut() {
            Some(last) if last.positions.end == at && last.size < COMPACTION_BYTES => {
                last.positions.end += 1;
                last.garbage_bytes += garbage_bytes;
                last.size += size;
            }
            _ => planned.push(Compaction { positions: at..at + 1, garbage_bytes, size }),
        }
    }
    planned.retain(|compaction| compaction.garbage_bytes >= bytes_min);
    planned
}

/// One compaction for each range with some garbage, whatever its size.
fn plan_singly(garbage: &[u64]) -> Vec<Compaction> {
    let due = garbage.iter().enumerate().filter(|(_, bytes)| **bytes >= MIN_BYTES_DISK_NEARLY_FULL);
    due.map(|(at, &garbage_bytes)| Compaction { positions: at..at + 1, garbage_bytes, size: 0 })
        .collect()
}

/// Collects the garbage of all ranges on a node.
pub struct GarbageCollector {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    found: HashMap<RangeId, RangeGarbage>,
}

impl GarbageCollector {
    /// Collects the garbage of `replicas`.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        Self { ctx: ctx.clone(), replicas: replicas.clone(), found: HashMap::new() }
    }

    /// Runs until the store stops.
    pub async fn run(mut self) {
        let stop = self.ctx.stop.clone();
        let interval = self.ctx.tuning.collect_interval;
        let ctx = self.ctx.clone();
        let next = || tokio::time::timeout(interval, ctx.disk.collection_wanted());
        while let Some(wanted) = stop.run_until_cancelled(next()).await {
            let is_urgent = wanted.is_ok() || ctx.free_space() != FreeSpace::Enough;
            let uncollected = if is_urgent { ctx.disk.uncollected() } else { 0 };
            stop.run_until_cancelled(self.round(is_urgent)).await;
            ctx.disk.note_collected(uncollected);
        }
    }

    async fn round(&mut self, is_urgent: bool) {
        let mut replicas = self.replicas.all();
        replicas.sort_by_cached_key(|replica| replica.descriptor().span.start().clone());
        let hosted: HashSet<RangeId> = replicas.iter().map(|r| r.range).collect();
        self.found.retain(|range, _| hosted.contains(range));
        // One value for the round: a range whose garbage is passed later must get its turn before `until` moves on.
        let safe_point = self.ctx.safe_point.get();
        if is_urgent {
            self.found.retain(|_, known| !known.is_loaded);
            // Learns of the newest hidden values, and moves no `until`.
            self.update(&replicas, Timestamp::ZERO, true).await;
        }
        for family in [Family::History, Family::Live] {
            self.collect(family, &replicas, Round { safe_point, is_urgent }).await;
        }
        self.update(&replicas, safe_point, is_urgent).await;
    }

    async fn update(&mut self, replicas: &[Arc<Replica>], safe_point: Timestamp, is_urgent: bool) {
        let mut scanned = Vec::new();
        for replica in replicas {
            if replica.take_replaced_rows() {
                self.found.remove(&replica.range);
            } else if !is_urgent && !self.found.contains_key(&replica.range) {
                self.found.extend(self.load(replica).await.map(|known| (replica.range, known)));
            }
            if let Some(mut known) = self.updated(replica, Round { safe_point, is_urgent }).await {
                let is_new = known.stored.is_none();
                if !is_urgent && store(replica, &mut known).await && is_new {
                    scanned.push(replica.descriptor());
                }
                self.found.insert(replica.range, known);
            }
        }
        if !scanned.is_empty() && self.ctx.disk.can_flush() {
            let ctx = self.ctx.clone();
            // No other flush follows on an idle node. The next one reports an error.
            let _ = isotherm_task::blocking(move || flush_stats(&ctx, &scanned)).await;
        }
    }

    /// Whether the next step waits for the pacer. Space can become short during a round.
    fn may_wait(&self, round: Round) -> bool {
        !round.is_urgent && self.ctx.free_space() == FreeSpace::Enough
    }

    /// The garbage from before the start, if it was stored.
    async fn load(&self, replica: &Arc<Replica>) -> Option<RangeGarbage> {
        let (data, replica) = (self.ctx.data.clone(), replica.clone());
        let load = move || {
            let (descriptor, (counter, last_ts)) =
                (replica.descriptor(), replica.written_garbage()?);
            let RangeStats { version, tombstone_bytes, hidden_bytes, has_small_values } =
                RangeStats::load(&data, &descriptor).ok()??;
            // The files lack what was written since the last flush.
            let history_bytes = data.history_size(&descriptor.span) + counter.history_bytes;
            let garbage = Garbage { history_bytes, tombstone_bytes, hidden_bytes };
            let known = RangeGarbage::new(garbage, counter, last_ts, version);
            Some(RangeGarbage {
                is_loaded: true,
                stored: Some(known.to_stored(has_small_values)),
                ..known
            })
        };
        isotherm_task::blocking(load).await.ok()?
    }

    /// The spans of `family` that contain enough garbage. `replicas` are in the order of their keys.
    async fn planned(
        &self,
        family: Family,
        replicas: &[Arc<Replica>],
        round: Round,
    ) -> Vec<Compaction> {
        let (mut garbage, mut descriptors) = (Vec::new(), Vec::new());
        for replica in replicas {
            // A compaction that reads a damaged block fails.
            let known = self.found.get(&replica.range).filter(|_| !replica.is_damaged());
            let due = known.map(|known| known.due(family, round)).unwrap_or_default();
            let bytes = due.history_bytes + due.tombstone_bytes + due.hidden_bytes;
            let waits =
                round.samples(family) && known.is_some_and(|known| bytes < known.worthwhile_bytes);
            garbage.push(if waits { 0 } else { bytes });
            descriptors.push(replica.descriptor());
        }
        let ctx = self.ctx.clone();
        let planned = isotherm_task::blocking(move || match round.is_urgent {
            false => plan(&garbage, ctx.tuning.collect_bytes, |at| {
                size(&ctx.data, family, &descriptors[at].span)
            }),
            // Disk space is scarce: the share of garbage does not matter, and each compaction must be small.
            true => plan_singly(&garbage),
        });
        planned.await.unwrap_or_default()
    }

    /// Compacts those spans.
    async fn collect(&mut self, family: Family, replicas: &[Arc<Replica>], round: Round) {
        let descriptors = Vec::from_iter(replicas.iter().map(|replica| replica.descriptor()));
        let mut planned = self.planned(family, replicas, round).await;
        if round.samples(family) && !planned.is_empty() {
            for at in planned.iter().flat_map(|compaction| compaction.positions.clone()) {
                self.sample(&replicas[at]).await;
            }
            planned = self.planned(family, replicas, round).await;
        }
        let account = self.ctx.pacer.account(Class::Collection);
        let mut sizer = CompactionSizer::new(&self.ctx.data, family);
        for Compaction { positions, garbage_bytes, .. } in planned {
            if self.may_wait(round) {
                account.wait_for_share().await;
            }
            // Damage may have been found during the earlier compactions and pauses.
            if replicas[positions.clone()].iter().any(|replica| replica.is_damaged()) {
                continue;
            }
            let (first, last) = (&descriptors[positions.start], &descriptors[positions.end - 1]);
            let Ok(span) = KeyRange::new(first.span.start().clone(), last.span.end().clone())
            else {
                continue;
            };
            let (ctx, begun) = (self.ctx.clone(), Instant::now());
            let run = move || (compact(&ctx, &mut sizer, &span), sizer);
            let Ok((compacted, returned)) = isotherm_task::blocking(run).await else { return };
            sizer = returned;
            if !matches!(compacted, Ok(true)) {
                // The next round tries again. Reads and flushes report the errors of the disk.
                tracing::debug!(range_id = %first.id, ?family, ?compacted, "garbage was not collected");
                continue;
            }
            let took = begun.elapsed();
            metrics::counter!(names::COLLECTIONS).increment(positions.len() as u64);
            metrics::histogram!(names::COLLECTION_SECONDS).record(took.as_secs_f64());
            tracing::debug!(
                range_id = %first.id,
                ranges = positions.len(),
                ?family,
                garbage_bytes,
                ms = took.as_millis() as u64,
                "garbage collected"
            );
            for replica in &replicas[positions] {
                if let Some(known) = self.found.get_mut(&replica.range) {
                    known.garbage = known.garbage.since(known.due(family, round));
                    if family == Family::Live {
                        known.worthwhile_bytes = 0;
                    }
                }
            }
        }
    }

    /// Finds how much garbage is worth a compaction of the rows of a range. Garbage is counted before compression, so by the
    /// size of the files alone a few expired rows would rewrite the whole range.
    async fn sample(&mut self, replica: &Arc<Replica>) {
        let (data, descriptor) = (self.ctx.data.clone(), replica.descriptor());
        let estimate = move || {
            let bytes_max = data.live_size(&descriptor.span).saturating_mul(COMPRESSION_MAX);
            data.estimate_bytes(&descriptor.span).map(|bytes| bytes.min(bytes_max))
        };
        let account = self.ctx.pacer.account(Class::Collection);
        match isotherm_task::blocking(move || account.measure(estimate)).await {
            Ok(Ok(bytes)) => {
                let known = self.found.entry(replica.range);
                known.and_modify(|known| known.worthwhile_bytes = bytes / SAMPLED_GARBAGE_PART);
            }
            Ok(Err(error)) => replica.disk_failed(&error),
            Err(_) => {}
        }
    }

    /// The garbage of a range, by a scan if its span is new or the sizes of its values are unknown. Returns `None` if
    /// the replica is busy or damaged: the next round tries again.
    async fn updated(&self, replica: &Arc<Replica>, round: Round) -> Option<RangeGarbage> {
        if replica.is_damaged() {
            return None;
        }
        let descriptor = replica.descriptor();
        let version = descriptor.epoch.version;
        let ((counter, last_ts), value_scan) = {
            let replica = replica.clone();
            let read =
                move || Some((replica.written_garbage()?, replica.begin_value_scan(version)));
            isotherm_task::blocking(read).await.ok()??
        };
        let known =
            self.found.get(&replica.range).copied().filter(|known| !known.was_reset(counter));
        if let Some(mut known) =
            known.filter(|known| known.version == version && value_scan.is_none())
        {
            if known.until <= round.safe_point {
                known.add(counter, last_ts);
            } else {
                known.add_hidden(counter);
            }
            return Some(known);
        }
        let (data, account) = (self.ctx.data.clone(), self.ctx.pacer.account(Class::Collection));
        let goes_on = || {
            isotherm_pacer::checkpoint();
            !isotherm_pacer::is_abandoned()
        };
        let scan = move || data.scan_garbage_while(&descriptor.span, goes_on);
        let scan = match self.may_wait(round) {
            false => isotherm_task::blocking(move || account.measure(scan)).await.ok()?,
            true => account.run(scan).await.ok()?,
        };
        metrics::counter!(names::GARBAGE_SCANS).increment(1);
        let (mut found, largest) = scan
            .inspect_err(|error| {
                replica.disk_failed(error);
                let range_id = replica.range;
                tracing::error!(%range_id, %error, "cannot scan the garbage of a range");
            })
            .ok()?;
        if let Some(generation) = value_scan {
            replica.value_sizes().end_scan(generation, largest);
        }
        // The scan takes sizes from the files, which lack what was written since the last flush.
        let recent = counter.since(known.map(|known| known.counter).unwrap_or_default());
        found += Garbage { tombstone_bytes: 0, ..recent };
        Some(RangeGarbage::new(found, counter, last_ts, version))
    }
}

/// Stores the garbage of a range if it has changed. Returns whether it did.
async fn store(replica: &Arc<Replica>, known: &mut RangeGarbage) -> bool {
    let (replica, before) = (replica.clone(), *known);
    let store = move || {
        let now = before.to_stored(replica.value_sizes().are_small());
        (before.stored != Some(now)
            && replica.store_stats(before.version, now.garbage, now.counter))
        .then_some(now)
    };
    let stored = isotherm_task::blocking(store).await.ok().flatten();
    known.stored = stored.or(known.stored);
    stored.is_some()
}

/// Makes the statistics of `ranges` durable, if their scans have taken long. Blocking.
fn flush_stats(ctx: &StoreContext, ranges: &[Arc<RangeDescriptor>]) -> Result<(), StorageError> {
    let bytes: u64 = ranges.iter().map(|range| ctx.data.live_size(&range.span)).sum();
    if bytes < FLUSHED_STATS_BYTES { Ok(()) } else { ctx.data_flushes.flush() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn garbage(history_bytes: u64, tombstone_bytes: u64) -> Garbage {
        Garbage { history_bytes, tombstone_bytes, hidden_bytes: 0 }
    }

    #[test]
    fn garbage_written_later_moves_until() {
        let mut known = RangeGarbage::new(garbage(100, 7), garbage(5, 5), Timestamp(10), 1);
        assert!(!known.was_reset(garbage(5, 6)));
        known.add(garbage(25, 6), Timestamp(30));
        assert_eq!((known.garbage, known.until), (garbage(120, 8), Timestamp(30)));
        assert!(known.was_reset(garbage(30, 0)), "the counter fell");
    }

    #[test]
    fn small_share_of_garbage_is_not_compacted() {
        assert!(plan(&[0], 0, |_| 0).is_empty());
        assert!(plan(&[99], 100, |_| 0).is_empty());
        assert_eq!(plan(&[100], 100, |_| 800).len(), 1);
        assert!(plan(&[100], 100, |_| 1000).is_empty());
    }

    #[test]
    fn neighbours_are_compacted_together_up_to_a_size() {
        let positions =
            |planned: Vec<Compaction>| planned.into_iter().map(|c| c.positions).collect::<Vec<_>>();
        assert_eq!(positions(plan(&[60, 60, 0, 60, 0, 100], 100, |_| 100)), [0..2, 5..6]);
        let half = COMPACTION_BYTES / 2;
        assert_eq!(positions(plan(&[half; 3], 100, |_| half)), [0..2, 2..3]);
    }
}
