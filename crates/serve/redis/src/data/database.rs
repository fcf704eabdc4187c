//! A numbered database, as one sender sees it.

use super::error::error_reply;
use super::limits::{KEYS_MAX, check_size};
use super::snapshots::Snapshots;
use crate::host::Host;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_client::RowReader;
use isotherm_gateway::request::{Access, GetMany, KeyUse, Now};
use isotherm_gateway::{Authorized, Conflict, Contention, Gateway, GatewayError};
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
    pub snapshots: Snapshots,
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

    /// Whether the sender may read `row`.
    pub fn may_read(&self, row: &[u8]) -> bool {
        self.sender
            .grants()
            .is_none_or(|grants| grants.iter().any(|grant| row.starts_with(&grant.prefix)))
    }

    /// Whether the sender may write all rows that begin with `prefix`.
    pub fn may_write(&self, prefix: &[u8]) -> bool {
        may_write(&self.sender, prefix)
    }

    /// Waits after a `conflict`, until the next attempt should begin.
    pub async fn resolve(&self, contention: &mut Contention, conflict: Conflict) {
        contention.resolve(&self.gateway, self.may_write(&conflict.row), conflict).await;
    }

    /// Waits until `row` can be read.
    pub async fn probe(&self, row: Key, at: Option<Timestamp>) -> Result<(), GatewayError> {
        peek(&self.gateway, vec![row], at)?.next().await?;
        Ok(())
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

/// Whether `sender` may write all rows that begin with `prefix`.
pub fn may_write(sender: &Principal, prefix: &[u8]) -> bool {
    sender.grants().is_none_or(|grants| {
        grants.iter().any(|grant| grant.may_write && prefix.starts_with(&grant.prefix))
    })
}

/// Reads `rows` of which no client sees anything until a permit allows it. So this is neither checked nor audited.
pub(super) fn peek(
    gateway: &Gateway,
    rows: Vec<Key>,
    at: Option<Timestamp>,
) -> Result<RowReader, GatewayError> {
    Ok(gateway.read_rows(Authorized::new(GetMany { keys: rows, at }, &Principal::default())?))
}
