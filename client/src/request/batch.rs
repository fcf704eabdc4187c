//! Batches of writes, which are atomic on each range.

use super::action::{Action, check_writes};
use super::bulk::BulkPace;
use super::leader::Target;
use super::results::{write_results, written};
use super::types::{ActionResult, RequestId, WriteResult};
use super::write::{Named, Sent};
use crate::client::Client;
use crate::retry::Attempts;
use crate::{ClientError, ErrorKind};
use futures::future::{BoxFuture, join_all};
use isotherm_types::request::Write;
use isotherm_types::{RangeId, WriteId};
use std::borrow::Cow;
use std::collections::HashMap;
use std::time::Instant;

/// Most rounds of a batch, whose writes are grouped again when a range is split.
const REGROUPS_MAX: usize = 32;

/// The outcome of one write.
type Outcome = Result<ActionResult, ClientError>;

/// The atomicity of a batch.
#[derive(Clone, Copy)]
enum Atomic<'a> {
    /// All writes to one range are applied together.
    PerRange,
    /// Each write is independent.
    No,
    /// Each write is independent, and yields to other clients.
    Bulk(&'a BulkPace),
}

impl Client {
    /// Applies `writes` in the given order, and atomically on each range. Different ranges are independent of
    /// each other. The error is `Indeterminate` if a part of the batch was or may have been applied; every
    /// other error means that nothing was applied.
    pub async fn batch(&self, writes: Vec<Write>) -> Result<Vec<WriteResult>, ClientError> {
        self.apply(writes, Atomic::PerRange).await
    }

    /// Applies `writes` without atomicity: if a range refuses them because they would replace or return too many bytes at once,
    /// they are sent in smaller pieces, in order.
    pub async fn write_all(&self, writes: Vec<Write>) -> Result<Vec<WriteResult>, ClientError> {
        self.apply(writes, Atomic::No).await
    }

    /// As [`Client::write_all`], for loading many rows: the writes yield to other clients. The time limit applies to each
    /// request, of which there can be many. All calls of one load share `pace`.
    pub async fn write_bulk(
        &self,
        writes: Vec<Write>,
        pace: &BulkPace,
    ) -> Result<Vec<WriteResult>, ClientError> {
        self.apply(writes, Atomic::Bulk(pace)).await
    }

