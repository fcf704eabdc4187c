//! An unconditional removal.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Removes a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Delete {
    /// Key to remove.
    pub key: Key,
}

impl Operation for Delete {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        ClusterVersion(1)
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
            argument_bytes: 0,
            written_bytes: 0,
            may_return_value: false,
            frees_disk_space: true,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, _: Timestamp) -> (Change, OpResult) {
        (Change::delete_if(row.is_some()), OpResult::Deleted { existed: row.is_some() })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "delete", value: None }
    }
}
