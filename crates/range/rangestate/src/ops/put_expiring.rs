//! An unconditional write with a deadline.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Sets the value and the deadline of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PutExpiring {
    /// Key to write.
    pub key: Key,
    /// New value.
    pub value: Bytes,
    /// New deadline.
    pub expiry: Expiry,
}

impl Operation for PutExpiring {
    const SINCE: ClusterVersion = ClusterVersion::EXPIRY;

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
        overlay.set_until(&self.key, self.value, Some(self.expiry.deadline(ts)), ts, index)?;
        Ok(OpResult::Put)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "put expiring", value: Some(self.value.clone()) }
    }
}
