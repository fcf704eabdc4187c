//! Writing a group of writes to one range. All attempts have the same identity.
//!
//! An attempt that was refused is certainly not applied and can be repeated at any node. After an attempt
//! with an unknown outcome only the same identity may be sent again; the range then returns the result of the
//! attempt that was applied. An outcome that stays unknown is reported as `Indeterminate`, never as failed.
//!
//! If the range is split meanwhile, the identity stays with the first key, and is sent with the writes that still share its range.
//! That range has inherited the results, so it applies at most one attempt. The number of its results tells which one (ADR 0016).

use super::action::{Action, check_writes};
use super::bulk::BulkPace;
use super::identity::IdentitySource;
use super::leader::{not_applied, retry_routing};
use super::read::unexpected_response;
use super::results::{write_results, written};
use super::types::{ActionResult, CasOutcome, Deleted, Incremented, RequestId, WriteResult};
use crate::client::Client;
use crate::connection::{Connection, Failed};
use crate::retry::{Attempts, Next};
use crate::route::Route;
use crate::session::Ticket;
use crate::tracer::TracePart;
use crate::{ClientError, ErrorKind};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use isotherm_proto::Retry;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{
    self as pb, NumberedBatch, Transact, WriteBatch, range_request, range_response,
};
use isotherm_types::request::Write;
use isotherm_types::{Key, Mark, TRANSACTION_SEQ, Timestamp, WriteId};
use std::sync::Arc;

/// The outcome of a group of writes.
pub(super) enum Sent<T> {
    /// Evaluated, with this result.
    Done(T),
    /// After a split, only the writes at these ascending `indexes` were evaluated. No attempt can apply the others any more.
    Part { indexes: Vec<usize>, done: T },
    /// Not applied by the last attempt: the keys are not (or no longer) all in one range.
    Regroup {
        /// Whether an earlier attempt may have been applied. Only for `Named::Batch`, whose writes are
        /// deduplicated one by one.
        unknown: bool,
    },
}

impl Sent<range_response::Body> {
    /// Converts the response to a group of `count` writes. `read` gets the number of those that were evaluated.
    pub fn read<T>(
        self,
        count: usize,
        read: impl FnOnce(usize, range_response::Body) -> Result<T, ClientError>,
    ) -> Result<Sent<T>, ClientError> {
        let converted = match self {
            Self::Done(done) => read(count, done).map(Sent::Done),
            Self::Part { indexes, done } => {
                read(indexes.len(), done).map(|done| Sent::Part { indexes, done })
            }
            Self::Regroup { unknown } => Ok(Sent::Regroup { unknown }),
        };
        // The writes were applied, even if their results are malformed.
        converted.map_err(|error| mark_indeterminate(error, true))
    }
}

/// The identity with which writes are sent.
#[derive(Clone, Copy)]
pub(super) enum Named<'a> {
    /// The next sequence number in the session of this client.
    ByClient,
    /// The next sequence number, for writes that must not be divided.
    Together,
    /// The next sequence number, for writes that yield to other clients.
    Bulk(&'a BulkPace),
    /// One write with an id from the caller.
    Write(WriteId),
    /// Writes of a batch with an id from the caller. Each write is deduplicated by its position.
    Batch {
        request: WriteId,
        /// Positions of the writes in the batch.
        positions: &'a [usize],
    },
    /// A transaction, with an id from the caller or else the next sequence number. Only its first key must be in the range.
    Transaction { request: Option<WriteId>, skip_results: bool, mark: Mark },
}

impl Named<'_> {
    fn mark(self) -> Mark {
        match self {
            Self::Transaction { mark, .. } => mark,
            Self::Bulk(pace) => pace.mark,
            Self::ByClient | Self::Together | Self::Write(_) | Self::Batch { .. } => Mark::Plain,
        }
    }

    fn request(self) -> Option<WriteId> {
        match self {
            Self::ByClient | Self::Together | Self::Bulk(_) => None,
            Self::Write(request) | Self::Batch { request, .. } => Some(request),
            Self::Transaction { request, .. } => request,
        }
    }
}

impl Client {
    /// Sets `key` to `value`; returns the timestamp of the write.
    pub async fn put(
        &self,
        key: impl Into<Key>,
        value: impl Into<Bytes>,
    ) -> Result<Timestamp, ClientError> {
        match self.write(Write::put(key, value)).await? {
            WriteResult::Put { ts } => Ok(ts),
            _ => Err(unexpected_response()),
        }
    }

