//! An increment that is a guard.

use super::attempt::GuardReason;
use super::incr::{counter_value, increment};
use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::{Row, StorageError};
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Adds to a decimal 64-bit integer, or cancels its transaction if there is no sum within the bounds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    /// Why it fails on `row`, if it does.
    pub(crate) fn failure(&self, row: Option<&Row>) -> Option<GuardReason> {
        let Some(current) = counter_value(row) else { return Some(GuardReason::NotANumber) };
        let Some(sum) = current.checked_add(self.by) else { return Some(GuardReason::Overflow) };
        self.broken_bound(sum.into(), sum.into())
    }

    /// The bound that every sum from `low` to `high` breaks, if there is one.
    pub(crate) fn broken_bound(&self, low: i128, high: i128) -> Option<GuardReason> {
        if self.min.is_some_and(|min| high < i128::from(min)) {
            return Some(GuardReason::BelowMin);
        }
        self.max.is_some_and(|max| low > i128::from(max)).then_some(GuardReason::AboveMax)
    }
}

impl Operation for Add {
    const SINCE: ClusterVersion = ClusterVersion::TRANSACTIONS;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
            written_bytes: 20,
            may_return_value: false,
            frees_disk_space: false,
        }
    }

    fn evaluate(
        self,
        overlay: &mut impl Rows,
        ts: Timestamp,
        index: u32,
    ) -> Result<OpResult, StorageError> {
        // Admission ensures the bounds for every order of the queue.
        increment(overlay, &self.key, self.by, self.expiry, ts, index)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "add", value: Some(self.by.to_string().into()) }
    }
}
