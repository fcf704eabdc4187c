//! Writes batches of rows concurrently, and keeps the order of the rows of each key.
//!
//! Each key belongs to one lane, by its hash. A lane has at most one batch in flight while it fills the next
//! one, so a row is sent only after all earlier rows of its key were written. Within a batch the last row of
//! a key replaces the earlier ones. If a response is lost, the client repeats the batch under the same number
//! and ranges apply it once, so that a repetition does not restore an old value.

use crate::args::Speed;
use bytes::Bytes;
use isotherm_client::{Client, ClientError, ErrorKind, Write};
use isotherm_types::Key;
use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until};

/// How much is written at a time.
#[derive(Clone, Copy)]
struct Pace {
    lanes: usize,
    /// Lines per batch, including those that a later line of the same key replaced.
    batch_lines: u64,
    batch_bytes: usize,
}

const FAST: Pace = Pace { lanes: 16, batch_lines: 500, batch_bytes: 512 << 10 };
/// The write of another client waits for at most one small batch.
const GENTLE: Pace = Pace { lanes: 1, batch_lines: 100, batch_bytes: 32 << 10 };

/// Spaces batches evenly. Time that was not used is lost, so no burst follows a stall of the cluster.
struct RateLimit {
    mb_per_s: u32,
    next: Instant,
}

impl RateLimit {
    /// The time at which a batch of `bytes` may be sent.
    fn reserve(&mut self, bytes: usize, now: Instant) -> Instant {
        let start = self.next.max(now);
        self.next = start + Duration::from_micros(bytes as u64) / self.mb_per_s;
        start
    }
}

/// Rows of one request, at most one per key.
#[derive(Default)]
struct Batch {
    writes: Vec<Write>,
    /// Index of each key in `writes`.
    positions: HashMap<Key, usize>,
    bytes: usize,
    /// Number of lines in the batch, and the number of the first one in the file.
    lines: u64,
    first_line: u64,
}

impl Batch {
    fn push(&mut self, line: u64, key: Key, value: Bytes) {
        if self.lines == 0 {
            self.first_line = line;
        }
        self.lines += 1;
        self.bytes += key.len() + value.len();
        let write = Write::Put { key: key.clone(), value };
        match self.positions.entry(key) {
            Entry::Vacant(position) => {
                position.insert(self.writes.len());
                self.writes.push(write);
            }
            Entry::Occupied(position) => {
                if let Some(earlier) = self.writes.get_mut(*position.get()) {
                    *earlier = write;
                }
            }
        }
    }

    fn is_full(&self, pace: Pace) -> bool {
        self.lines >= pace.batch_lines || self.bytes >= pace.batch_bytes
    }
}

#[derive(Default)]
struct Lane {
    next: Batch,
    /// First line of the batch that is in flight or has failed.
    sent: Option<u64>,
}

/// The result of a batch: index of its lane, number of its lines, outcome.
type Sent = (usize, u64, Result<(), ClientError>);

/// All lanes of an import.
pub struct Lanes {
    client: Client,
    pace: Pace,
    rate_limit: Option<RateLimit>,
    lanes: Vec<Lane>,
    in_flight: JoinSet<Sent>,
    rows: u64,
    last_line: u64,
}

impl Lanes {
    pub fn new(client: Client, speed: Speed) -> Self {
        let pace = if speed.gentle { GENTLE } else { FAST };
        let lanes = (0..pace.lanes).map(|_| Lane::default()).collect();
        let rate_limit =
            speed.max_rate.map(|mb_per_s| RateLimit { mb_per_s, next: Instant::now() });
        Self { client, pace, rate_limit, lanes, in_flight: JoinSet::new(), rows: 0, last_line: 0 }
    }

    /// Number of rows that were written.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// The last line up to which all rows are written.
    pub fn written_up_to(&self) -> u64 {
        let open = self.lanes.iter().flat_map(|lane| {
            let next = (lane.next.lines > 0).then_some(lane.next.first_line);
            lane.sent.into_iter().chain(next)
        });
        open.min().map_or(self.last_line, |first| first.saturating_sub(1))
    }

    /// Adds a row; waits while the next batch of its lane is full. If the future is dropped, the row was not
    /// added.
    pub async fn push(&mut self, line: u64, key: Key, value: Bytes) -> Result<(), ClientError> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let at = (hasher.finish() % self.pace.lanes as u64) as usize;
        while self.lanes.get(at).is_some_and(|lane| lane.next.is_full(self.pace)) {
            self.wait_for_batch().await?;
        }
        self.last_line = line;
        if let Some(lane) = self.lanes.get_mut(at) {
            lane.next.push(line, key, value);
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

    /// Sends the next batch of a lane if it is full, or with `even_partial` if it is not empty, provided that
    /// the lane has no batch in flight.
    fn send(&mut self, at: usize, even_partial: bool) {
        let Some(lane) = self.lanes.get_mut(at) else { return };
        let is_due = lane.next.is_full(self.pace) || (even_partial && lane.next.lines > 0);
        if !is_due || lane.sent.is_some() {
            return;
        }
        let batch = std::mem::take(&mut lane.next);
        lane.sent = Some(batch.first_line);
        let client = self.client.clone();
        let start =
            self.rate_limit.as_mut().map(|limit| limit.reserve(batch.bytes, Instant::now()));
        self.in_flight.spawn(async move {
            if let Some(start) = start {
                sleep_until(start).await;
            }
            let done = client.write_all(batch.writes).await;
            (at, batch.lines, done.map(drop))
        });
    }

    /// Whether a batch is in flight.
    pub fn has_batch_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Whether a lane without a batch in flight has rows that were not sent.
    pub fn has_unsent_rows(&self) -> bool {
        self.lanes.iter().any(|lane| lane.next.lines > 0 && lane.sent.is_none())
    }

    /// Sends the next batch of every lane, also if it is not full.
    pub fn send_all(&mut self) {
        (0..self.pace.lanes).for_each(|at| self.send(at, true));
    }

    /// Waits for the result of one batch. A lane whose batch failed sends no further ones. Cancel-safe.
    pub async fn wait_for_batch(&mut self) -> Result<(), ClientError> {
        let (at, lines, done) = match self.in_flight.join_next().await {
            None => return Ok(()),
            Some(Ok(sent)) => sent,
            Some(Err(error)) => {
                return Err(ClientError::new(ErrorKind::Internal, error.to_string()));
            }
        };
        done?;
        self.rows += lines;
        if let Some(lane) = self.lanes.get_mut(at) {
            lane.sent = None;
        }
        self.send(at, false);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn rate_limit_spaces_batches_and_saves_up_no_time() {
        let zero = Instant::now();
        let at = |ms| zero + Duration::from_millis(ms);
        let mut limit = RateLimit { mb_per_s: 2, next: zero };
        let starts = [0, 1, 500, 501].map(|ms| limit.reserve(20_000, at(ms)));
        assert_eq!(starts, [0, 10, 500, 510].map(at));
    }

    #[test]
    fn last_row_of_a_key_replaces_earlier_rows() {
        let mut batch = Batch::default();
        for (line, key, value) in [(3, "a", "1"), (4, "b", "2"), (5, "a", "3")] {
            batch.push(line, Key::from(key), Bytes::from(value));
        }
        let expected = [Write::put("a", "3"), Write::put("b", "2")];
        assert_eq!(batch.writes, expected);
        assert_eq!((batch.lines, batch.first_line), (3, 3));
    }
}
