//! Compare-and-set.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use bytes::Bytes;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Sets the value of a key if its current value is `expected`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cas {
    /// Key to write.
    pub key: Key,
    /// Expected value; `None`: the key must not exist.
    pub expected: Option<Bytes>,
    /// New value.
    pub value: Bytes,
    /// New deadline; `None`: the row never expires.
    pub expiry: Option<Expiry>,
}

impl Operation for Cas {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        if self.expiry.is_some() { ClusterVersion::EXPIRY } else { ClusterVersion(1) }
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Write
    }

    fn weight(&self) -> Weight {
        Weight::Heavy
    }

    fn expiry(&self) -> Option<Expiry> {
        self.expiry
    }

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.expected.as_ref().map_or(0, Bytes::len) + self.value.len(),
            written_bytes: self.value.len(),
            may_return_value: true,
            frees_disk_space: false,
            copies_value: false,
            scans_value: false,
        }
    }

    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        let current = row.map(|row| row.value);
        if current != self.expected {
            return (Change::None, OpResult::Cas { applied: false, current });
        }
        let expires_at = self.expiry.map(|expiry| expiry.deadline(ts));
        (Change::string(self.value, expires_at), OpResult::Cas { applied: true, current: None })
    }

    fn dump(&self) -> Dump {
        let kind = if self.expiry.is_some() { "cas expiring" } else { "cas" };
        Dump { kind, value: Some(self.value.clone()) }
    }
}
