//! An unconditional removal.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Removes a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delete {
    /// Key to remove.
    pub key: Key,
}

impl Operation for Delete {
    const SINCE: ClusterVersion = ClusterVersion(1);

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 0,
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
        let existed = overlay.get(&self.key, ts)?.is_some();
        if existed {
            overlay.set(&self.key, None, ts, index)?;
        }
        Ok(OpResult::Deleted { existed })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "delete", value: None }
    }
}
