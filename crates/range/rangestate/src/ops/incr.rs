//! An increment of a counter.

use super::{Bounds, Dump, OpResult, Operation, Refusal, Rows};
use bytes::Bytes;
use isotherm_storage::{Row, StorageError};
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp, ValueKind};
use serde::{Deserialize, Serialize};

/// Adds to a decimal 64-bit integer; an absent key counts as 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incr {
    /// Key to write.
    pub key: Key,
    /// Amount to add; may be negative.
    pub by: i64,
}

impl Operation for Incr {
    const SINCE: ClusterVersion = ClusterVersion(1);

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
            // The decimal digits of an i64 and a sign.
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
        increment(overlay, &self.key, self.by, None, ts, index)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "incr", value: Some(self.by.to_string().into()) }
    }
}

/// Adds `by` to a row. It keeps its deadline, and gets that of `expiry` if it has none.
pub(super) fn increment(
    overlay: &mut impl Rows,
    key: &Key,
    by: i64,
    expiry: Option<Expiry>,
    ts: Timestamp,
    index: u32,
) -> Result<OpResult, StorageError> {
    let row = overlay.get(key, ts)?;
    let Some(current) = counter_value(row.as_ref()) else {
        return Ok(OpResult::Refused { reason: Refusal::NotANumber });
    };
    let Some(value) = current.checked_add(by) else {
        return Ok(OpResult::Refused { reason: Refusal::Overflow });
    };
    let kept = row.and_then(|row| row.expires_at);
    let expires_at = kept.or_else(|| expiry.map(|expiry| expiry.deadline(ts)));
    overlay.set_until(key, Bytes::from(value.to_string()), expires_at, ts, index)?;
    Ok(OpResult::Incr { value })
}

/// The number in a row, 0 without a row, and `None` for any other value.
pub(crate) fn counter_value(row: Option<&Row>) -> Option<i64> {
    let Some(row) = row else { return Some(0) };
    match row.kind {
        ValueKind::String => std::str::from_utf8(&row.value).ok()?.parse().ok(),
        ValueKind::Hash => None,
    }
}
