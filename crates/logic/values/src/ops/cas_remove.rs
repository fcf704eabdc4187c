//! A removal that depends on the current value.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use bytes::Bytes;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Removes a key if its current value is `expected`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CasRemove {
    /// Key to remove.
    pub key: Key,
    /// Expected value; `None`: the key must not exist, and nothing changes.
    pub expected: Option<Bytes>,
}

impl Operation for CasRemove {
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
        let expected_bytes = self.expected.as_ref().map_or(0, Bytes::len);
        Bounds {
            argument_bytes: expected_bytes,
            written_bytes: 0,
            may_return_value: true,
            // The expected value takes space in the log, and the operation may remove nothing.
            frees_disk_space: expected_bytes <= KEY_BYTES_MAX,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, _: Timestamp) -> (Change, OpResult) {
        let current = row.map(|row| row.value);
        if current != self.expected {
            return (Change::None, OpResult::Cas { applied: false, current });
        }
        (Change::delete_if(current.is_some()), OpResult::Cas { applied: true, current: None })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "remove if", value: None }
    }
}
