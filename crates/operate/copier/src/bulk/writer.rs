//! Writes batches of rows concurrently, and keeps the order of the rows of each key.
//!
//! Each key belongs to one worker, by its hash. A worker has at most one batch in flight while it fills the next
//! one, so a row is sent only after all earlier rows of its key were written. Within a batch the last row of
//! a key replaces the earlier ones. If a response is lost, the client repeats the batch under the same number
//! and ranges apply it once, so that a repetition does not restore an old value.

use super::counted_rows::{CountedRows, Row};
use crate::tables::needs_write_by_table;
use bytes::Bytes;
use isotherm_client::values::{Stored, ValueOp, ValueResult};
use isotherm_client::{Action, ActionResult, BulkPace, Client, ClientError, ErrorKind};
use isotherm_flow::RateLimiter;
use isotherm_types::{Expiry, Key, ValueKind};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::num::NonZeroU32;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// How fast rows are written.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Speed {
    /// Several large batches at a time. The nodes slow them down while they have other clients.
    #[default]
    Fast,
    /// One small batch at a time, with pauses. This takes much longer, and delays other clients less.
    Gentle {
        /// Upper limit of the rate, in megabytes of keys and values per second.
        mb_per_s: Option<NonZeroU32>,
    },
}

/// How much is written at a time.
#[derive(Clone, Copy)]
struct BatchLimits {
    workers: usize,
    /// Lines per batch, including those that a later line of the same key replaced.
    batch_lines: usize,
    batch_bytes: usize,
}

/// The rows that a batch has for one range share a log entry, which costs as much CPU time as dozens of rows.
const FAST: BatchLimits = BatchLimits { workers: 8, batch_lines: 4000, batch_bytes: 1 << 20 };
/// The write of another client waits for at most one small batch.
const GENTLE: BatchLimits = BatchLimits { workers: 1, batch_lines: 100, batch_bytes: 32 << 10 };
/// Batches in flight while the nodes have other clients. More would only wait there.
const CONTENDED_BATCHES: usize = 3;
/// The pause after a gentle batch, as a multiple of the time that the batch took. The import then occupies the cluster for a tenth
/// of the time, and slows down when other clients make the cluster slower. The pause also pays for the flushes and
/// compactions of the rows, which delay other clients more than the batch does (docs/book/operating/sizing.md).
const PAUSE_FACTOR: u32 = 9;
/// A batch that has waited for an election must not cause a much longer pause.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The end of the pause after a gentle batch that was sent and written during `time`.
fn end_of_pause(time: Range<Instant>) -> Instant {
    time.end + ((time.end - time.start) * PAUSE_FACTOR).min(PAUSE_MAX)
}

fn actions(rows: &[Row]) -> Vec<Action> {
    let mut actions = Vec::with_capacity(rows.len());
    for (key, value, kind, expiry) in rows.iter().cloned() {
        if kind == ValueKind::String {
            actions.push(put(key, value, expiry));
            continue;
        }
        // `Replace` takes only an absolute deadline.
        let (expires_at, ttl) = match expiry {
            None => (None, None),
            Some(Expiry::At(deadline)) => (Some(deadline), None),
            Some(Expiry::AfterMs(ms)) => (None, Some(Duration::from_millis(ms))),
        };
        let stored = Stored { value, kind, expires_at };
        actions.push(Action::value_op(key.clone(), ValueOp::Replace(stored)));
        actions.extend(ttl.map(|ttl| Action::expire(key, ttl)));
    }
    actions
}

fn put(key: Key, value: Bytes, expiry: Option<Expiry>) -> Action {
    let put = Action::put(key, value);
    match expiry {
        None => put,
        Some(Expiry::AfterMs(ms)) => put.ttl(Duration::from_millis(ms)),
        Some(Expiry::At(deadline)) => put.expires_at(deadline),
    }
}

fn check_written(results: Vec<ActionResult>) -> Result<(), ClientError> {
    results.into_iter().try_for_each(|result| match result {
        ActionResult::Value(ValueResult::Refused(why)) => {
            Err(ClientError::new(ErrorKind::Invalid, format!("a hash was refused: {why}")))
        }
        _ => Ok(()),
    })
}

/// Writes the rows of a batch. Without `counted`, it writes none by table.
async fn write_rows(
    client: &Client,
    pace: &BulkPace,
    counted: Option<&CountedRows>,
    mut rows: Vec<Row>,
) -> Result<(), ClientError> {
    loop {
        if let Some(counted) = counted {
            rows = Box::pin(counted.write(rows)).await?;
        }
        if rows.is_empty() {
            return Ok(());
        }
        match (client.execute_bulk(actions(&rows), pace).await, counted) {
            // The other ranges may have taken their rows, and take them again.
            (Err(error), Some(counted)) if needs_write_by_table(&error) => {
                if !counted.learn(&rows).await? {
                    return Err(error);
                }
            }
            (written, _) => return check_written(written?),
        }
    }
}

