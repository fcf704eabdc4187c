//! A removal that depends on the timestamp of the current value.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Removes a key if its current value was written at `ts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RemoveVersion {
    /// Key to remove.
    pub key: Key,
    /// Timestamp of the write.
    pub ts: Timestamp,
}

impl Operation for RemoveVersion {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        ClusterVersion::CONDITIONAL_REMOVALS
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Write
    }

    fn weight(&self) -> Weight {
        Weight::Heavy
    }

    fn expiry(&self) -> Option<Expiry> {
        None
    }

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 8,
            written_bytes: 0,
            may_return_value: false,
            frees_disk_space: true,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, _: Timestamp) -> (Change, OpResult) {
        let existed = row.is_some_and(|row| row.ts == self.ts);
        (Change::delete_if(existed), OpResult::Deleted { existed })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "remove if", value: None }
    }
}
