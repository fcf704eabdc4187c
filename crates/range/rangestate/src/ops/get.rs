//! A read inside of a transaction.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Returns the value of a key at the position of its transaction.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Get {
    /// Key to read.
    pub key: Key,
}

impl Operation for Get {
    const SINCE: ClusterVersion = ClusterVersion::TRANSACTIONS;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 0,
            written_bytes: 0,
            may_return_value: true,
            frees_disk_space: false,
        }
    }

    fn evaluate(
        self,
        overlay: &mut impl Rows,
        ts: Timestamp,
        _: u32,
    ) -> Result<OpResult, StorageError> {
        let row = overlay.get(&self.key, ts)?;
        let expires_at = row.as_ref().and_then(|row| row.expires_at);
        Ok(OpResult::Got { value: row.map(|row| row.value), expires_at })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "get", value: None }
    }
}
