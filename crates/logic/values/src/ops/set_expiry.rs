//! A change of the deadline alone.

use super::{Bounds, ConflictClass, Dump, OpResult, Operation, Row, Weight};
use crate::Change;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};

/// Sets or removes the deadline of a key that exists. A change writes a version, and so does every TTL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetExpiry {
    /// Key to write.
    pub key: Key,
    /// New deadline; `None`: the row never expires.
    pub expiry: Option<Expiry>,
}

impl Operation for SetExpiry {
    const READS_ROW: bool = true;

    fn since(&self) -> ClusterVersion {
        ClusterVersion::EXPIRY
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

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 0,
            written_bytes: 0,
            may_return_value: false,
            frees_disk_space: false,
            copies_value: true,
            // An index parses the new version.
            scans_value: true,
        }
    }

    fn evaluate(self, row: Option<Row>, ts: Timestamp) -> (Change, OpResult) {
        let Some(row) = row else {
            return (Change::None, OpResult::ExpirySet { existed: false, had_expiry: false });
        };
        let result = OpResult::ExpirySet { existed: true, had_expiry: row.expires_at.is_some() };
        let expires_at = self.expiry.map(|expiry| expiry.deadline(ts));
        // Guards are tested before the commit timestamp is known, so it must not decide whether there is a new version.
        let writes =
            expires_at != row.expires_at || matches!(self.expiry, Some(Expiry::AfterMs(_)));
        (if writes { Change::Set(Row { expires_at, ..row }.into()) } else { Change::None }, result)
    }

    fn dump(&self) -> Dump {
        Dump { kind: "set expiry", value: None }
    }
}
