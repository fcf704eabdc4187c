//! A removal that depends on the timestamp of the current value.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Removes a key if its current value was written at `ts`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoveVersion {
    /// Key to remove.
    pub key: Key,
    /// Timestamp of the write.
    pub ts: Timestamp,
}

impl Operation for RemoveVersion {
    const SINCE: ClusterVersion = ClusterVersion::CONDITIONAL_REMOVALS;

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
            written_bytes: 0,
            may_return_value: false,
            frees_disk_space: true,
        }
    }

    fn evaluate(
        self,
        overlay: &mut impl Rows,
        ts: Timestamp,
        index: u32,
    ) -> Result<OpResult, StorageError> {
        let existed = overlay.get(&self.key, ts)?.is_some_and(|row| row.ts == self.ts);
        if existed {
            overlay.set(&self.key, None, ts, index)?;
        }
        Ok(OpResult::Deleted { existed })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "remove if", value: None }
    }
}
