//! An increment of a counter.

use super::{Bounds, Dump, OpResult, Operation, Refusal};
use bytes::Bytes;
use isotherm_storage::{Overlay, StorageError};
use isotherm_types::{ClusterVersion, Key, Timestamp};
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
        overlay: &mut Overlay,
        ts: Timestamp,
        index: u32,
    ) -> Result<OpResult, StorageError> {
        let Some(current) = overlay.get(&self.key)?.map_or(Some(0), |row| parse_i64(&row.value))
        else {
            return Ok(OpResult::Refused { reason: Refusal::NotANumber });
        };
        let Some(value) = current.checked_add(self.by) else {
            return Ok(OpResult::Refused { reason: Refusal::Overflow });
        };
        overlay.set(&self.key, Some(Bytes::from(value.to_string())), ts, index)?;
        Ok(OpResult::Incr { value })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "incr", value: Some(self.by.to_string().into()) }
    }
}

fn parse_i64(bytes: &[u8]) -> Option<i64> {
    std::str::from_utf8(bytes).ok()?.parse().ok()
}
