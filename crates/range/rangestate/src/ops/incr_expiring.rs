//! An increment that gives a counter its first deadline.

use super::incr::increment;
use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Adds to a decimal 64-bit integer; an absent key counts as 0.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct IncrExpiring {
    /// Key to write.
    pub key: Key,
    /// Amount to add; may be negative.
    pub by: i64,
    /// Deadline for a row that has none.
    pub expiry: Expiry,
}

impl Operation for IncrExpiring {
    const SINCE: ClusterVersion = ClusterVersion::EXPIRY;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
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
        increment(overlay, &self.key, self.by, Some(self.expiry), ts, index)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "incr expiring", value: Some(self.by.to_string().into()) }
    }
}
