//! Which keys were read without a timestamp since the last quorum round of the oracle (ADR 0001).
//!
//! A write that a get has missed must lie above every write that was acknowledged before that get. The get learns no timestamp, so
//! only a round that began after it ensures that.

use foldhash::fast::FixedState;
use std::hash::BuildHasher;
use std::sync::atomic::{AtomicU64, Ordering};

/// Keys share these slots by their hash. A collision only costs a round.
const SLOTS: usize = 1 << 14;

/// The number of a quorum round that this node has asked for.
#[derive(Debug, Clone, Copy)]
pub struct RoundNumber(u64);

/// The gets of a node, in the order of its rounds.
pub struct LatestGets {
    begun: AtomicU64,
    succeeded: AtomicU64,
    /// For each slot, the number of rounds that had begun before its last get.
    slots: Box<[AtomicU64]>,
}

impl Default for LatestGets {
    fn default() -> Self {
        let slots = (0..SLOTS).map(|_| AtomicU64::new(0)).collect();
        Self { begun: AtomicU64::new(0), succeeded: AtomicU64::new(0), slots }
    }
}

impl LatestGets {
    /// Called before a round is requested.
    pub fn begin_round(&self) -> RoundNumber {
        RoundNumber(self.begun.fetch_add(1, Ordering::SeqCst) + 1)
    }

    /// Called when `round` has succeeded, and the node knows its timestamp.
    pub fn end_round(&self, round: RoundNumber) {
        self.succeeded.fetch_max(round.0, Ordering::SeqCst);
    }

    /// Called before a get looks for the pending writes of `key`.
    pub fn note(&self, key: &[u8]) {
        self.slot(key).fetch_max(self.begun.load(Ordering::SeqCst), Ordering::SeqCst);
    }

    /// Whether no round has both begun and succeeded since the last get of `key`. Once a write of `key` is pending, further gets
    /// wait for it.
    pub fn needs_round(&self, key: &[u8]) -> bool {
        self.slot(key).load(Ordering::SeqCst) >= self.succeeded.load(Ordering::SeqCst)
    }

    fn slot(&self, key: &[u8]) -> &AtomicU64 {
        // A fixed seed keeps the simulation deterministic.
        &self.slots[FixedState::default().hash_one(key) as usize % SLOTS]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn get_is_covered_only_by_a_round_that_began_after_it() {
        let gets = LatestGets::default();
        let earlier = gets.begin_round();
        gets.note(b"k");
        gets.end_round(earlier);
        let later = gets.begin_round();
        assert!(gets.needs_round(b"k"));
        assert!((0..10_u8).any(|other| !gets.needs_round(&[other])));
        gets.end_round(later);
        assert!(!gets.needs_round(b"k"));
    }
}
