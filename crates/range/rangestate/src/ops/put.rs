//! An unconditional write.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Sets the value of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Put {
    /// Key to write.
    pub key: Key,
    /// New value.
    pub value: Bytes,
}

impl Operation for Put {
    const SINCE: ClusterVersion = ClusterVersion(1);

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.value.len(),
            written_bytes: self.value.len(),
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
        overlay.set(&self.key, Some(self.value), ts, index)?;
        Ok(OpResult::Put)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "put", value: Some(self.value.clone()) }
    }
}
