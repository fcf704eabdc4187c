//! The operation `add`: an increment with bounds, such as a quota. It is a guard of its transaction.

use super::attempt::GuardReason;
use super::incr::{Incr, counter_value};
use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Adds to a decimal 64-bit integer, or cancels its transaction if the value is no such integer, or the sum overflows or breaks a bound.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Add {
    /// Key to write.
    pub key: Key,
    /// Amount to add; may be negative.
    pub by: i64,
    /// Smallest allowed sum.
    pub min: Option<i64>,
    /// Largest allowed sum.
    pub max: Option<i64>,
    /// Deadline for a row that has none.
    pub expiry: Option<Expiry>,
}

impl Add {
    fn unguarded(&self) -> Incr {
        Incr { key: Key::new(), by: self.by, expiry: self.expiry }
    }

    /// Why this add fails on `row`; `None` if it succeeds.
    pub fn failure(&self, row: Option<&Row>) -> Option<GuardReason> {
        let Some(current) = counter_value(row) else { return Some(GuardReason::NotANumber) };
        let Some(sum) = current.checked_add(self.by) else { return Some(GuardReason::Overflow) };
        self.broken_bound(sum.into(), sum.into())
    }

    /// The bound that every sum from `low` to `high` breaks, if there is one.
    pub fn broken_bound(&self, low: i128, high: i128) -> Option<GuardReason> {
        if self.min.is_some_and(|min| high < i128::from(min)) {
            return Some(GuardReason::BelowMin);
        }
        self.max.is_some_and(|max| low > i128::from(max)).then_some(GuardReason::AboveMax)
    }
}

impl Operation for Add {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        ClusterVersion::TRANSACTIONS
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Add(self.by)
    }

    fn weight(&self) -> Weight {
        Weight::Light
    }

    fn expiry(&self) -> Option<Expiry> {
        self.expiry
    }

    fn bounds(&self) -> Bounds {
        self.unguarded().bounds()
    }

    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        // The guard was tested before, for every order in which the intents of the key can commit.
        self.unguarded().evaluate(row, ts)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "add", value: Some(self.by.to_string().into()) }
    }
}
