//! Counters that the read and write paths update.

use super::{Demand, Sampler, ScannedRows};
use isotherm_rangestate::command::WriteRequest;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::Key;
use isotherm_types::load::RangeCost;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

/// Cost of one operation for the leader, in units of one point read. Measured with eight ranges on three
/// nodes that share two cores: six times as many gets as puts per second, and the
/// leader carries about half of the cost of a put.
mod cost {
    pub const READ: f64 = 1.0;
    pub const WRITE: f64 = 3.0;
    /// A write at a follower.
    pub const FOLLOWED_WRITE: f64 = 1.5;
    /// A log entry without its writes: its messages, syncs and tasks cost as much as about 20 writes.
    pub const ENTRY: f64 = 20.0 * WRITE;
    pub const FOLLOWED_ENTRY: f64 = 20.0 * FOLLOWED_WRITE;
    pub const SCANNED_ROW: f64 = 0.02;
    /// Moving 8 KiB costs about as much as a read.
    pub const BYTE: f64 = 1.0 / 8192.0;
}

/// Counters of one replica since its creation. Only differences between two points in time are meaningful.
#[derive(Debug)]
pub struct LoadCounters {
    /// When the replica was created.
    pub created: Instant,
    reads: AtomicU64,
    scanned: AtomicU64,
    /// Rows of scans that were offered to the sampler.
    offered: AtomicU64,
    writes: AtomicU64,
    entries: AtomicU64,
    applies: AtomicU64,
    appends: AtomicU64,
    futile: AtomicU64,
    refused: AtomicU64,
    bytes: AtomicU64,
    /// Highest key written so far. A write above it is an append.
    highest: Mutex<Key>,
    /// Sample of the keys.
    pub sampler: Sampler,
    /// The readers of each key.
    pub demand: Demand,
}

impl Default for LoadCounters {
    fn default() -> Self {
        Self {
            created: Instant::now(),
            reads: AtomicU64::default(),
            scanned: AtomicU64::default(),
            offered: AtomicU64::default(),
            writes: AtomicU64::default(),
            entries: AtomicU64::default(),
            applies: AtomicU64::default(),
            appends: AtomicU64::default(),
            futile: AtomicU64::default(),
            refused: AtomicU64::default(),
            bytes: AtomicU64::default(),
            highest: Mutex::default(),
            sampler: Sampler::default(),
            demand: Demand::default(),
        }
    }
}

/// Values of the counters at one point in time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counted {
    /// Keys that were read one by one.
    pub reads: u64,
    /// Rows that scans and aggregates examined.
    pub scanned: u64,
    /// Rows of scans that were offered to the sampler.
    pub offered: u64,
    /// Applied write operations.
    pub writes: u64,
    /// Proposed entries with writes.
    pub entries: u64,
    /// Times that writes were applied. At a follower, that stands for its entries.
    pub applies: u64,
    /// Writes of keys above all that were written before.
    pub appends: u64,
    /// Applied write operations that had no effect. Only a leader counts them.
    pub futile: u64,
    /// Operations that were refused because of overload.
    pub refused: u64,
    /// Bytes in and out.
    pub bytes: u64,
}

