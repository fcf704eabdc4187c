//! Which results of earlier writes a range consults.

use isotherm_types::{RangeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Other ranges whose deduplication records a range consults: those that it was split from or has absorbed
/// within the time for which results are kept.
pub const ORIGINS_MAX: usize = 4096;

/// The origin that stands for the replicas which a recovery has given up. No range has this id.
const LOST: RangeId = RangeId::META;

/// Describes which results of earlier writes the range still consults.
///
/// All of it is a function of the applied entries, so that every replica gives a retry the same reply.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionMemory {
    /// A write issued before this is refused as expired. Results at or below it are forgotten.
    pub floor: Timestamp,
    /// Ranges that this one was split from or has absorbed, and whose results up to a timestamp it consults.
    pub origins: Vec<Origin>,
    /// Weight of the deduplication records per slot of [`SessionMemory::SLOT_MS`], oldest first.
    slots: VecDeque<(u64, u32)>,
}

/// Another range whose results this one consults.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Range that wrote the results.
    pub range: RangeId,
    /// The last timestamp whose results are valid in this range too.
    pub upto: Timestamp,
}

impl SessionMemory {
    const SLOT_MS: u64 = 4096;

    /// Adds the memory of the absorbed range `from`, whose newest result is at or below `upto`.
    pub fn absorb(&mut self, right: &Self, from: RangeId, upto: Timestamp) {
        self.floor = self.floor.max(right.floor);
        let floor = self.floor;
        let origins = right.origins.iter().cloned().chain([Origin { range: from, upto }]);
        for origin in origins.filter(|o| o.upto > floor) {
            match self.origins.iter_mut().find(|o| o.range == origin.range) {
                // Both ranges consult it. Results that only one of them consulted do no harm, because a
                // result is found only by the identity of its write.
                Some(known) => known.upto = known.upto.max(origin.upto),
                None => self.origins.push(origin),
            }
        }
        for (slot, count) in &right.slots {
            match self.slots.binary_search_by_key(slot, |(slot, _)| *slot) {
                // Both halves of a split keep the whole weight, so it doubles when they are merged again.
                Ok(at) => self.slots[at].1 = self.slots[at].1.saturating_add(*count),
                Err(at) => self.slots.insert(at, (*slot, *count)),
            }
        }
        self.drop_below_floor();
    }

    /// Notes that results up to `upto` may be lost. It is stored as an origin without results, so that it follows splits
    /// and merges, and ends when the floor passes it. Only from `ClusterVersion::CONTAINMENT` on: older software would
    /// ignore it.
    pub fn note_loss(&mut self, upto: Timestamp) {
        self.absorb(&Self::default(), LOST, upto);
    }

    /// Forgets all results up to `floor`.
    pub fn raise_floor(&mut self, floor: Timestamp) {
        self.floor = self.floor.max(floor);
        self.drop_below_floor();
    }

    /// A request that was issued before this may have taken effect although it has no result here.
    pub fn complete_since(&self) -> Timestamp {
        let lost = self.origins.iter().find(|origin| origin.range == LOST);
        lost.map_or(self.floor, |lost| lost.upto.max(self.floor))
    }

    fn drop_below_floor(&mut self) {
        let floor = self.floor;
        let floor_slot = floor.physical_ms() / Self::SLOT_MS;
        while self.slots.front().is_some_and(|(slot, _)| *slot < floor_slot) {
            self.slots.pop_front();
        }
        self.origins.retain(|o| o.upto > floor);
    }

    /// Adds results of weight `count` at `ts`. Forgets results that are older than `retention_ms`, and the
    /// oldest ones while the total is above `count_max`. The latter leaves the newest `slots_min` slots,
    /// however large they are: with 2, a client has at least four seconds to retry, whatever others write.
    pub fn record(
        &mut self,
        ts: Timestamp,
        count: u32,
        retention_ms: u64,
        count_max: u32,
        slots_min: usize,
    ) {
        let slot = ts.physical_ms() / Self::SLOT_MS;
        match self.slots.back_mut() {
            Some((last, n)) if *last == slot => *n = n.saturating_add(count),
            _ => self.slots.push_back((slot, count)),
        }
        self.floor = self.floor.max(ts.minus_ms(retention_ms));
        let mut total: u64 = self.slots.iter().map(|(_, n)| u64::from(*n)).sum();
        while total > u64::from(count_max) && self.slots.len() > slots_min {
            let (slot, n) = self.slots.pop_front().expect("more than one slot");
            total -= u64::from(n);
            self.floor = self.floor.max(Timestamp::from_physical_ms((slot + 1) * Self::SLOT_MS));
        }
        self.drop_below_floor();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absorbed_session_memory_is_cut_at_the_higher_floor() {
        let at = |ms| Timestamp::from_physical_ms(ms);
        let (mut left, mut right) = (SessionMemory::default(), SessionMemory::default());
        left.record(at(100_000), 10, 60_000, 1000, 1);
        right.record(at(100_000), 5, 60_000, 1000, 1);
        right.record(at(130_000), 7, 60_000, 1000, 1);
        right.origins.push(Origin { range: RangeId(9), upto: at(65_000) });
        right.origins.push(Origin { range: RangeId(8), upto: at(90_000) });
        left.origins.push(Origin { range: RangeId(8), upto: at(80_000) });
        left.absorb(&right, RangeId(2), at(131_000));
        assert_eq!(left.floor, at(70_000));
        let kept: Vec<_> = left.origins.iter().map(|o| (o.range.get(), o.upto)).collect();
        assert_eq!(kept, [(8, at(90_000)), (2, at(131_000))]);
        let total: u32 = left.slots.iter().map(|(_, n)| n).sum();
        assert_eq!(total, 22);
        assert!(left.slots.iter().is_sorted());
    }

    #[test]
    fn repeated_splits_and_merges_do_not_overflow_the_weight() {
        let at = Timestamp::from_physical_ms;
        let mut memory = SessionMemory::default();
        memory.record(at(100_000), 20_000, 60_000, 100_000, 2);
        for range in 2..42 {
            let child = memory.clone();
            memory.absorb(&child, RangeId(range), at(100_000));
        }
        memory.record(at(100_001), 1, 60_000, 100_000, 2);
        assert_eq!(memory.slots, [(100_000 / 4096, u32::MAX)]);
        assert!(memory.floor < at(100_000), "the results are still consulted");
    }

    #[test]
    fn session_memory_is_bounded_by_age_and_weight() {
        let at = |ms| Timestamp::from_physical_ms(ms);
        let mut memory = SessionMemory::default();
        memory.record(at(100_000), 10, 60_000, 100, 1);
        assert_eq!(memory.floor, at(40_000));
        memory.record(at(110_000), 95, 60_000, 100, 1);
        assert_eq!(memory.floor, at((100_000 / 4096 + 1) * 4096), "the older slot is forgotten");
        memory.record(at(111_000), 200, 60_000, 100, 1);
        assert!(memory.floor < at(111_000), "the newest slot is always kept");
        let floor = memory.floor;
        memory.record(at(111_000 + 4096), 200, 60_000, 100, 2);
        assert_eq!(memory.floor, floor, "with two slots, the one before it is kept too");
    }
}
