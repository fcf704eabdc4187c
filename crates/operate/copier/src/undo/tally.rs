//! What an undo does with its keys, in numbers.

use super::step::{UndoStep, Verdict};
use bytes::Bytes;
use isotherm_types::Key;

/// Most keys that are kept of each kind.
const LISTED_MAX: usize = 100;

/// A number of keys, and some of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CountedKeys {
    /// Number of all of them.
    pub count: u64,
    /// The first hundred.
    pub first: Vec<Key>,
}

impl CountedKeys {
    fn add(&mut self, key: &[u8]) {
        self.count += 1;
        if self.first.len() < LISTED_MAX {
            // A copy, because the key would keep its whole page in memory.
            self.first.push(Bytes::copy_from_slice(key));
        }
    }
}

/// The keys that changed between the two timestamps, by what becomes of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UndoTally {
    /// They get their old rows.
    pub restored: CountedKeys,
    /// They are removed.
    pub deleted: CountedKeys,
    /// They were written again later, and stay as they are.
    pub changed: CountedKeys,
    /// They are alive, but the deadlines of their old rows have passed. Unless they are kept, they count as deleted too.
    pub renewed: CountedKeys,
    /// A later write has given them their old rows, so they count as equal too. It can be that of an earlier undo, or of an
    /// application that has spent what the changes gave it.
    pub reverted: CountedKeys,
    /// Number of keys that need no write.
    pub equal: u64,
    /// Number of old rows whose deadlines have passed. Those whose keys must be removed count as deleted too.
    pub expired: u64,
}

impl UndoTally {
    /// Number of keys that are written.
    pub fn writes(&self) -> u64 {
        self.restored.count + self.deleted.count
    }

    /// Number of keys whose later writes can depend on changes that are taken back. Without a write, reverted keys do not count:
    /// that is how a complete undo looks when it is repeated.
    pub fn conflicts(&self) -> u64 {
        self.changed.count + if self.writes() > 0 { self.reverted.count } else { 0 }
    }

    pub(super) fn add(&mut self, step: &UndoStep) {
        match step.verdict {
            Verdict::Changed => self.changed.add(step.key()),
            Verdict::Restore => self.restored.add(step.key()),
            Verdict::Delete => self.deleted.add(step.key()),
            Verdict::Done => self.equal += u64::from(!step.has_expired),
            Verdict::Spared => {}
        }
        if step.is_reverted {
            self.reverted.add(step.key());
        }
        if step.is_renewed() {
            self.renewed.add(step.key());
        }
        self.expired += u64::from(step.has_expired && step.verdict != Verdict::Changed);
    }
}
