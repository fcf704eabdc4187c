//! Keys that expire. A row is visible at a timestamp only if that is below its deadline.

use super::action::Action;
use super::results::unusable;
use super::types::{ActionResult, WriteResult};
use crate::ClientError;
use crate::client::Client;
use bytes::Bytes;
use isotherm_types::{Key, Timestamp};
use std::time::Duration;

/// The time to live of a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Ttl {
    /// The key does not exist, or has expired.
    Absent,
    /// The key has no deadline.
    Never,
    /// The key has a deadline.
    Expires {
        /// The first timestamp at which the key is absent.
        at: Timestamp,
        /// Time until then, by the clock of the cluster.
        remaining: Duration,
    },
}

impl Client {
    /// Sets `key` to `value` for the time `ttl`; returns the timestamp of the write. For other writes with a deadline see
    /// [`Action::ttl`].
    ///
    /// ```no_run
    /// # use isotherm_client::{Client, ClientError, Ttl};
    /// # use std::time::Duration;
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// client.put_with_ttl("session/7", "ada", Duration::from_secs(60)).await?;
    /// client.expire("session/7", Duration::from_secs(3600)).await?;
    /// if let Ttl::Expires { remaining, .. } = client.ttl("session/7").await? {
    ///     println!("{} s are left", remaining.as_secs());
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub async fn put_with_ttl(
        &self,
        key: impl Into<Key>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Timestamp, ClientError> {
        match self.execute(Action::put(key, value).ttl(ttl), None).await? {
            ActionResult::Written(WriteResult::Put { ts }) => Ok(ts),
            other => Err(unusable(&other)),
        }
    }

    /// Lets `key` expire after `ttl`, whatever its deadline was. Returns whether the key exists.
    pub async fn expire(&self, key: impl Into<Key>, ttl: Duration) -> Result<bool, ClientError> {
        match self.execute(Action::expire(key, ttl), None).await? {
            ActionResult::ExpirySet { existed, .. } => Ok(existed),
            other => Err(unusable(&other)),
        }
    }

    /// Removes the deadline of `key`. Returns whether it had one.
    pub async fn persist(&self, key: impl Into<Key>) -> Result<bool, ClientError> {
        match self.execute(Action::persist(key), None).await? {
            ActionResult::ExpirySet { had_expiry, .. } => Ok(had_expiry),
            other => Err(unusable(&other)),
        }
    }

    /// When `key` expires.
    pub async fn ttl(&self, key: impl Into<Key>) -> Result<Ttl, ClientError> {
        let key: Key = key.into();
        // The clock of this machine may differ from the one by which rows expire.
        let now = self.timestamp().await?;
        let Some(entry) = self.get_entry(key, Some(now)).await? else { return Ok(Ttl::Absent) };
        Ok(entry.expires_at.map_or(Ttl::Never, |at| {
            let ms = at.physical_ms().saturating_sub(now.physical_ms());
            Ttl::Expires { at, remaining: Duration::from_millis(ms) }
        }))
    }
}
