//! A read inside of a transaction.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Returns the value of a key at the position of its transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Get {
    /// Key to read.
    pub key: Key,
}

impl Operation for Get {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        ClusterVersion::TRANSACTIONS
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Read
    }

    fn weight(&self) -> Weight {
        Weight::Heavy
    }

    fn expiry(&self) -> Option<Expiry> {
        None
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 0,
            written_bytes: 0,
            may_return_value: true,
            frees_disk_space: false,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, _: Timestamp) -> (Change, OpResult) {
        let expires_at = row.as_ref().and_then(|row| row.expires_at);
        (Change::None, OpResult::Got { value: row.map(|row| row.value), expires_at })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "get", value: None }
    }
}
