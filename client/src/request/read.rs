//! Reading one key. Every attempt can be repeated, since a read changes nothing.

use super::leader::Target;
use super::types::{Entry, Row};
use crate::caller_deadline;
use crate::client::Client;
use crate::connection::Connection;
use crate::if_dropped::IfDropped;
use crate::limits::check_key;
use crate::relays::HotRead;
use crate::retry::Attempts;
use crate::shared_reads::{Group, Readers, Role};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal::{PointResult, ReadPoint, range_request, range_response};
use isotherm_types::{Key, NodeId, Timestamp, ValueKind};
use isotherm_values::hash;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::timeout_at;

impl Client {
    /// The newest value of `key`. Concurrent reads of one key share requests, and stay linearizable.
    pub async fn get(&self, key: impl Into<Key>) -> Result<Option<Row>, ClientError> {
        Ok(self.read(key.into(), None).await?.map(Entry::into_row))
    }

    /// The value of `key` as of `at`.
    pub async fn get_at(
        &self,
        key: impl Into<Key>,
        at: Timestamp,
    ) -> Result<Option<Row>, ClientError> {
        Ok(self.read(key.into(), Some(at)).await?.map(Entry::into_row))
    }

    /// The value of `key` with its deadline, as of `at`; `None`: the newest.
    pub async fn get_entry(
        &self,
        key: impl Into<Key>,
        at: Option<Timestamp>,
    ) -> Result<Option<Entry>, ClientError> {
        self.read(key.into(), at).await
    }

    /// The type of a `value` of `key` that a write or a transaction at `ts` has returned without one. Only bytes that encode a
    /// hash cost a read. `None`: the key had them only between two writes with that timestamp.
    #[doc(hidden)]
    pub async fn returned_kind(
        &self,
        key: &Key,
        value: &[u8],
        ts: Timestamp,
    ) -> Result<Option<ValueKind>, ClientError> {
        if !hash::is_valid(value) {
            return Ok(Some(ValueKind::String));
        }
        // The writes of one log entry share their timestamp, and can be before or after the read.
        for at in [Timestamp(ts.get().saturating_sub(1)), ts] {
            if let Some(row) = self.read(key.clone(), Some(at)).await?
                && row.value[..] == *value
            {
                return Ok(Some(row.kind));
            }
        }
        Ok(None)
    }

    fn read(
        &self,
        key: Key,
        at: Option<Timestamp>,
    ) -> BoxFuture<'_, Result<Option<Entry>, ClientError>> {
        Box::pin(self.read_row(key, at))
    }

    /// A value of `key` that was the newest at most `max_staleness` ago. Unlike every other read this is not linearizable: it
    /// can miss a write that has been acknowledged, also one of this client. The client keeps up to 16 MiB of such values.
    pub async fn get_recent(
        &self,
        key: impl Into<Key>,
        max_staleness: Duration,
    ) -> Result<Option<Entry>, ClientError> {
        let (key, recent, now) = (key.into(), &self.connection.recent_rows, Instant::now());
        check_key(&key)?;
        let is_recent = |(at, _): &(Instant, _)| now.saturating_duration_since(*at) < max_staleness;
        if let Some((_, found)) = recent.get(&key).filter(is_recent) {
            return row(&self.connection, found);
        }
        let found = self.read_for(key.clone(), 1, self.connection.timeout()).await?;
        recent.insert(&key, now, &found);
        row(&self.connection, found)
    }

    /// Reads the newest value of a valid `key` on behalf of a number of `readers`. For the relay inside of a node; not a stable
    /// API.
    #[doc(hidden)]
    pub fn read_for(
        &self,
        key: Key,
        readers: u32,
        timeout: Duration,
    ) -> BoxFuture<'_, Result<PointResult, ClientError>> {
        Box::pin(
            self.read_shared(key, Readers { count: readers, deadline: Instant::now() + timeout }),
        )
    }

    async fn read_row(
        &self,
        key: Key,
        at: Option<Timestamp>,
    ) -> Result<Option<Entry>, ClientError> {
        check_key(&key)?;
        check_at(at)?;
        let connection = &self.connection;
        // The stages of a shared request would not be those of a traced read.
        let found = if at.is_some() || self.tracer.is_some() {
            let read = ReadPoint { key, at: at.map(Timestamp::get), ..ReadPoint::default() };
            read_at_leader(connection, &read, self.attempts()).await
        } else {
            let deadline = Instant::now() + connection.timeout();
            self.read_shared(key, Readers { count: 1, deadline }).await
        };
        row(connection, found?)
    }

    async fn read_shared(&self, key: Key, readers: Readers) -> Result<PointResult, ClientError> {
        let connection = &self.connection;
        connection.meta.refresh_members_soon();
        let mut outcome = match connection.shared_reads.join(key, readers) {
            Role::Alone(request) => {
                let result = read_newest(connection, &request.key, readers, None).await;
                request.finish(&result);
                return result;
            }
            Role::Shared(outcome, group) => {
                if let Some(group) = group {
                    // In a task, because the request must go on when the reader that began it is gone.
                    let sent = send_group(connection.clone(), group);
                    isotherm_task::spawn(caller_deadline::with_deadline(None, sent));
                }
                outcome
            }
        };
        let ended = timeout_at(readers.deadline.into(), outcome.wait_for(Option::is_some)).await;
        let result = ended.ok().and_then(|ended| ended.ok()?.clone()).unwrap_or_else(|| {
            Err(ClientError::new(ErrorKind::Unavailable, "no response within the time limit"))
        });
        // The task of the group does not know this caller, and returns a temporary error only when its time is over.
        result.inspect_err(|_| caller_deadline::note_out_of_time())
    }
}