    /// As [`Client::write_bulk`], for actions that are neither gets nor guards.
    pub fn execute_bulk<'a>(
        &'a self,
        actions: Vec<Action>,
        pace: &'a BulkPace,
    ) -> BoxFuture<'a, Result<Vec<ActionResult>, ClientError>> {
        Box::pin(self.all_results(actions, Atomic::Bulk(pace)))
    }

    fn apply<'a>(
        &'a self,
        writes: Vec<Write>,
        atomic: Atomic<'a>,
    ) -> BoxFuture<'a, Result<Vec<WriteResult>, ClientError>> {
        let actions = writes.into_iter().map(Action::from).collect();
        Box::pin(async move {
            self.all_results(actions, atomic).await?.into_iter().map(written).collect()
        })
    }

    async fn all_results(
        &self,
        writes: Vec<Action>,
        atomic: Atomic<'_>,
    ) -> Result<Vec<ActionResult>, ClientError> {
        check_writes(&writes)?;
        let mut results = vec![None; writes.len()];
        let done = self.send_rounds(&writes, None, &mut results, atomic).await;
        let applied: Vec<_> = results.into_iter().flatten().flatten().collect();
        match done {
            Ok(()) => Ok(applied),
            Err(error) if applied.is_empty() => Err(error),
            Err(error) => Err(partial(error, applied.len(), writes.len())),
        }
    }

    /// The same as [`Client::batch`], but returns the outcome of each write. An error of the call means that
    /// nothing was, or will be, applied. With `request` the caller can repeat the batch, with the same writes
    /// in the same order: each write is applied only once, and its result is that of the attempt that was
    /// applied.
    pub async fn batch_outcomes(
        &self,
        writes: Vec<Write>,
        request: Option<RequestId>,
    ) -> Result<Vec<Result<WriteResult, ClientError>>, ClientError> {
        let actions = writes.into_iter().map(Action::from).collect();
        let outcomes = self.execute_batch(actions, request).await?;
        Ok(outcomes.into_iter().map(|outcome| written(outcome?)).collect())
    }

    /// As [`Client::batch_outcomes`], for actions that are neither gets nor guards.
    pub fn execute_batch(
        &self,
        actions: Vec<Action>,
        request: Option<RequestId>,
    ) -> BoxFuture<'_, Result<Vec<Result<ActionResult, ClientError>>, ClientError>> {
        Box::pin(self.outcomes(actions, request))
    }

    async fn outcomes(
        &self,
        writes: Vec<Action>,
        request: Option<RequestId>,
    ) -> Result<Vec<Outcome>, ClientError> {
        check_writes(&writes)?;
        let mut results = vec![None; writes.len()];
        let done = self.send_rounds(&writes, request, &mut results, Atomic::PerRange).await;
        let Err(error) = done else {
            return Ok(results.into_iter().flatten().collect());
        };
        let is_definite = |result: &Option<Outcome>| match result {
            Some(Ok(_)) => false,
            Some(Err(error)) => error.is_definite(),
            None => true,
        };
        if results.iter().all(is_definite) {
            return Err(error);
        }
        // Writes without an outcome were not sent or certainly refused: their error must be definite.
        let is_open = error.kind == ErrorKind::Expired || !error.is_definite();
        let kind = if is_open { ErrorKind::Unavailable } else { error.kind };
        let not_sent = || {
            let message =
                format!("not applied, because of another write of the batch: {}", error.message);
            // The leader is that of the other write's range.
            ClientError { kind, message, leader: None, ..error.clone() }
        };
        Ok(results.into_iter().map(|result| result.unwrap_or_else(|| Err(not_sent()))).collect())
    }

    /// Groups the writes without a result by range and sends them, until every write has a result.
    async fn send_rounds(
        &self,
        writes: &[Action],
        request: Option<RequestId>,
        results: &mut [Option<Outcome>],
        atomic: Atomic<'_>,
    ) -> Result<(), ClientError> {
        let attempts = self.connection.attempts();
        let deadline = attempts.deadline;
        let request = self.check_request(request, &attempts).await?;
        let mut batch = Batch {
            writes,
            request,
            atomic,
            deadline,
            results,
            left: (0..writes.len()).collect(),
            piece_max: writes.len().max(1),
        };
        for _ in 0..REGROUPS_MAX {
            let attempts = batch.attempts(self);
            let groups = self.group(writes, &batch.left, attempts).await?;
            let sent = groups.into_iter().map(|positions| batch.send(self, positions));
            let sent = join_all(sent).await;
            batch.left.clear();
            let mut failed: Option<ClientError> = None;
            for (positions, sent) in sent.into_iter().flatten() {
                // An indeterminate error takes precedence over definite ones.
                if let Err(error) = batch.record(positions, sent)
                    && failed.as_ref().is_none_or(ClientError::is_definite)
                {
                    failed = Some(error);
                }
            }
            if let Some(error) = failed {
                return Err(error);
            }
            if batch.left.is_empty() {
                return Ok(());
            }
            batch.left.sort_unstable();
        }
        let message = "the ranges of the batch keep being split";
        Err(ClientError::new(ErrorKind::Unavailable, message))
    }

    /// Groups the writes at `positions` by range, each group in the given order.
    async fn group(
        &self,
        writes: &[Action],
        positions: &[usize],
        mut attempts: Attempts<'_>,
    ) -> Result<Vec<Vec<usize>>, ClientError> {
        let mut groups: HashMap<RangeId, Vec<usize>> = HashMap::new();
        for at in positions {
            let route =
                self.connection.route_to(Target::Key(writes[*at].key()), &mut attempts).await?;
            groups.entry(route.descriptor.id).or_default().push(*at);
        }
        Ok(groups.into_values().collect())
    }
}

/// A batch that is sent in rounds.
struct Batch<'a> {
    writes: &'a [Action],
    request: Option<WriteId>,
    atomic: Atomic<'a>,
    deadline: Instant,
    /// The outcome of each write, if it was sent.
    results: &'a mut [Option<Outcome>],
    /// Positions of the writes for the next round.
    left: Vec<usize>,
    /// Most writes to one range in one request.
    piece_max: usize,
}

/// Positions of writes that were sent together, and their outcome.
type Piece = (Vec<usize>, Result<Sent<Vec<ActionResult>>, ClientError>);

