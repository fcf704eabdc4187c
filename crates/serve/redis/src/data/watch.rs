//! The rows of `WATCH`. The cluster holds nothing for them: `EXEC` checks their timestamps.

use super::database::{Database, Permit};
use super::error::error_reply;
use super::limits::{KEY_OVERHEAD_BYTES, check_size};
use super::read::{Fetched, Rows};
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_client::Action;
use isotherm_gateway::request::Access;
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_types::limits::TRANSACTION_KEYS_MAX;
use isotherm_types::{Key, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// Rows with the timestamps of their last writes; `None`: absent.
#[derive(Default)]
pub struct Watched(BTreeMap<Key, (Permit, Option<Timestamp>)>);

impl Watched {
    /// Adds `keys`. One that is watched already keeps its timestamp.
    pub async fn add(&mut self, database: &Database, keys: &[Bytes]) -> Result<(), Reply> {
        let permits = database.permits(database.uses(keys.iter(), Access::Read)?)?;
        let mut seen = BTreeSet::new();
        let mut new: Vec<&Permit> = permits.iter().collect();
        new.retain(|&permit| !self.0.contains_key(permit.key()) && seen.insert(&permit.key()[..]));
        check_size(self.0.len() + new.len(), TRANSACTION_KEYS_MAX, "watched keys")
            .map_err(|error| error_reply(error, false))?;
        let mut rows = Rows::new(&database.gateway, new, None);
        while let Some((permit, fetched)) =
            rows.next().await.map_err(|error| error_reply(error, false))?
        {
            self.0.insert(permit.key().clone(), (permit.clone(), fetched.written_at));
        }
        Ok(())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn contains(&self, row: &Key) -> bool {
        self.0.contains_key(row)
    }

    /// Its approximate memory.
    pub fn size_bytes(&self) -> usize {
        self.0.keys().map(|key| key.len() + KEY_OVERHEAD_BYTES).sum()
    }

    /// Whether all rows are unchanged at `at`.
    pub async fn holds_at(&self, gateway: &Gateway, at: Timestamp) -> Result<bool, GatewayError> {
        let mut rows = Rows::new(gateway, self.permits(), Some(at));
        while let Some((permit, fetched)) = rows.next().await? {
            if !self.agrees_with(permit, &fetched) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn agrees_with(&self, permit: &Permit, fetched: &Fetched) -> bool {
        self.0.get(permit.key()).is_none_or(|(_, ts)| *ts == fetched.written_at)
    }

    pub(super) fn permits(&self) -> Vec<&Permit> {
        self.0.values().map(|(permit, _)| permit).collect()
    }

    pub(super) fn guards(&self) -> Result<Vec<Authorized<Action>>, GatewayError> {
        self.0.values().map(|(permit, ts)| unchanged(permit, *ts)).collect()
    }
}

/// The guard that a row is as it was read.
pub(super) fn unchanged(
    permit: &Permit,
    written_at: Option<Timestamp>,
) -> Result<Authorized<Action>, GatewayError> {
    let key = permit.key().clone();
    permit.allow(match written_at {
        Some(ts) => Action::check_written_at(key, ts),
        None => Action::check_absent(key),
    })
}
