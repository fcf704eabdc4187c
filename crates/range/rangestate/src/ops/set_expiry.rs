//! A change of the deadline alone.

use super::{Bounds, Dump, OpResult, Operation, Rows};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Expiry, Key, Timestamp};
use serde::{Deserialize, Serialize};

/// Sets or removes the deadline of a key that exists. A change writes a version, and so does every TTL.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SetExpiry {
    /// Key to write.
    pub key: Key,
    /// New deadline; `None`: the row never expires.
    pub expiry: Option<Expiry>,
}

impl Operation for SetExpiry {
    const SINCE: ClusterVersion = ClusterVersion::EXPIRY;

    fn bounds(&self) -> Bounds {
        Bounds {
            argument_bytes: 0,
            written_bytes: 0,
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
        let Some(row) = overlay.get(&self.key, ts)? else {
            return Ok(OpResult::ExpirySet { existed: false, had_expiry: false });
        };
        let expires_at = self.expiry.map(|expiry| expiry.deadline(ts));
        // Guards are tested before the commit timestamp is known, so it must not decide whether there is a new version.
        if expires_at != row.expires_at || matches!(self.expiry, Some(Expiry::AfterMs(_))) {
            overlay.set_typed(&self.key, row.value, row.kind, expires_at, ts, index)?;
        }
        Ok(OpResult::ExpirySet { existed: true, had_expiry: row.expires_at.is_some() })
    }

    fn dump(&self) -> Dump {
        Dump { kind: "set expiry", value: None }
    }
}
