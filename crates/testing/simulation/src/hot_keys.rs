//! How many reads of the workload `register` have shared a request or gone through a relay.
//!
//! A single life may have no relay, for example if its keys cool down in every idle period. A longer run without any proves
//! nothing about them, and fails.

use isotherm_jepsen::hot_reads::HotReads;
use isotherm_jepsen::lives::{Counts, Summary};
use isotherm_telemetry::MetricsHandle;
use std::fmt;

const SHARED: &str = "shared read";
const RELAYED: &str = "relayed read";
/// Least number of lives with hot keys from which a run must average one read of each kind per life.
const LIVES_MIN: u64 = 15;

/// Adds the numbers of this life to its `events`.
pub fn count(events: &mut Counts) {
    let reads = HotReads::of(&MetricsHandle::install().render());
    events.insert(SHARED.to_owned(), reads.shared);
    events.insert(RELAYED.to_owned(), reads.relayed);
}

/// The sums over the lives with hot keys that have passed.
#[derive(Default)]
pub struct HotCoverage {
    pub lives: u64,
    reads: HotReads,
}

impl HotCoverage {
    /// Adds a life, if it had hot keys.
    pub fn add(&mut self, life: &Summary) {
        if let Some((shared, relayed)) = life.events.get(SHARED).zip(life.events.get(RELAYED)) {
            self.lives += 1;
            self.reads.shared += shared;
            self.reads.relayed += relayed;
        }
    }

    /// Whether reads of one kind were too rare.
    pub fn is_thin(&self) -> bool {
        self.lives >= LIVES_MIN && self.reads.shared.min(self.reads.relayed) < self.lives
    }
}

impl fmt::Display for HotCoverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (lives, HotReads { shared, relayed }) = (self.lives, self.reads);
        write!(f, "{lives} seeds with hot keys: {shared} shared and {relayed} relayed reads")
    }
}