    /// Removes `key`.
    pub async fn delete(&self, key: impl Into<Key>) -> Result<Deleted, ClientError> {
        match self.write(Write::delete(key)).await? {
            WriteResult::Deleted(deleted) => Ok(deleted),
            _ => Err(unexpected_response()),
        }
    }

    /// Sets `key` to `value` if it is `expected` (`None`: absent).
    pub async fn cas(
        &self,
        key: impl Into<Key>,
        expected: Option<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<CasOutcome, ClientError> {
        let (key, value) = (key.into(), value.into());
        match self.write(Write::Cas { key, expected, value }).await? {
            WriteResult::Cas(outcome) => Ok(outcome),
            _ => Err(unexpected_response()),
        }
    }

    /// Adds `by` to the decimal integer under `key`.
    pub async fn incr(&self, key: impl Into<Key>, by: i64) -> Result<Incremented, ClientError> {
        match self.write(Write::incr(key, by)).await? {
            WriteResult::Incremented(incremented) => Ok(incremented),
            WriteResult::Refused { reason } => Err(ClientError::new(ErrorKind::Condition, reason)),
            _ => Err(unexpected_response()),
        }
    }

    async fn write(&self, write: Write) -> Result<WriteResult, ClientError> {
        self.write_as(write, None).await
    }

    /// Applies one write. With `request` the caller can repeat the call: the write is applied only once, and
    /// the result is that of the attempt that was applied.
    pub fn write_as(
        &self,
        write: Write,
        request: Option<RequestId>,
    ) -> BoxFuture<'_, Result<WriteResult, ClientError>> {
        Box::pin(self.write_one(write.into(), request).map(|result| written(result?)))
    }

    /// As [`Client::write_as`], for an action that is neither a get nor a guard.
    ///
    /// ```no_run
    /// # use isotherm_client::{Action, Client, ClientError};
    /// # use std::time::Duration;
    /// # async fn example(client: Client) -> Result<(), ClientError> {
    /// client.execute(Action::incr("logins/ada", 1).ttl(Duration::from_secs(60)), None).await?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn execute(
        &self,
        action: Action,
        request: Option<RequestId>,
    ) -> BoxFuture<'_, Result<ActionResult, ClientError>> {
        Box::pin(self.write_one(action, request))
    }

    async fn write_one(
        &self,
        write: Action,
        request: Option<RequestId>,
    ) -> Result<ActionResult, ClientError> {
        let writes = std::slice::from_ref(&write);
        check_writes(writes)?;
        let attempts = self.attempts();
        let request = self.check_request(request, &attempts).await?;
        let named = request.map_or(Named::ByClient, Named::Write);
        match self.send_group(writes, named, false, attempts).await?.read(1, write_results)? {
            Sent::Done(mut results) => results.pop().ok_or_else(unexpected_response),
            Sent::Part { .. } | Sent::Regroup { .. } => Err(unexpected_response()),
        }
    }

    /// Assigns a sequence number in the session of this client, and opens the session if necessary.
    async fn begin(&self, attempts: &mut Attempts<'_>) -> Result<Ticket, ClientError> {
        loop {
            match self.connection.session(attempts).await {
                Ok(session) => {
                    attempts.mark(TracePart::Session);
                    return Ok(session.begin());
                }
                Err(error) => {
                    let (error, next) = retry_routing(error)?;
                    if !attempts.again(next).await {
                        return Err(error);
                    }
                }
            }
        }
    }

    /// Sends writes to one range, until an attempt succeeds, is refused for good, or the time limit expires.
    /// `unknown`: an earlier attempt of one of the writes may have been, or may still be, applied.
    pub(super) async fn send_group(
        &self,
        writes: &[Action],
        named: Named<'_>,
        unknown: bool,
        mut attempts: Attempts<'_>,
    ) -> Result<Sent<range_response::Body>, ClientError> {
        let sending = self.identify(writes, named, &mut attempts).await?;
        RangeWrites { unknown, ..sending }.send(None, attempts).await
    }

    /// Gives `writes` the identity for all their attempts.
    pub(super) async fn identify<'a>(
        &'a self,
        writes: &'a [Action],
        named: Named<'a>,
        attempts: &mut Attempts<'_>,
    ) -> Result<RangeWrites<'a>, ClientError> {
        let connection = &*self.connection;
        let identity = match named.request() {
            Some(request) => IdentitySource::Request(request),
            None => IdentitySource::Ticket(self.begin(attempts).await?),
        };
        Ok(RangeWrites {
            connection,
            writes,
            parts: Vec::new(),
            named,
            identity,
            issued_at: connection.newest_ts(),
            is_expired: false,
            unknown: false,
        })
    }
}

