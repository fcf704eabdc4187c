//! What operations do to one key, as far as conflicts depend on it.

use crate::ops::{ConflictClass, Op};

/// Counts the operations on one key by kind. Gets do not count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OpCounts {
    checks: i32,
    adds: i32,
    increments: i32,
    other_writes: i32,
    /// The adds that change a group of a counter.
    pub(super) tallies: i32,
    /// Operations that may set a deadline.
    pub(super) expiring: i32,
    /// Sum of the negative amounts.
    pub(super) down: i128,
    /// Sum of the positive amounts.
    pub(super) up: i128,
}

/// What an add or an increment adds; 0 for other operations.
pub(super) fn amount(op: &Op) -> i128 {
    match op.conflict_class() {
        ConflictClass::Add(by) | ConflictClass::Increment(by) => i128::from(by),
        ConflictClass::Read | ConflictClass::Check | ConflictClass::Write => 0,
    }
}

impl OpCounts {
    /// The access of `ops`, which have the same key.
    pub fn of<'a>(ops: impl IntoIterator<Item = &'a Op>) -> Self {
        let mut access = Self::default();
        ops.into_iter().for_each(|op| access.count(op, 1));
        access
    }

    /// Counts `op` this many `times` more: 1 or -1.
    pub fn count(&mut self, op: &Op, times: i32) {
        match op.conflict_class() {
            ConflictClass::Read => {}
            ConflictClass::Check => self.checks += times,
            ConflictClass::Add(_) => self.adds += times,
            ConflictClass::Increment(_) => self.increments += times,
            ConflictClass::Write => self.other_writes += times,
        }
        self.tallies += times * i32::from(op.as_tally().is_some());
        self.expiring += times * i32::from(op.expiry().is_some());
        self.down += amount(op).min(0) * i128::from(times);
        self.up += amount(op).max(0) * i128::from(times);
    }

    /// Whether there is a check or an add.
    pub fn has_guards(&self) -> bool {
        self.checks + self.adds > 0
    }

    /// Whether the row may change.
    pub fn writes(&self) -> bool {
        self.adds + self.increments + self.other_writes > 0
    }

    /// Whether there are only adds and increments.
    pub fn only_counts(&self) -> bool {
        self.checks + self.other_writes == 0
    }

    /// Whether a write of one could break a guard of the other. Then they share a queue only by the escrow test.
    pub fn may_conflict(&self, other: &Self) -> bool {
        (self.has_guards() && other.writes()) || (self.writes() && other.has_guards())
    }
}