/// Rows of one request, in the order of their lines.
#[derive(Default)]
struct Batch {
    rows: Vec<Row>,
    bytes: usize,
    /// Number of the first line in the file.
    first_line: u64,
}

impl Batch {
    fn push(&mut self, line: u64, key: Key, value: Bytes, kind: ValueKind, expiry: Option<Expiry>) {
        if self.rows.is_empty() {
            self.first_line = line;
        }
        self.bytes += key.len() + value.len();
        self.rows.push((key, value, kind, expiry));
    }

    /// The last row of each key, in the order of the keys, in which nodes insert them faster.
    fn into_rows(mut self) -> Vec<Row> {
        // The sort is stable, and the first of equal keys is kept.
        self.rows.reverse();
        self.rows.sort_by(|a, b| a.0.cmp(&b.0));
        self.rows.dedup_by(|a, b| a.0 == b.0);
        self.rows
    }

    fn is_full(&self, limits: BatchLimits) -> bool {
        self.rows.len() >= limits.batch_lines || self.bytes >= limits.batch_bytes
    }
}

#[derive(Default)]
struct Worker {
    next: Batch,
    /// First line of the batch that is in flight or has failed.
    sent: Option<u64>,
}

/// The result of a batch.
struct Sent {
    worker: usize,
    lines: usize,
    /// From the request to the response.
    time: Range<Instant>,
    outcome: Result<(), ClientError>,
}

/// Writes the rows of an import or a restore.
pub struct BulkWriter {
    client: Client,
    limits: BatchLimits,
    pace: Arc<BulkPace>,
    /// `None` in a restore, which builds the counters afterwards.
    counted: Option<Arc<CountedRows>>,
    /// Only for [`Speed::Gentle`].
    limiter: Option<RateLimiter>,
    workers: Vec<Worker>,
    in_flight: JoinSet<Sent>,
    rows: u64,
    last_line: u64,
}

impl BulkWriter {
    /// A writer that sends with `client`.
    pub fn new(client: Client, speed: Speed) -> Self {
        let (limits, limiter) = match speed {
            Speed::Fast => (FAST, None),
            Speed::Gentle { mb_per_s } => {
                let rate = mb_per_s.map_or(0, |mb| u64::from(mb.get()) * 1_000_000);
                (GENTLE, Some(RateLimiter::new(rate, Instant::now().into_std())))
            }
        };
        let workers = (0..limits.workers).map(|_| Worker::default()).collect();
        Self {
            counted: Some(Arc::new(CountedRows::new(client.clone()))),
            client,
            limits,
            pace: Arc::default(),
            limiter,
            workers,
            in_flight: JoinSet::new(),
            rows: 0,
            last_line: 0,
        }
    }

    /// A writer for the rows of a backup. Those of an administrator need not fit their tables.
    pub fn of_restore(client: Client, speed: Speed, is_admin: bool) -> Self {
        let pace = if is_admin { BulkPace::of_restore() } else { BulkPace::default() };
        Self { pace: pace.into(), counted: None, ..Self::new(client, speed) }
    }

    /// Number of rows that were written.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The last line up to which all rows are written.
    pub fn written_up_to(&self) -> u64 {
        let open = self.workers.iter().flat_map(|worker| {
            let next = (!worker.next.rows.is_empty()).then_some(worker.next.first_line);
            worker.sent.into_iter().chain(next)
        });
        open.min().map_or(self.last_line, |first| first.saturating_sub(1))
    }

    /// Adds a row; waits while the next batch of its worker is full. If the future is dropped, the row was not
    /// added.
    pub async fn push(&mut self, line: u64, key: Key, value: Bytes) -> Result<(), ClientError> {
        self.push_row(line, key, value, ValueKind::String, None).await
    }