impl Batch<'_> {
    /// The attempts of one step. Bulk writes are slowed on purpose, so they fail only if they make no progress.
    fn attempts<'c>(&self, client: &'c Client) -> Attempts<'c> {
        match self.atomic {
            Atomic::Bulk(_) => client.connection.attempts(),
            Atomic::PerRange | Atomic::No => client.connection.attempts_until(self.deadline),
        }
    }

    /// Sends the writes at `positions`, which are in one range, in pieces and in order.
    async fn send(&self, client: &Client, positions: Vec<usize>) -> Vec<Piece> {
        let mut sent = Vec::new();
        let mut rest = &positions[..];
        while !rest.is_empty() {
            let (len, by_client) = match self.atomic {
                Atomic::Bulk(pace) => (pace.piece_len(self.writes, rest), Named::Bulk(pace)),
                Atomic::PerRange | Atomic::No => (rest.len(), Named::ByClient),
            };
            let len = cut_between_keys(self.writes, rest, len.min(self.piece_max));
            let (piece, later) = rest.split_at(len);
            rest = later;
            let group: Cow<'_, [Action]> = match piece.len() == self.writes.len() {
                true => Cow::Borrowed(self.writes),
                false => piece.iter().map(|at| self.writes[*at].clone()).collect(),
            };
            let batch = |request| Named::Batch { request, positions: piece };
            let named = self.request.map_or(by_client, batch);
            let unknown = piece.iter().any(|at| self.results[*at].is_some());
            let attempts = self.attempts(client);
            let done = client.send_group(&group, named, unknown, attempts).await;
            let done = done.and_then(|sent| sent.read(group.len(), write_results));
            let goes_on = matches!(done, Ok(Sent::Done(_)));
            sent.push((piece.to_vec(), done));
            if !goes_on {
                break;
            }
        }
        // The pieces after one that was not applied go into the next round, to keep the order.
        if !rest.is_empty() {
            sent.push((rest.to_vec(), Ok(Sent::Regroup { unknown: false })));
        }
        sent
    }

    /// Records the outcome of the writes at `positions`, or leaves them for the next round. Returns the error
    /// that ends the batch.
    fn record(
        &mut self,
        positions: Vec<usize>,
        sent: Result<Sent<Vec<ActionResult>>, ClientError>,
    ) -> Result<(), ClientError> {
        match sent {
            Ok(Sent::Done(done)) => {
                for (at, result) in positions.into_iter().zip(done) {
                    self.results[at] = Some(Ok(result));
                }
            }
            Ok(Sent::Part { indexes, done }) => {
                for (index, result) in indexes.into_iter().zip(done) {
                    self.results[positions[index]] = Some(Ok(result));
                }
                self.left.extend(positions.into_iter().filter(|at| self.results[*at].is_none()));
            }
            Ok(Sent::Regroup { unknown }) => {
                if unknown {
                    for at in &positions {
                        self.results[*at] = Some(Err(unknown_outcome()));
                    }
                }
                self.left.extend(positions);
            }
            Err(error)
                if !matches!(self.atomic, Atomic::PerRange)
                    && error.kind == ErrorKind::TooLarge
                    && positions.len() > 1 =>
            {
                self.piece_max = self.piece_max.min(positions.len() / 2);
                self.left.extend(positions);
            }
            Err(error) => {
                for at in positions {
                    self.results[at] = Some(Err(error.clone()));
                }
                return Err(error);
            }
        }
        Ok(())
    }
}

/// Moves a cut after `len` of the writes at `positions` back to the start of a run of writes to one key, unless the piece would
/// be empty. Otherwise an interrupted load could leave a value without the deadline that the next write sets.
fn cut_between_keys(writes: &[Action], positions: &[usize], len: usize) -> usize {
    let Some(next) = positions.get(len) else { return len };
    let is_other = |at: &usize| writes[*at].key() != writes[*next].key();
    positions[..len].iter().rposition(is_other).map_or(len, |last| last + 1)
}

/// The outcome of a write that may have been applied, until another attempt returns its result.
fn unknown_outcome() -> ClientError {
    let message = "the range was split while the outcome of a write was unknown";
    ClientError::new(ErrorKind::Indeterminate, message)
}

/// The error of a batch of which `applied` writes were applied.
fn partial(error: ClientError, applied: usize, of: usize) -> ClientError {
    let why = &error.message;
    let message = format!("{applied} of the {of} writes of the batch were applied, then: {why}");
    // Without the suggested pause: a retry would repeat the writes that were applied.
    ClientError { kind: ErrorKind::Indeterminate, message, retry_after: None, ..error }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_keep_neighbouring_writes_of_a_key_together() {
        let large = || bytes::Bytes::from(vec![0_u8; 120 << 10]);
        let writes = [
            Action::put("a", large()),
            Write::delete("a").into(),
            Action::put("b", large()),
            Write::delete("b").into(),
        ];
        assert_eq!(
            [1, 2, 3, 4].map(|len| cut_between_keys(&writes, &[0, 1, 2, 3], len)),
            [1, 2, 2, 4]
        );
        assert_eq!(BulkPace::default().piece_len(&writes, &[0, 1, 2]), 2);
    }
}