/// Writes that are being sent to one range, and what their attempts have shown.
pub(super) struct RangeWrites<'a> {
    connection: &'a Connection,
    writes: &'a [Action],
    /// The indexes of the writes that were left after each split. Each part has the first write, and is shorter than the one before.
    parts: Vec<Vec<usize>>,
    named: Named<'a>,
    /// All attempts have the same identity.
    identity: IdentitySource,
    /// The timestamp at which writes without an id from the caller are issued, a part of their identity. Changes only while no
    /// attempt can have been applied.
    issued_at: Timestamp,
    /// Whether the range no longer has the results of writes as old as `issued_at`.
    is_expired: bool,
    /// Whether an earlier attempt of one of the writes may have been, or may still be, applied.
    unknown: bool,
}

impl RangeWrites<'_> {
    /// Makes attempts until one succeeds, is refused for good, or the time limit expires. A transaction whose attempt in a part has
    /// `failed` goes on from there.
    pub async fn send(
        mut self,
        mut failed: Option<Failed>,
        mut attempts: Attempts<'_>,
    ) -> Result<Sent<range_response::Body>, ClientError> {
        let connection = self.connection;
        loop {
            let (error, next) = if let Some(failed) = failed.take() {
                self.retry(failed)?
            } else {
                match self.locate(&attempts).await {
                    Ok(route) => {
                        if !self.is_inside(&route) {
                            if self.may_regroup() {
                                return Ok(Sent::Regroup { unknown: self.unknown });
                            }
                            self.narrow_to(&route)?;
                        }
                        let request = self.next_request();
                        match connection.attempt(&route, &attempts, request).await {
                            Ok(response) => return Ok(self.finish(response)),
                            Err(failed) => self.retry(failed)?,
                        }
                    }
                    Err(error) => {
                        retry_routing(error).map_err(|e| mark_indeterminate(e, self.unknown))?
                    }
                }
            };
            if !attempts.again(next).await {
                let route = connection.router.cached(self.writes[0].key());
                let error = connection.give_up(route.as_deref(), error);
                return Err(mark_indeterminate(error, self.unknown));
            }
        }
    }

    /// The route of the first key. Gets a newer timestamp first if `issued_at` is too old.
    async fn locate(&self, attempts: &Attempts<'_>) -> Result<Arc<Route>, ClientError> {
        if self.is_expired {
            attempts.within(self.connection.fetch_timestamp()).await?;
        }
        self.connection.locate(attempts, self.writes[0].key()).await
    }

    /// Whether the range has all keys that it must have.
    fn is_inside(&self, route: &Route) -> bool {
        matches!(self.named, Named::Transaction { .. })
            || self.current().all(|(_, write)| route.descriptor.span.contains(write.key()))
    }

    /// The writes of the next attempt, with their indexes.
    fn current(&self) -> impl Iterator<Item = (usize, &Action)> {
        let part = self.parts.last();
        let count = part.map_or(self.writes.len(), Vec::len);
        (0..count).map(move |n| part.map_or(n, |part| part[n])).map(|at| (at, &self.writes[at]))
    }

    /// Whether the writes can be sent in other groups without being applied twice.
    fn may_regroup(&self) -> bool {
        !self.unknown || matches!(self.named, Named::Batch { .. })
    }

    /// Leaves the writes outside of `route` out of all further attempts. Fails if they must stay together.
    fn narrow_to(&mut self, route: &Route) -> Result<(), ClientError> {
        if matches!(self.named, Named::Together) {
            let message = "the range was split while the outcome of a batch was unknown";
            return Err(ClientError::new(ErrorKind::Indeterminate, message));
        }
        let inside =
            self.current().filter(|(_, write)| route.descriptor.span.contains(write.key()));
        let part = inside.map(|(at, _)| at).collect();
        self.parts.push(part);
        Ok(())
    }

    /// The outcome of the attempt that was applied, which can have had more writes than the last one.
    pub fn finish(self, response: range_response::Body) -> Sent<range_response::Body> {
        self.observe(&response);
        let was_applied = |part: &Vec<usize>| matches!(&response, range_response::Body::Write(done) if done.results.len() == part.len());
        match self.parts.into_iter().find(was_applied) {
            Some(indexes) => Sent::Part { indexes, done: response },
            None => Sent::Done(response),
        }
    }

    /// The request of the next attempt.
    pub fn next_request(&mut self) -> range_request::Body {
        if self.is_expired {
            // No attempt was applied, so the write may be issued again at a newer timestamp.
            (self.issued_at, self.is_expired) = (self.connection.newest_ts(), false);
        }
        let id = self.identity.id(self.issued_at);
        let batch = WriteBatch {
            session_issuer: id.session.issuer,
            session_number: id.session.number,
            seq: id.seq,
            lowest_outstanding_seq: id.lowest_outstanding_seq,
            issued_at: id.issued_at.get(),
            ops: self.current().map(|(_, write)| write.wire_op()).collect(),
            txn: 0,
            bulk: matches!(self.named, Named::Bulk(_)),
            mark: pb::Mark::of(self.named.mark()),
        };
        match self.named {
            Named::Batch { positions, .. } => {
                let numbers = positions.iter().map(|at| *at as u32).collect();
                range_request::Body::NumberedWrite(NumberedBatch { batch: Some(batch), numbers })
            }
            Named::Transaction { request, skip_results, .. } => {
                let seq = if request.is_some() { TRANSACTION_SEQ } else { id.seq };
                let batch = Some(WriteBatch { seq, ..batch });
                range_request::Body::Transact(Transact { batch, skip_results })
            }
            Named::ByClient | Named::Together | Named::Bulk(_) | Named::Write(_) => {
                range_request::Body::Write(batch)
            }
        }
    }

    /// Notes what a response tells beside the results.
    fn observe(&self, response: &range_response::Body) {
        match response {
            range_response::Body::Write(done) => {
                self.connection.observe_ts(Timestamp(done.ts));
                if let Named::Bulk(pace) = self.named {
                    pace.note(done.is_contended);
                }
            }
            range_response::Body::Transact(done) => self.connection.observe_ts(Timestamp(done.ts)),
            _ => {}
        }
    }

    /// Decides about a failed attempt: returns its error with the time of the next attempt, or fails if the
    /// error is final.
    fn retry(&mut self, failed: Failed) -> Result<(ClientError, Next), ClientError> {
        let (error, next) = match failed {
            Failed::Definite { error, next } => (error, next),
            Failed::Unknown(error) => {
                self.unknown = true;
                return Ok((error, Next::PAUSE));
            }
        };
        match error.retry() {
            Retry::Reroute | Retry::Later => Ok((not_applied(error), next)),
            Retry::AsNewWrite if !self.unknown && self.identity.can_renew_issued_at() => {
                self.is_expired = true;
                Ok((not_applied(error), Next::AtOnce))
            }
            Retry::AsNewWrite if !self.unknown => Err(expired(error.into())),
            _ => {
                let unknown = self.unknown || is_outcome_unknown(error.code());
                Err(mark_indeterminate(error.into(), unknown))
            }
        }
    }
}

/// The error of a write whose `since` is older than the results that the range still has.
fn expired(error: ClientError) -> ClientError {
    let message = "the cluster no longer has the results of writes as old as request_since: this attempt \
                   changed nothing, an earlier one may have been applied";
    ClientError { kind: ErrorKind::Expired, message: message.to_owned(), ..error }
}

/// Whether an error leaves the outcome of the attempt open: an internal error of the node, or a code that
/// this version does not know.
fn is_outcome_unknown(code: Code) -> bool {
    matches!(code, Code::Internal | Code::Unspecified)
}

/// The error to report: after an attempt with an unknown outcome every error is `Indeterminate`, because a
/// refusal of another attempt does not reveal the outcome of the first.
fn mark_indeterminate(error: ClientError, unknown: bool) -> ClientError {
    if unknown { ClientError { kind: ErrorKind::Indeterminate, ..error } } else { error }
}
