//! An increment of a counter.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Refusal, Row, Weight};
use crate::Change;
use bytes::Bytes;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp, ValueKind};

/// Adds to a decimal 64-bit integer; an absent key counts as 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Incr {
    /// Key to write.
    pub key: Key,
    /// Amount to add; may be negative.
    pub by: i64,
    /// Deadline for a row that has none.
    pub expiry: Option<Expiry>,
}

impl Operation for Incr {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        if self.expiry.is_some() { ClusterVersion::EXPIRY } else { ClusterVersion(1) }
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Increment(self.by)
    }

    fn weight(&self) -> Weight {
        Weight::Light
    }

    fn expiry(&self) -> Option<Expiry> {
        self.expiry
    }

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
            // The decimal digits of an i64 and a sign.
            written_bytes: 20,
            may_return_value: false,
            frees_disk_space: false,
            copies_value: false,
            // To find that it is no number.
            scans_value: true,
        }
    }

    #[inline]
    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        let Some(current) = counter_value(row.as_ref()) else {
            return (Change::None, OpResult::Refused { reason: Refusal::NotANumber });
        };
        let Some(value) = current.checked_add(self.by) else {
            return (Change::None, OpResult::Refused { reason: Refusal::Overflow });
        };
        let kept = row.and_then(|row| row.expires_at);
        let expires_at = kept.or_else(|| self.expiry.map(|expiry| expiry.deadline(ts)));
        (Change::string(Bytes::from(value.to_string()), expires_at), OpResult::Incr { value })
    }

    fn dump(&self) -> Dump {
        let kind = if self.expiry.is_some() { "incr expiring" } else { "incr" };
        Dump { kind, value: Some(self.by.to_string().into()) }
    }
}

/// The number in a row, 0 without a row, and `None` for any other value.
pub fn counter_value(row: Option<&Row>) -> Option<i64> {
    let Some(row) = row else { return Some(0) };
    match row.kind {
        ValueKind::String => std::str::from_utf8(&row.value).ok()?.parse().ok(),
        ValueKind::Hash => None,
    }
}