    /// As [`BulkWriter::push`], for a row of any type that may expire. A TTL counts from the time at which the row is written.
    pub async fn push_row(
        &mut self,
        line: u64,
        key: Key,
        value: Bytes,
        kind: ValueKind,
        expiry: Option<Expiry>,
    ) -> Result<(), ClientError> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let at = (hasher.finish() % self.limits.workers as u64) as usize;
        while self.workers.get(at).is_some_and(|worker| worker.next.is_full(self.limits)) {
            self.wait_for_batch().await?;
        }
        self.last_line = line;
        if let Some(worker) = self.workers.get_mut(at) {
            worker.next.push(line, key, value, kind, expiry);
        }
        self.send(at, false);
        Ok(())
    }

    /// Waits for the batches in flight. With `all`, also writes the rows that were not sent yet.
    pub async fn finish(&mut self, all: bool) -> Result<(), ClientError> {
        let mut failed = None;
        loop {
            if all && failed.is_none() {
                self.send_all();
            }
            if self.in_flight.is_empty() {
                return failed.map_or(Ok(()), Err);
            }
            if let Err(error) = self.wait_for_batch().await {
                failed.get_or_insert(error);
            }
        }
    }

    /// Sends the next batch of a worker if it is full, or with `even_partial` if it is not empty, provided that
    /// the worker has no batch in flight and the nodes can take one.
    fn send(&mut self, at: usize, even_partial: bool) {
        let Some(worker) = self.workers.get_mut(at) else { return };
        let is_due =
            worker.next.is_full(self.limits) || (even_partial && !worker.next.rows.is_empty());
        if !is_due || worker.sent.is_some() {
            return;
        }
        if self.in_flight.len() >= CONTENDED_BATCHES && self.pace.is_contended() {
            return;
        }
        let batch = std::mem::take(&mut worker.next);
        worker.sent = Some(batch.first_line);
        let (client, pace, counted) =
            (self.client.clone(), self.pace.clone(), self.counted.clone());
        let start = self
            .limiter
            .as_mut()
            .map(|limiter| limiter.reserve(batch.bytes, Instant::now().into_std()));
        self.in_flight.spawn(async move {
            if let Some(start) = start {
                sleep_until(start.into()).await;
            }
            let (lines, began) = (batch.rows.len(), Instant::now());
            let outcome = write_rows(&client, &pace, counted.as_deref(), batch.into_rows()).await;
            Sent { worker: at, lines, time: began..Instant::now(), outcome }
        });
    }

    /// Whether a batch is in flight.
    pub(super) fn has_batch_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether a worker without a batch in flight has rows that were not sent.
    pub(super) fn has_unsent_rows(&self) -> bool {
        self.workers.iter().any(|worker| !worker.next.rows.is_empty() && worker.sent.is_none())
    }

    /// Sends the next batch of every worker, also if it is not full.
    pub(super) fn send_all(&mut self) {
        self.send_oldest_first(true);
    }

    /// In this order no worker is left out for long while only some may send.
    fn send_oldest_first(&mut self, even_partial: bool) {
        let mut order: Vec<usize> = (0..self.workers.len()).collect();
        order.sort_by_key(|at| self.workers[*at].next.first_line);
        order.into_iter().for_each(|at| self.send(at, even_partial));
    }

    /// Waits for the result of one batch. A worker whose batch failed sends no further ones. Cancel-safe.
    pub(super) async fn wait_for_batch(&mut self) -> Result<(), ClientError> {
        let Sent { worker: at, lines, time, outcome } = match self.in_flight.join_next().await {
            None => return Ok(()),
            Some(Ok(sent)) => sent,
            Some(Err(error)) => {
                return Err(ClientError::new(ErrorKind::Internal, error.to_string()));
            }
        };
        outcome?;
        self.rows += lines as u64;
        if let Some(limiter) = &mut self.limiter {
            limiter.pause_until(end_of_pause(time).into_std());
        }
        if let Some(worker) = self.workers.get_mut(at) {
            worker.sent = None;
        }
        self.send_oldest_first(false);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn slower_batches_cause_longer_pauses_up_to_a_limit() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        // The limit of the rate alone would start the second batch after 10 ms.
        for (took, next) in [(1, 10), (5, 50), (100, 1000), (3000, 4000)] {
            let mut limiter = RateLimiter::new(2_000_000, zero.into_std());
            limiter.reserve(20_000, zero.into_std());
            limiter.pause_until(end_of_pause(zero..at(took)).into_std());
            let start = limiter.reserve(20_000, at(took).into_std());
            assert_eq!(start, at(next).into_std(), "after {took} ms");
        }
    }

    #[test]
    fn batch_has_the_last_row_of_each_key_in_the_order_of_the_keys() {
        let mut batch = Batch::default();
        for (line, key, value) in [(3, "b", "9"), (4, "a", "2"), (5, "b", "3"), (6, "c", "4")] {
            batch.push(
                line,
                Key::from(key),
                Bytes::from(value),
                ValueKind::String,
                Some(Expiry::AfterMs(line)),
            );
        }
        assert_eq!((batch.rows.len(), batch.first_line), (4, 3));
        let expected = [("a", "2", 4), ("b", "3", 5), ("c", "4", 6)].map(|(key, value, ms)| {
            (Key::from(key), Bytes::from(value), ValueKind::String, Some(Expiry::AfterMs(ms)))
        });
        assert_eq!(batch.into_rows(), expected);
    }
}
