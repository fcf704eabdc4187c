//! A guard that writes nothing.

use super::attempt::GuardReason;
use super::{Bounds, Dump, OpResult, Operation, Rows};
use bytes::Bytes;
use isotherm_storage::{Row, StorageError};
use isotherm_types::{ClusterVersion, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Cancels its transaction unless a key is as expected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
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
    pub(crate) fn failure(&self, row: Option<&Row>) -> Option<GuardReason> {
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
    const SINCE: ClusterVersion = ClusterVersion::TRANSACTIONS;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: match &self.expected {
                Expected::Absent => 0,
                Expected::WrittenAt(_) => 8,
                Expected::Value(value) => value.len(),
            },
            written_bytes: 0,
            may_return_value: false,
            frees_disk_space: false,
        }
    }

    fn evaluate(self, _: &mut impl Rows, _: Timestamp, _: u32) -> Result<OpResult, StorageError> {
        // Admission has tested it, and has blocked all writers since.
        Ok(OpResult::Checked)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "check", value: None }
    }
}
