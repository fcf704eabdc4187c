//! A removal that depends on the current value.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Removes a key if its current value is `expected`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CasRemove {
    /// Key to remove.
    pub key: Key,
    /// Expected value; `None`: the key must not exist, and nothing changes.
    pub expected: Option<Bytes>,
}

impl Operation for CasRemove {
    const SINCE: ClusterVersion = ClusterVersion::CONDITIONAL_REMOVALS;

    #[inline]
    fn bounds(&self) -> Bounds {
        let expected_bytes = self.expected.as_ref().map_or(0, Bytes::len);
        Bounds {
            argument_bytes: expected_bytes,
            written_bytes: 0,
            may_return_value: true,
            // The expected value takes space in the log, and the operation may remove nothing.
            frees_disk_space: expected_bytes <= KEY_BYTES_MAX,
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
        if current.is_some() {
            overlay.set(&self.key, None, ts, index)?;
        }
        Ok(OpResult::Cas { applied: true, current: None })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "remove if", value: None }
    }
}
