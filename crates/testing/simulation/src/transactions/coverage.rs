//! What the lives of a run have covered together. A run in which too little has happened proves nothing, and fails.

use isotherm_jepsen::lives::{Counts, Summary};
use isotherm_jepsen::watches::CHANGE;
use std::fmt;

/// The least numbers in a hundred lives. They are far below the averages, so that chance does not fail a short run.
const MINIMUMS: &[(&str, u64)] = &[
    ("commit across ranges", 400),
    ("commit in one range", 50),
    ("failed guard", 15),
    ("aborted attempt", 15),
    ("blocked request", 15),
    ("queued result", 4),
    ("abort by a resolver", 8),
    ("commit found by a resolver", 4),
    ("commit found by a repetition", 4),
    ("prepare after its commit", 1),
    ("sweep", 15),
    ("dead coordinator", 15),
    ("history with all cases", 15),
    ("split with intents or records", 1),
    ("merge with intents or records", 1),
    ("installed snapshot", 4),
    ("wake of a replica", 4),
    ("row from cached columns", 15),
    ("split", 6),
    ("merge", 6),
    ("move", 6),
    ("transfer", 6),
    ("kill", 3),
    ("power loss", 3),
    ("pause", 3),
    ("clock", 3),
    ("cut", 3),
    ("cut one way", 3),
    ("cut from peers", 3),
    ("slow link", 3),
];

/// A run with fewer lives lacks a workload, and has no minimums.
const LIVES_MIN: u64 = 5;

/// The sums over the lives that have passed.
#[derive(Default)]
pub struct Coverage {
    lives: u64,
    operations: u64,
    pub counts: Counts,
}

impl Coverage {
    /// Adds a life.
    pub fn add(&mut self, life: &Summary) {
        self.lives += 1;
        self.operations += life.operations;
        for (name, count) in &life.events {
            *self.counts.entry(name.clone()).or_default() += count;
        }
    }

    /// Whether watchers have had fewer changes than there were lives. In a single life, faults can delay their first snapshot to its end.
    pub fn lacks_changes(&self) -> bool {
        self.lives >= LIVES_MIN && self.counts.get(CHANGE).copied().unwrap_or(0) < self.lives
    }

    /// The events that were too rare.
    pub fn thin(&self) -> Vec<&'static str> {
        self.rows().filter(|(_, count, least)| count < least).map(|(name, ..)| name).collect()
    }

    /// Name, number and minimum of each event.
    fn rows(&self) -> impl Iterator<Item = (&'static str, u64, u64)> {
        let lives = if self.lives < LIVES_MIN { 0 } else { self.lives };
        MINIMUMS.iter().map(move |&(name, least)| {
            (name, self.counts.get(name).copied().unwrap_or(0), least * lives / 100)
        })
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:<32}{:>9}", "operation", self.operations)?;
        self.rows().try_for_each(|(name, count, least)| {
            writeln!(f, "{name:<32}{count:>9}  at least {least}")
        })
    }
}
