//! The unfinished transactions of the ranges that this node leads.

use super::Store;
use crate::metrics as names;
use crate::replica::{RangeWaits, Replica, Unfinished};

/// A report takes no further range when it has so many transactions.
const UNFINISHED_MAX: usize = 8000;

impl Store {
    /// The transactions that need a recovery. Call it several times per second: an idle range measures their age from
    /// the first call that finds them. Also updates the gauges of transactions.
    pub fn unfinished_transactions(&self) -> Unfinished {
        let mut replicas = self.replicas.select(Replica::has_transactions);
        set_gauges(&if replicas.is_empty() { Vec::new() } else { self.transaction_waits() });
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

fn set_gauges(ranges: &[RangeWaits]) {
    let sum = |of: fn(&RangeWaits) -> u64| ranges.iter().map(of).sum::<u64>() as f64;
    metrics::gauge!(names::TRANSACTION_INTENTS).set(sum(|r| r.intents));
    metrics::gauge!(names::TRANSACTION_RECORDS).set(sum(|r| r.records));
    metrics::gauge!(names::TRANSACTION_WAITING_REQUESTS)
        .set(sum(|r| r.parked_writes + r.waiting_reads));
    let oldest_ms = ranges.iter().map(|r| r.oldest_ms).max().unwrap_or(0);
    metrics::gauge!(names::TRANSACTION_OLDEST_INTENT_SECONDS).set(oldest_ms as f64 / 1000.0);
}
