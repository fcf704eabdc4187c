//! The unfinished transactions of the ranges that this node leads.

use super::Store;
use crate::metrics as names;
use crate::replica::{RangeWaits, Replica, Unfinished};
use isotherm_memory::Pool;
use isotherm_rangestate::locks::LockMemory;

/// Number of transactions at which a report takes no further range.
const UNFINISHED_MAX: usize = 8000;

impl Store {
    /// The transactions that need a recovery. Call it several times per second: an idle range measures their age from
    /// the first call that finds them. Also updates the gauges of transactions, and divides their memory.
    pub fn unfinished_transactions(&self) -> Unfinished {
        let mut replicas = self.replicas.select(Replica::has_transactions);
        set_gauges(&if replicas.is_empty() { Vec::new() } else { self.transaction_waits() });
        let used = replicas.iter().map(|replica| replica.lock_memory());
        Pool::Intents.report(used.map(|of| (of.open_bytes + of.queued_bytes) as usize).sum());
        let share = |part: fn(LockMemory) -> u64| {
            let used = replicas.iter().map(|replica| part(replica.lock_memory())).collect();
            fair_share(used, self.ctx.tuning.intent_memory_bytes as u64 / 2)
        };
        let (open_bytes, queued_bytes) = (share(|of| of.open_bytes), share(|of| of.queued_bytes));
        *self.ctx.lock_share.write() = Some(LockMemory { open_bytes, queued_bytes });
        // So that every range gets its turn while reports are full.
        fastrand::shuffle(&mut replicas);
        let mut all = Unfinished::default();
        for replica in replicas {
            replica.add_unfinished(&mut all);
            if all.undecided.len() + all.committed.len() + all.aborted.len() >= UNFINISHED_MAX {
                break;
            }
        }
        all
    }

    /// The led ranges that have intents or records, by id.
    pub fn transaction_waits(&self) -> Vec<RangeWaits> {
        let mut led = self.replicas.select(|r| r.has_transactions() && r.leadership().is_some());
        led.sort_by_key(|replica| replica.range);
        led.iter().map(|replica| replica.transaction_waits()).collect()
    }
}

/// The most that a range may use, so that all fit into `budget`. Small ranges keep what they have `used`, and the others
/// divide the rest equally (max-min fairness).
fn fair_share(mut used: Vec<u64>, budget: u64) -> u64 {
    used.sort_unstable();
    let mut left = budget;
    for (position, bytes) in used.iter().enumerate() {
        let share = left / (used.len() - position) as u64;
        if *bytes > share {
            return share;
        }
        left -= bytes;
    }
    budget
}

fn set_gauges(ranges: &[RangeWaits]) {
    let sum = |of: fn(&RangeWaits) -> u64| ranges.iter().map(of).sum::<u64>() as f64;
    metrics::gauge!(names::TRANSACTION_INTENTS).set(sum(|r| r.intents));
    metrics::gauge!(names::TRANSACTION_RECORDS).set(sum(|r| r.records));
    metrics::gauge!(names::TRANSACTION_WAITING_REQUESTS)
        .set(sum(|r| r.parked_writes + r.waiting_reads));
    let oldest_ms = ranges.iter().map(|r| r.oldest_ms).max().unwrap_or(0);
    metrics::gauge!(names::TRANSACTION_OLDEST_INTENT_SECONDS).set(oldest_ms as f64 / 1000.0);
}
