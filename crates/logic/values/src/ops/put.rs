//! An unconditional write.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use bytes::Bytes;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Sets the value of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Put {
    /// Key to write.
    pub key: Key,
    /// New value.
    pub value: Bytes,
    /// New deadline; `None`: the row never expires.
    pub expiry: Option<Expiry>,
}

impl Operation for Put {
    const READS_ROW: bool = false;

    fn since(&self) -> ClusterVersion {
        if self.expiry.is_some() { ClusterVersion::EXPIRY } else { ClusterVersion(1) }
    }

    fn conflict_class(&self) -> ConflictClass {
        ConflictClass::Write
    }

    fn weight(&self) -> Weight {
        Weight::Light
    }

    fn expiry(&self) -> Option<Expiry> {
        self.expiry
    }

    #[inline]
    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: self.value.len(),
            written_bytes: self.value.len(),
            may_return_value: false,
            frees_disk_space: false,
            copies_value: false,
            scans_value: false,
        }
    }

    #[inline]
    fn evaluate(self, _: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        (Change::string(self.value, self.expiry.map(|expiry| expiry.deadline(ts))), OpResult::Put)
    }

    fn dump(&self) -> Dump {
        let kind = if self.expiry.is_some() { "put expiring" } else { "put" };
        Dump { kind, value: Some(self.value.clone()) }
    }
}