/// Sends the request of `group`, and gives up when its last reader has.
async fn send_group(connection: Arc<Connection>, mut group: Group) {
    let (mut readers, known) = group.close().await;
    // A little earlier than the readers give up, so that they learn why it has failed.
    readers.deadline -= readers.deadline.saturating_duration_since(Instant::now()) / 50;
    tokio::select! {
        biased;
        result = read_newest(&connection, &group.request.key, readers, known) => {
            group.request.finish(&result);
            group.outcome.send_replace(Some(result));
        }
        () = group.outcome.closed() => {}
    }
}

/// Asks the relay of `key` if it has one, and otherwise its leader. They need not send the value of `known` again.
async fn read_newest(
    connection: &Connection,
    key: &Key,
    readers: Readers,
    known: Option<PointResult>,
) -> Result<PointResult, ClientError> {
    let read = ReadPoint {
        key: key.clone(),
        readers: if readers.count > 1 { readers.count } else { 0 },
        known_ts: known.as_ref().map_or(0, |row| row.ts),
        known_index: known.as_ref().map_or(0, |row| row.index),
        ..ReadPoint::default()
    };
    let (began, mut relayed) = (Instant::now(), None);
    if let Some((node, patience)) = connection.relays.relay_of(key, began) {
        let patience = patience.min(readers.deadline.saturating_duration_since(began) / 2);
        let waiting = IfDropped::new(|| connection.relays.note_abandoned(key, began.elapsed()));
        relayed = Box::pin(ask_relay(connection, node, &read, patience)).await;
        waiting.disarm();
    }
    let mut found = match relayed {
        Some(found) => found,
        None => {
            read_at_leader(connection, &read, connection.attempts_until(readers.deadline)).await?
        }
    };
    // A node is a relay itself, and always asks the leader.
    if found.demand > 0 && connection.local.get().is_none() {
        let now = Instant::now();
        let hot = HotRead { demand: found.demand, readers: readers.count, latency: now - began };
        connection.relays.note_hot(key, hot, now, || connection.any_node());
    }
    if std::mem::take(&mut found.is_unchanged) {
        found.value = known.ok_or_else(unexpected_response)?.value;
    }
    Ok(found)
}

/// `None`: the leader has to be asked. An error of a relay says nothing about routes, or about the key.
async fn ask_relay(
    connection: &Connection,
    node: NodeId,
    read: &ReadPoint,
    patience: Duration,
) -> Option<PointResult> {
    let body = range_request::Body::Read(ReadPoint { relay: true, ..read.clone() });
    if let Ok(range_response::Body::Read(found)) = connection.call(node, patience, body).await {
        return Some(found);
    }
    connection.note_silence(node, true);
    connection.relays.note_failure(&read.key, Instant::now());
    None
}

async fn read_at_leader(
    connection: &Connection,
    read: &ReadPoint,
    mut attempts: Attempts<'_>,
) -> Result<PointResult, ClientError> {
    let request = || range_request::Body::Read(read.clone());
    match connection.ask_leader(Target::Key(&read.key), &mut attempts, &request).await? {
        (_, range_response::Body::Read(found)) => Ok(found),
        _ => Err(unexpected_response()),
    }
}

pub(super) fn row(
    connection: &Connection,
    found: PointResult,
) -> Result<Option<Entry>, ClientError> {
    let ts = Timestamp(found.ts);
    connection.observe_ts(ts);
    let expires_at = found.expires_at.map(Timestamp);
    let kind = value_kind(found.kind)?;
    Ok(found.found.then_some(Entry { value: found.value, ts, expires_at, kind }))
}

/// An unknown type is an error, because a copy of the row would otherwise become a string.
pub(super) fn value_kind(number: u32) -> Result<ValueKind, ClientError> {
    u8::try_from(number).ok().and_then(ValueKind::from_byte).ok_or_else(|| {
        let message = format!("a value has the unknown type {number}: upgrade this client");
        ClientError::new(ErrorKind::Internal, message)
    })
}

/// Refuses timestamp 0, which means "now" in internal messages.
pub(super) fn check_at(at: Option<Timestamp>) -> Result<(), ClientError> {
    if at != Some(Timestamp::ZERO) {
        return Ok(());
    }
    let message = "no history goes back to timestamp 0: leave the timestamp out to read as of now";
    Err(ClientError::new(ErrorKind::SnapshotTooOld, message))
}

pub(crate) fn unexpected_response() -> ClientError {
    ClientError::new(ErrorKind::Internal, "a node returned an unexpected response")
}