impl LoadCounters {
    /// Counts reads of `keys`, which returned `bytes` bytes in total.
    pub fn note_reads<'a>(&self, keys: impl ExactSizeIterator<Item = &'a Key>, bytes: usize) {
        self.reads.fetch_add(keys.len() as u64, Ordering::Relaxed);
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.sampler.offer(keys, cost::READ);
    }

    /// Counts a part of a scan or an aggregate that examined `rows` rows, of which `seen` is a sample. The
    /// sampled rows share its cost, since no single key of a span causes it. Without any row no key is
    /// charged.
    pub fn note_scan(&self, rows: u64, bytes: u64, seen: &ScannedRows) {
        self.scanned.fetch_add(rows, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        let keys = seen.kept();
        self.offered.fetch_add(keys.len() as u64, Ordering::Relaxed);
        let cost = cost::READ + cost::SCANNED_ROW * rows as f64;
        self.sampler.offer_scanned(keys.iter(), cost / keys.len().max(1) as f64);
    }

    /// Counts one entry with writes of `keys` that the leader is about to propose.
    pub fn note_proposed<'a>(&self, keys: impl Iterator<Item = &'a Key>) {
        let mut appends = 0;
        {
            let mut highest = self.highest.lock();
            for key in keys.filter(|key| **key > *highest).collect::<Vec<_>>() {
                if *key > *highest {
                    // Copied, because a slice would keep the whole message of the request in memory.
                    *highest = Key::copy_from_slice(key);
                    appends += 1;
                }
            }
        }
        self.entries.fetch_add(1, Ordering::Relaxed);
        self.appends.fetch_add(appends, Ordering::Relaxed);
    }

    /// Samples the keys of a request that the leader is about to propose.
    pub fn sample_write(&self, write: &WriteRequest) {
        match write.as_step() {
            Some(TxnStep::Prepare { ops, .. } | TxnStep::Commit { ops, .. }) => {
                self.sampler.offer_transaction(ops.iter().map(|op| op.op.key()), cost::WRITE);
            }
            None | Some(TxnStep::Remove { .. }) => self.sampler.offer(write.keys(), cost::WRITE),
            Some(_) => {}
        }
    }

    /// Counts the operations that `write` shows to be without effect: its own if it `was_blocked`, or those of the
    /// aborted transaction that it resolves. They are usually tried again, and must not pass for more throughput.
    pub fn note_futile(&self, write: &WriteRequest, was_blocked: bool) {
        let ops = match write.as_step() {
            Some(TxnStep::Resolve { commit: None, keys, .. }) => keys.len(),
            Some(step) if was_blocked => step.ops().len(),
            None if was_blocked => write.ops.len(),
            _ => return,
        };
        self.futile.fetch_add(ops as u64, Ordering::Relaxed);
    }

    /// Counts applied operations, on the leader and on followers.
    pub fn note_applied(&self, ops: u64, bytes: u64) {
        self.applies.fetch_add(u64::from(ops > 0), Ordering::Relaxed);
        self.writes.fetch_add(ops, Ordering::Relaxed);
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Counts an operation that was refused because of overload. It is demand as well.
    pub fn note_refused(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// The current values.
    pub fn counted(&self) -> Counted {
        Counted {
            reads: self.reads.load(Ordering::Relaxed),
            scanned: self.scanned.load(Ordering::Relaxed),
            offered: self.offered.load(Ordering::Relaxed),
            writes: self.writes.load(Ordering::Relaxed),
            entries: self.entries.load(Ordering::Relaxed),
            applies: self.applies.load(Ordering::Relaxed),
            appends: self.appends.load(Ordering::Relaxed),
            futile: self.futile.load(Ordering::Relaxed),
            refused: self.refused.load(Ordering::Relaxed),
            bytes: self.bytes.load(Ordering::Relaxed),
        }
    }
}

impl Counted {
    /// Differences to `earlier`.
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            reads: self.reads.saturating_sub(earlier.reads),
            scanned: self.scanned.saturating_sub(earlier.scanned),
            offered: self.offered.saturating_sub(earlier.offered),
            writes: self.writes.saturating_sub(earlier.writes),
            entries: self.entries.saturating_sub(earlier.entries),
            applies: self.applies.saturating_sub(earlier.applies),
            appends: self.appends.saturating_sub(earlier.appends),
            futile: self.futile.saturating_sub(earlier.futile),
            refused: self.refused.saturating_sub(earlier.refused),
            bytes: self.bytes.saturating_sub(earlier.bytes),
        }
    }

    /// Cost of the served operations, in units of a point read.
    pub fn units(&self, is_leader: bool) -> f64 {
        let write = if is_leader { cost::WRITE } else { cost::FOLLOWED_WRITE };
        let entries = if is_leader {
            self.entries as f64 * cost::ENTRY
        } else {
            self.applies as f64 * cost::FOLLOWED_ENTRY
        };
        self.read_units() + entries + self.writes as f64 * write + self.bytes as f64 * cost::BYTE
    }

    fn read_units(&self) -> f64 {
        self.reads as f64 * cost::READ + self.scanned as f64 * cost::SCANNED_ROW
    }

    /// What a leader spent its CPU on, if these are the operations of the last `seconds`.
    pub fn leader_cost(&self, cores_per_unit: f64, seconds: f64) -> RangeCost {
        let (reads, writes) = (self.read_units(), self.writes as f64 * cost::WRITE);
        // Bytes are not counted by direction, so reads and writes share them.
        let with_bytes = 1.0 + self.bytes as f64 * cost::BYTE / (reads + writes).max(1.0);
        RangeCost {
            entries: self.entries as f64 / seconds,
            entry_cores: self.entries as f64 * cost::ENTRY * cores_per_unit,
            write_cores: writes * with_bytes * cores_per_unit,
            read_cores: reads * with_bytes * cores_per_unit,
            futile_writes: self.futile as f64 / seconds,
        }
    }

    /// Cost that refused and queued operations would have had. All of them are priced as writes, since only
    /// writes queue.
    pub fn unserved_units(&self, queued: u64) -> f64 {
        (self.refused + queued) as f64 * cost::WRITE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scan_cost_is_spread_over_the_sampled_rows() {
        let load = LoadCounters::default();
        let mut seen = ScannedRows::default();
        (0..1_000).for_each(|n: u32| seen.see(&n.to_be_bytes()));
        load.note_scan(1_000, 0, &seen);
        let sample = load.sampler.sample();
        let all: f64 = sample.iter().map(|taken| taken.weight).sum();
        assert!((all - 21.0).abs() < 1e-9, "one read and a thousand rows cost {all}");
        assert!(sample.iter().all(|taken| taken.is_scanned && taken.weight < all / 10.0));
        // A scan without any row samples no key.
        let load = LoadCounters::default();
        load.note_scan(0, 0, &ScannedRows::default());
        assert!(load.sampler.sample().is_empty());
    }

    #[test]
    fn same_writes_cost_more_in_thin_entries() {
        let [thin, wide] = [2_usize, 200].map(|width| {
            let (load, keys) = (LoadCounters::default(), vec![Key::from("k"); 200]);
            for entry in keys.chunks(width) {
                load.note_proposed(entry.iter());
                load.note_applied(width as u64, 100 * width as u64);
            }
            load.counted()
        });
        for is_leader in [true, false] {
            assert!(thin.units(is_leader) > 5.0 * wide.units(is_leader));
        }
        let cost = thin.leader_cost(1.0, 2.0);
        assert_eq!(cost.entries, 50.0);
        assert!((cost.cores() - thin.units(true)).abs() < 1e-6, "{cost:?}");
    }

    #[test]
    fn highest_key_is_copied_out_of_its_request() {
        let (request, load) = (bytes::Bytes::from(vec![7; 1 << 20]), LoadCounters::default());
        load.note_proposed([&request.slice(..8)].into_iter());
        assert_eq!(load.counted().appends, 1);
        assert!(request.is_unique(), "the key keeps the request in memory");
    }
}
