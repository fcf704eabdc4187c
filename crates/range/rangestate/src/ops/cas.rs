//! Compare-and-set.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Sets the value of a key if its current value is `expected`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cas {
    /// Key to write.
    pub key: Key,
    /// Expected value; `None`: the key must not exist.
    pub expected: Option<Bytes>,
    /// New value.
    pub value: Bytes,
}

impl Operation for Cas {
    const SINCE: ClusterVersion = ClusterVersion(1);

    #[inline]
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
        overlay.set(&self.key, Some(self.value), ts, index)?;
        Ok(OpResult::Cas { applied: true, current: None })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "cas", value: Some(self.value.clone()) }
    }
}
