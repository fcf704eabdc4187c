//! Slots for incoming snapshots, so that no snapshot is produced that the receiver would refuse.
//!
//! The sender first takes one of its own slots (`snapshots_at_once`), which limits the concurrent exports;
//! each export produces one file of `snapshot_file_bytes` at a time. Then it requests a slot of the receiver
//! (`replica/snapshot/send.rs`). The receiver reserves it for a few seconds, until the snapshot arrives. The
//! sender reads and writes data only after that.

use isotherm_types::RangeId;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How long a slot is reserved for a snapshot that does not arrive.
const RESERVATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Slot of one snapshot, released on drop.
pub type SnapshotSlot = OwnedSemaphorePermit;

/// Slots for incoming snapshots.
#[derive(Debug)]
pub struct SnapshotSlots {
    free: Arc<Semaphore>,
    /// Reserved slots that were not taken yet, and when the reservation expires.
    reserved: Mutex<HashMap<RangeId, (SnapshotSlot, Instant)>>,
}

impl SnapshotSlots {
    /// Creates `count` free slots.
    pub fn new(count: usize) -> Self {
        Self { free: Arc::new(Semaphore::new(count)), reserved: Mutex::default() }
    }

    fn acquire(
        &self,
        reserved: &mut HashMap<RangeId, (SnapshotSlot, Instant)>,
        now: Instant,
    ) -> Option<SnapshotSlot> {
        reserved.retain(|_, (_, until)| now < *until);
        self.free.clone().try_acquire_owned().ok()
    }

    /// Reserves a slot for a snapshot of `range` until [`RESERVATION_TIMEOUT`] after `now`. Returns `false`
    /// if none is free.
    pub fn reserve(&self, range: RangeId, now: Instant) -> bool {
        let mut reserved = self.reserved.lock();
        let slot = match reserved.remove(&range) {
            Some((slot, _)) => Some(slot),
            None => self.acquire(&mut reserved, now),
        };
        let Some(slot) = slot else { return false };
        reserved.insert(range, (slot, now + RESERVATION_TIMEOUT));
        true
    }

    /// The slot for an incoming snapshot of `range`. A sender of an older version reserved none and gets a
    /// free one.
    pub fn take(&self, range: RangeId, now: Instant) -> Option<SnapshotSlot> {
        let mut reserved = self.reserved.lock();
        match reserved.remove(&range) {
            Some((slot, _)) => Some(slot),
            None => self.acquire(&mut reserved, now),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservation_takes_a_slot_until_it_expires() {
        let (snapshot_slots, now) = (SnapshotSlots::new(2), Instant::now());
        assert!(snapshot_slots.reserve(RangeId(1), now) && snapshot_slots.reserve(RangeId(1), now));
        assert!(
            snapshot_slots.reserve(RangeId(2), now) && !snapshot_slots.reserve(RangeId(3), now)
        );
        assert!(snapshot_slots.take(RangeId(3), now).is_none(), "no slot was reserved for it");
        let first = snapshot_slots.take(RangeId(1), now);
        assert!(first.is_some() && !snapshot_slots.reserve(RangeId(3), now));
        drop(first);
        assert!(snapshot_slots.reserve(RangeId(3), now));
        assert!(!snapshot_slots.reserve(RangeId(4), now));
        // None of the snapshots arrived.
        let later = now + RESERVATION_TIMEOUT;
        assert!(
            snapshot_slots.reserve(RangeId(4), later)
                && snapshot_slots.take(RangeId(5), later).is_some()
        );
    }
}
