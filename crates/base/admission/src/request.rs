//! What admission knows of a request, and what it decides.

use foldhash::quality::FixedState;
use std::hash::{BuildHasher, Hash};
use std::time::Duration;

/// Reads and writes have separate windows, because many quick reads say nothing about the time that writes take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A read of keys.
    Read,
    /// A write or a transaction.
    Write,
}

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Read => "reads",
            Self::Write => "writes",
        }
    }
}

/// Hashes of the first few keys and ranges for which a request may have to wait. 0 is a free slot.
#[derive(Debug, Clone, Copy, Default)]
pub struct Resources([u64; 6]);

impl Resources {
    /// Set in the hashes of keys.
    pub(crate) const KEY_BIT: u64 = 1;

    /// Adds a key, unless all slots are taken.
    pub fn add_key(&mut self, key: impl Hash) {
        self.add(FixedState::default().hash_one(key) | Self::KEY_BIT);
    }

    /// Adds a range, unless all slots are taken.
    pub fn add_range(&mut self, range: impl Hash) {
        self.add(FixedState::default().hash_one(range) & !Self::KEY_BIT);
    }

    fn add(&mut self, hash: u64) {
        if let Some(slot) = self.0.iter_mut().find(|slot| [0, hash].contains(slot)) {
            *slot = hash;
        }
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = u64> {
        self.0.into_iter().take_while(|hash| *hash != 0)
    }
}

/// A request that has not begun.
#[derive(Debug, Clone, Copy)]
pub struct Arrival<'a> {
    /// Its number in its stream.
    pub id: u64,
    /// Whether it reads or writes.
    pub kind: Kind,
    /// The name of its user; empty if that is unknown.
    pub user: &'a str,
    /// The connection by which it has reached a gateway; 0 if its stream is that connection.
    pub connection: u64,
    /// An estimate of its work. A small put costs 1.
    pub cost: u32,
    /// The number of independent transactions that share this `cost`, or 1. Each counts as a request once they have begun.
    pub members: u32,
    /// The memory that it keeps while it waits.
    pub bytes: usize,
    /// What it may have to wait for.
    pub resources: Resources,
    /// The time after which its sender no longer needs the response.
    pub timeout: Duration,
    /// The time since its first attempt. A retry keeps its place among the requests of its connection.
    pub age: Duration,
}

/// Why a request was not begun.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// More requests arrive than the node finishes. The sender should pause for this time.
    Overloaded(Duration),
    /// The requests before it do not finish, because they wait for a key, a range or a disk.
    Stalled,
}

/// Whether a request may begin.
pub type Verdict = Result<(), Refusal>;
