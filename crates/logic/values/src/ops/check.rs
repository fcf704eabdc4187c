//! A guard that writes nothing.

use super::attempt::GuardReason;
use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use bytes::Bytes;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Cancels its transaction unless a key is as expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Check {
    /// Key to check.
    pub key: Key,
    /// What must hold.
    pub expected: Expected,
}

/// What a [`Check`] requires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Expected {
    /// The key does not exist.
    Absent,
    /// Its value was written at this timestamp.
    WrittenAt(Timestamp),
    /// It has this value.
    Value(Bytes),
}

impl Check {
    /// Why it fails on `row`, if it does.
    pub fn failure(&self, row: Option<&Row>) -> Option<GuardReason> {
        match (&self.expected, row) {
            (Expected::Absent, row) => row.map(|_| GuardReason::Exists),
            (_, None) => Some(GuardReason::Absent),
            (Expected::WrittenAt(ts), Some(row)) => (row.ts != *ts).then_some(GuardReason::Changed),
            (Expected::Value(value), Some(row)) => {
                (row.value != *value).then_some(GuardReason::Changed)
            }
        }
    }
}

impl Operation for Check {
    const READS_ROW: bool = false;

    fn since(&self) -> ClusterVersion {
        ClusterVersion::TRANSACTIONS
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Check
    }

    fn weight(&self) -> Weight {
        Weight::Light
    }

    fn expiry(&self) -> Option<Expiry> {
        None
    }

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: match &self.expected {
                Expected::Absent => 0,
                Expected::WrittenAt(_) => 8,
                Expected::Value(value) => value.len(),
            },
            written_bytes: 0,
            may_return_value: false,
            // It writes no row, and must not keep a guarded delete from a disk that is nearly full.
            frees_disk_space: true,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, _: Option<Row>, _: Timestamp) -> (Change, OpResult) {
        // Admission has tested it, and has blocked all writers since.
        (Change::None, OpResult::Checked)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "check", value: None }
    }
}
