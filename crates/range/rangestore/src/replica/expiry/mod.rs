//! Rows with deadlines. `store/expiry` decides when a replica sweeps them and when it scans for them.

mod deadline_scan;
mod overflow;
mod sweep;

use super::Replica;
use isotherm_rangestate::state::Deadlines;
use isotherm_storage::DeadlineFile;
use isotherm_types::Timestamp;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Time before the horizon at which a refill begins, so that indexes go on answering.
pub const REFILL_LEAD_MS: u64 = 30_000;

/// Expiry state of one replica.
pub struct Expiry {
    /// The deadlines of the applied state, readable without its lock.
    deadlines: Arc<Deadlines>,
    /// Held during a sweep, so that concurrent reads do not sweep the same rows.
    sweeping: tokio::sync::Mutex<()>,
    /// Bytes that the last sweep would have taken, if it was postponed for lack of disk space.
    postponed_sweep: AtomicU64,
    /// What has overflowed from `deadlines`. It is taken out while it is read or written.
    file: parking_lot::Mutex<Option<DeadlineFile>>,
    /// How often an overflow has ended, and its file was closed.
    ended_overflows: AtomicU64,
}

impl Expiry {
    pub fn new(deadlines: Arc<Deadlines>) -> Self {
        let (sweeping, postponed_sweep, file, ended_overflows) = Default::default();
        Self { deadlines, sweeping, postponed_sweep, file, ended_overflows }
    }
}

impl Replica {
    /// The earliest deadlines of the rows.
    pub(crate) fn deadlines(&self) -> &Deadlines {
        &self.expiry.deadlines
    }

    /// Whether it lacks deadlines that are due soon, only because it has restarted or installed a snapshot. As a leader, it would
    /// scan the range for every watch and total until it has found them.
    pub(crate) fn awaits_deadlines(&self, now: Timestamp) -> bool {
        let status = self.deadlines().status();
        status.is_restored && status.horizon.minus_ms(REFILL_LEAD_MS) <= now
    }
}
