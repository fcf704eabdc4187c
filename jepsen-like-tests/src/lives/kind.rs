//! The kinds of lives, and which of them a seed has in a run of all.

/// What happens in a life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Plot {
    /// Random faults and changes of ranges.
    Plain,
    /// Processes are lost for good.
    Losses,
    /// An operator makes a mistake.
    Mistakes,
    /// A quorum, room for intents or disk space is lacking.
    Shortages,
    /// Constraints, counters and bounds change beside writers.
    Tables,
    /// Clients use transactions and expiry under faults.
    Transactions,
    /// One of three zones has a lasting fault.
    Zones,
}

/// A kind of life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Kind {
    /// Its name in the record.
    pub name: &'static str,
    /// What happens.
    pub plot: Plot,
    /// Whether watchers follow the changes.
    pub has_watches: bool,
}

/// Each plot chooses its variants by a remainder of the seed, too. The length is a prime above their numbers, so that all occur.
const TURNS: [(&str, Plot, bool); 13] = [
    ("plain", Plot::Plain, false),
    ("losses", Plot::Losses, false),
    ("mistakes", Plot::Mistakes, false),
    ("shortages", Plot::Shortages, false),
    ("transactions", Plot::Transactions, false),
    ("watches", Plot::Plain, true),
    ("zones", Plot::Zones, false),
    ("losses", Plot::Losses, false),
    ("transactions", Plot::Transactions, false),
    ("losses with watches", Plot::Losses, true),
    ("transactions with watches", Plot::Transactions, true),
    ("tables", Plot::Tables, false),
    ("tables", Plot::Tables, false),
];

impl Kind {
    /// The kind of `seed` in a run of all kinds.
    pub fn of(seed: u64) -> Self {
        let (name, plot, has_watches) = TURNS[(seed % TURNS.len() as u64) as usize];
        Self { name, plot, has_watches }
    }
}
