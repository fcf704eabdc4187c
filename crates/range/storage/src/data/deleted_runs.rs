//! The long runs of tombstones that scans have met, so that later ones can seek past them. Only in memory.
//!
//! A *run* is an interval of `live` that has only tombstones. A scan cannot know what was written since its snapshot, so the
//! first one only registers the run. From then on every write cuts its key out. A scan whose snapshot is younger than the
//! registration *proves* what is left, and scans with still younger snapshots skip it.

use isotherm_types::Timestamp;
use parking_lot::RwLock;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Fewer tombstones are not worth a run.
pub(super) const ROWS_MIN: u64 = 128;
/// Most runs that are kept. Beyond that, the shortest ones are forgotten.
const RUNS_MAX: usize = 512;
/// Neighbours are joined only at this age, because the result is of no use to a reader that is older than either.
const JOINED_AFTER: Duration = Duration::from_secs(1);
/// Runs slow down every write a little, and compactions drop their tombstones in the end.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone)]
struct Run {
    keys: Range<Vec<u8>>,
    /// No tombstone is newer.
    newest: Timestamp,
    /// An estimate.
    rows: u64,
    is_proven: bool,
    /// The value of the clock, and the time, from which on it is registered or proven.
    since: (u64, Instant),
}

/// Where a scan can continue.
pub(super) struct Skip {
    pub keys: Range<Vec<u8>>,
    /// No skipped tombstone is newer.
    pub newest: Timestamp,
}

/// The runs of an engine.
#[derive(Default)]
pub(super) struct DeletedRuns {
    /// Ascending, and without overlaps.
    runs: RwLock<Vec<Run>>,
    /// Orders snapshots and the changes of runs.
    clock: AtomicU64,
}

impl DeletedRuns {
    /// To be read before a snapshot is taken.
    pub fn clock(&self) -> u64 {
        self.clock.load(Ordering::SeqCst)
    }

    /// The keys around `key` that have no value for a read at `at`, in a snapshot with this `clock`.
    pub fn around(&self, key: &[u8], at: Timestamp, clock: u64) -> Option<Skip> {
        let runs = self.runs.read();
        let is_usable = |run: &Run| run.is_proven && run.since.0 <= clock && run.newest <= at;
        let found = position(&runs, key).filter(|found| is_usable(&runs[*found]))?;
        let are_joined =
            |pair: &&[Run]| pair[0].keys.end == pair[1].keys.start && pair.iter().all(is_usable);
        let first = found - runs[..=found].windows(2).rev().take_while(are_joined).count();
        let last = found + runs[found..].windows(2).take_while(are_joined).count();
        let newest = runs[first..=last].iter().map(|run| run.newest).max()?;
        Some(Skip { keys: runs[first].keys.start.clone()..runs[last].keys.end.clone(), newest })
    }

    /// Notes that a snapshot with this `clock` has only tombstones in `keys`. `rows` is their number.
    pub fn note(&self, keys: Range<Vec<u8>>, rows: u64, newest: Timestamp, clock: u64) {
        let mut runs = self.runs.write();
        let since = (self.clock.fetch_add(1, Ordering::SeqCst) + 1, Instant::now());
        let found = |keys: Range<Vec<u8>>, is_proven| Run { keys, newest, rows, is_proven, since };
        let (mut all, mut left) = (Vec::with_capacity(runs.len() + 2), keys.clone());
        for run in runs.drain(..) {
            let common = keys.start.clone().max(run.keys.start.clone())
                ..keys.end.clone().min(run.keys.end.clone());
            if common.is_empty() {
                all.push(run);
                continue;
            }
            all.push(found(left.start..common.start.clone(), false));
            left.start = common.end.clone();
            if run.is_proven || run.since.0 > clock {
                all.push(run);
            } else {
                all.push(Run { keys: run.keys.start.clone()..common.start.clone(), ..run });
                all.push(Run { keys: common.end.clone()..run.keys.end.clone(), ..run });
                all.push(found(common, true));
            }
        }
        all.push(found(left, false));
        all.retain(|run| !run.keys.is_empty());
        all.sort_unstable_by(|a, b| a.keys.start.cmp(&b.keys.start));
        all.dedup_by(join);
        *runs = all;
        shorten(&mut runs);
    }

    /// Cuts out `keys`. To be called after they were written, and before a reader needs them.
    pub fn cut<'a>(&self, keys: impl Iterator<Item = &'a [u8]>) {
        let runs = self.runs.read();
        if runs.is_empty() {
            return;
        }
        let met: Vec<&[u8]> = keys.filter(|key| position(&runs, key).is_some()).collect();
        drop(runs);
        if met.is_empty() {
            return;
        }
        let mut runs = self.runs.write();
        for key in met {
            let Some(at) = position(&runs, key) else { continue };
            let Run { keys, rows, .. } = &runs[at];
            let halves = [keys.start.clone()..key.to_vec(), after(key)..keys.end.clone()];
            let halves = halves.map(|keys| Run { keys, rows: rows / 2, ..runs[at] });
            runs.splice(
                at..=at,
                halves.into_iter().filter(|run| run.rows >= ROWS_MIN && !run.keys.is_empty()),
            );
            shorten(&mut runs);
        }
    }

    /// Forgets all runs, after rows were added that did not pass [`Self::cut`].
    pub fn clear(&self) {
        self.runs.write().clear();
    }

    /// To be called now and then.
    pub fn forget_old(&self) {
        self.runs.write().retain(|run| run.since.1.elapsed() < FORGOTTEN_AFTER);
    }
}

/// The lowest key above `key`.
pub(super) fn after(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

fn position(runs: &[Run], key: &[u8]) -> Option<usize> {
    let at = runs.partition_point(|run| &run.keys.end[..] <= key);
    (&runs.get(at)?.keys.start[..] <= key).then_some(at)
}

/// Makes `right` a part of `left`, if that is possible.
fn join(right: &mut Run, left: &mut Run) -> bool {
    let may_join = |run: &Run| run.is_proven && run.since.1.elapsed() >= JOINED_AFTER;
    let are_joined = left.keys.end == right.keys.start && may_join(left) && may_join(right);
    if are_joined {
        left.keys.end = std::mem::take(&mut right.keys.end);
        (left.newest, left.since) = (left.newest.max(right.newest), left.since.max(right.since));
        left.rows = left.rows.saturating_add(right.rows);
    }
    are_joined
}

fn shorten(runs: &mut Vec<Run>) {
    while runs.len() > RUNS_MAX {
        let shortest = (0..runs.len()).min_by_key(|at| runs[*at].rows);
        runs.remove(shortest.unwrap_or_default());
    }
}
