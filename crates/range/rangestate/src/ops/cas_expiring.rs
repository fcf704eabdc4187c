//! Compare-and-set with a deadline.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Sets the value and the deadline of a key if its current value is `expected`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CasExpiring {
    /// Key to write.
    pub key: Key,
    /// Expected value; `None`: the key must not exist.
    pub expected: Option<Bytes>,
    /// New value.
    pub value: Bytes,
    /// New deadline.
    pub expiry: Expiry,
}

impl Operation for CasExpiring {
    const SINCE: ClusterVersion = ClusterVersion::EXPIRY;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.expected.as_ref().map_or(0, Bytes::len) + self.value.len(),
            written_bytes: self.value.len(),
            may_return_value: true,
            frees_disk_space: false,
        }
    }

    fn evaluate(
        self,
        overlay: &mut impl Rows,
        ts: Timestamp,
        index: u32,
    ) -> Result<OpResult, StorageError> {
        let current = overlay.get(&self.key, ts)?.map(|row| row.value);
        if current != self.expected {
            return Ok(OpResult::Cas { applied: false, current });
        }
        overlay.set_until(&self.key, self.value, Some(self.expiry.deadline(ts)), ts, index)?;
        Ok(OpResult::Cas { applied: true, current: None })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "cas expiring", value: Some(self.value.clone()) }
    }
}
