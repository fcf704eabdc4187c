//! Reading one key. Every attempt can be repeated, since a read changes nothing.

use super::types::{Entry, Row};
use crate::client::Client;
use crate::connection::{Connection, Failed};
use crate::limits::check_key;
use crate::retry::Next;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::Retry;
use isotherm_proto::internal::{PointResult, ReadPoint, range_request, range_response};
use isotherm_types::{Key, Timestamp, ValueKind};

impl Client {
    /// The newest value of `key`.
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

    fn read(
        &self,
        key: Key,
        at: Option<Timestamp>,
    ) -> BoxFuture<'_, Result<Option<Entry>, ClientError>> {
        Box::pin(self.read_row(key, at))
    }

    async fn read_row(
        &self,
        key: Key,
        at: Option<Timestamp>,
    ) -> Result<Option<Entry>, ClientError> {
        check_key(&key)?;
        check_at(at)?;
        let connection = &self.connection;
        let mut attempts = self.attempts();
        loop {
            let (error, next) = match connection.locate(&attempts, &key).await {
                Ok(route) => {
                    let read = ReadPoint {
                        key: key.clone(),
                        at: at.map(Timestamp::get),
                        ..ReadPoint::default()
                    };
                    let body = range_request::Body::Read(read);
                    match connection.attempt(&route, &attempts, body).await {
                        Ok(range_response::Body::Read(found)) => return row(connection, found),
                        Ok(_) => return Err(unexpected_response()),
                        Err(failed) => retry_read(failed)?,
                    }
                }
                Err(error) => retry_routing(error)?,
            };
            if !attempts.again(next).await {
                return Err(error);
            }
        }
    }
}

fn row(connection: &Connection, found: PointResult) -> Result<Option<Entry>, ClientError> {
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

pub(super) fn unexpected_response() -> ClientError {
    ClientError::new(ErrorKind::Internal, "a node returned an unexpected response")
}

/// Decides about a routing error: returns it with the time of the next attempt, or fails if it is final.
pub(super) fn retry_routing(error: ClientError) -> Result<(ClientError, Next), ClientError> {
    match error.kind {
        ErrorKind::Unreachable | ErrorKind::Unavailable => Ok((error, Next::PAUSE)),
        _ => Err(error),
    }
}

/// Decides about a failed attempt of a read: returns its error with the time of the next attempt, or fails if
/// the error is final.
pub(super) fn retry_read(failed: Failed) -> Result<(ClientError, Next), ClientError> {
    match failed {
        Failed::Definite { error, next } => match error.retry() {
            Retry::Reroute | Retry::Later => Ok((not_applied(error), next)),
            Retry::SameWriteOnly | Retry::AsNewWrite | Retry::Never => Err(error.into()),
        },
        // Unlike a write, a read can be repeated without knowing the outcome.
        Failed::Unknown(error) => {
            Ok((ClientError { kind: ErrorKind::Unavailable, ..error }, Next::PAUSE))
        }
    }
}

/// The error to report when the time limit expires after an attempt that was refused and could be repeated.
pub(super) fn not_applied(error: impl Into<ClientError>) -> ClientError {
    let error = error.into();
    let kind = match error.kind {
        ErrorKind::Busy => ErrorKind::Busy,
        _ => ErrorKind::Unavailable,
    };
    ClientError { kind, ..error }
}
