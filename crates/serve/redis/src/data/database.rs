//! A numbered database, as one sender sees it.

use super::error::error_reply;
use super::limits::{KEYS_MAX, check_size};
use crate::host::Host;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_gateway::request::{Access, Get, KeyUse, Now};
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_transport::Principal;
use isotherm_types::limits::KEY_BYTES_MAX;
use isotherm_types::{Key, Timestamp};
use std::sync::Arc;

/// The checked right to use one row.
pub(super) type Permit = Authorized<KeyUse>;

/// Where commands run, and with which rights.
#[derive(Clone)]
pub struct Database {
    pub gateway: Gateway,
    pub host: Arc<dyn Host>,
    pub sender: Principal,
    /// The argument of `SELECT`.
    pub number: u8,
    /// Precedes each key in its row.
    pub prefix: Bytes,
}

impl Database {
    /// The key of the row that holds the Redis key `key`.
    pub fn row_key(&self, key: &[u8]) -> Result<Key, Reply> {
        match self.prefix.len() + key.len() {
            0 => Err(Reply::error("ERR a key cannot be empty in a database without a prefix")),
            1..=KEY_BYTES_MAX => Ok([&self.prefix[..], key].concat().into()),
            bytes => Err(Reply::error(format!(
                "ERR the key has {bytes} bytes with the prefix of database {}, the limit is {KEY_BYTES_MAX}",
                self.number
            ))),
        }
    }

    /// A timestamp above that of every acknowledged write.
    pub async fn now(&self) -> Result<Timestamp, GatewayError> {
        let request = Authorized::new(Now, &self.sender)?;
        self.gateway.timestamp(request).await
    }

    /// Waits until `row` can be read. The sender sees nothing of it, so this is neither checked nor audited.
    pub async fn probe(&self, row: Key, at: Option<Timestamp>) -> Result<(), GatewayError> {
        let request = Authorized::new(Get { key: row, at }, &Principal::default())?;
        self.gateway.get(request).await.map(drop)
    }

    pub(super) fn uses<'a>(
        &self,
        keys: impl ExactSizeIterator<Item = &'a Bytes>,
        access: Access,
    ) -> Result<Vec<KeyUse>, Reply> {
        check_size(keys.len(), KEYS_MAX, "keys in a command")
            .map_err(|error| error_reply(error, access == Access::Write))?;
        keys.map(|key| self.row_key(key).map(|key| KeyUse { key, access })).collect()
    }

    /// One permit for each of `uses`, or none.
    pub(super) fn permits(&self, uses: Vec<KeyUse>) -> Result<Vec<Permit>, Reply> {
        let all = Authorized::new(uses, &self.sender).map_err(|error| error_reply(error, false))?;
        Ok(all.split().collect())
    }
}
