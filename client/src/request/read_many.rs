//! Reading several keys at one timestamp, with one request for each range.

use super::leader::{Target, retry_read};
use super::read::{check_at, row, unexpected_response};
use super::types::Entry;
use crate::ClientError;
use crate::client::Client;
use crate::connection::Failed;
use crate::limits::check_key;
use crate::retry::Attempts;
use crate::route::Route;
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_proto::internal::{PointResult, ReadPoints, range_request, range_response};
use isotherm_types::limits::{READ_KEYS_MAX, VALUE_BYTES_MAX};
use isotherm_types::{Key, Timestamp};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Most requests of a reader at a time. Each returns at most as many bytes as the largest value has.
const REQUESTS_MAX: usize = 16;
/// The next row waits for the requests of later ones at least this long, and then they are given up. Their range may be
/// unavailable.
const AHEAD_PATIENCE: Duration = Duration::from_millis(50);
/// Most bytes that are read ahead without asking for memory.
const FREE_BYTES: usize = 16 << 10;

impl Client {
    /// The values of `keys` at one timestamp, in their order: as of `at`, or else as of now.
    pub fn get_many(
        &self,
        keys: Vec<Key>,
        at: Option<Timestamp>,
    ) -> BoxFuture<'_, Result<Vec<Option<Entry>>, ClientError>> {
        Box::pin(async move {
            keys.iter().try_for_each(|key| check_key(key))?;
            let mut rows = Vec::with_capacity(keys.len());
            let mut reader = self.read_rows(keys, at, None);
            while let Some(row) = reader.next().await? {
                rows.push(row);
            }
            Ok(rows)
        })
    }

    /// As [`Client::get_many`], row by row. Many rows of later ranges are kept only if `ahead` has bytes to spare. For the client inside of a
    /// node; not a stable API.
    #[doc(hidden)]
    pub fn read_rows(
        &self,
        keys: Vec<Key>,
        at: Option<Timestamp>,
        ahead: Option<&ByteBudget>,
    ) -> RowReader {
        RowReader {
            client: self.clone(),
            keys: keys.into(),
            at,
            found: VecDeque::new(),
            found_bytes: 0,
            memory: ahead.map(ByteBudget::none),
            requests_max: REQUESTS_MAX,
        }
    }
}

/// Reads the rows of keys in their order, and a bounded number of bytes ahead.
#[doc(hidden)]
pub struct RowReader {
    client: Client,
    /// The keys whose rows were not returned yet.
    keys: VecDeque<Key>,
    at: Option<Timestamp>,
    /// The rows of the first keys, as far as they have arrived.
    found: VecDeque<Option<PointResult>>,
    found_bytes: usize,
    /// The memory of the rows that were read ahead from later ranges.
    memory: Option<BytesHeld>,
    /// 1 once such rows were dropped for lack of memory.
    requests_max: usize,
}

/// The keys of one request, by their positions.
struct Part {
    route: Arc<Route>,
    positions: Vec<usize>,
}

impl RowReader {
    /// The row of the next key; `None` after the last one.
    pub async fn next(&mut self) -> Result<Option<Option<Entry>>, ClientError> {
        let Some(key) = self.keys.front() else { return Ok(None) };
        if self.at.is_none() && self.keys.len() == 1 {
            // One key is a snapshot by itself.
            let found = self.client.get_entry(key.clone(), None).await?;
            self.keys.clear();
            return Ok(Some(found));
        }
        if !self.has_next() {
            self.fill().await?;
        }
        self.keys.pop_front();
        let found = self.found.pop_front().flatten().ok_or_else(unexpected_response)?;
        self.found_bytes -= found.value.len();
        if let Some(memory) = &mut self.memory {
            memory.shrink_to(self.found_bytes);
        }
        row(&self.client.connection, found).map(Some)
    }

    fn has_next(&self) -> bool {
        matches!(self.found.front(), Some(Some(_)))
    }

    /// Sends requests until the next row has arrived.
    fn fill(&mut self) -> BoxFuture<'_, Result<(), ClientError>> {
        Box::pin(async move {
            check_key(&self.keys[0])?;
            check_at(self.at)?;
            let at = match self.at {
                Some(at) => at,
                None => *self.at.insert(self.client.timestamp().await?),
            };
            self.found.resize(self.keys.len().min(READ_KEYS_MAX), None);
            let connection = self.client.connection.clone();
            let mut attempts = connection.attempts();
            loop {
                let route = connection.route_to(Target::Key(&self.keys[0]), &mut attempts).await?;
                let (error, next) = match self.ask(route.clone(), at, &attempts).await {
                    None if self.has_next() => return Ok(()),
                    None => return Err(unexpected_response()),
                    Some(failed) => retry_read(failed)?,
                };
                if !attempts.again(next).await {
                    return Err(connection.give_up(Some(&route), error));
                }
            }
        })
    }

    /// Sends one round of requests. Returns why the one for the next key has failed. The other failures are met again when
    /// their keys are next.
    async fn ask(
        &mut self,
        first: Arc<Route>,
        at: Timestamp,
        attempts: &Attempts<'_>,
    ) -> Option<Failed> {
        let (parts, connection) = (self.parts(first), self.client.connection.clone());
        let mut requests = FuturesUnordered::new();
        for part in &parts {
            let (connection, body) = (&connection, self.request(part, at));
            requests
                .push(async move { (part, connection.attempt(&part.route, attempts, body).await) });
        }
        let (began, mut until, mut failure) = (Instant::now(), None, None);
        while let Some((part, response)) = match until {
            None => requests.next().await,
            Some(until) => timeout_at(until, requests.next()).await.unwrap_or(None),
        } {
            let is_first = part.positions[0] == 0;
            if is_first {
                until = Some(began + AHEAD_PATIENCE.max(2 * began.elapsed()));
            }
            let rows = match response {
                Ok(range_response::Body::ReadMany(results)) => results.rows,
                Err(failed) if is_first => {
                    failure = Some(failed);
                    continue;
                }
                Ok(_) | Err(_) => continue,
            };
            if !is_first && !self.keeps(&rows) {
                self.requests_max = 1;
                continue;
            }
            for (position, row) in part.positions.iter().zip(rows) {
                self.found_bytes += row.value.len();
                self.found[*position] = Some(row);
            }
        }
        failure
    }

    /// Takes the memory for `rows` that are not needed yet, if there is any to spare.
    fn keeps(&mut self, rows: &[PointResult]) -> bool {
        let bytes: usize = rows.iter().map(|row| row.value.len()).sum();
        let takes =
            |memory: &mut BytesHeld| memory.budget().spare() >= bytes && memory.try_grow(bytes);
        self.found_bytes + bytes <= FREE_BYTES || self.memory.as_mut().is_none_or(takes)
    }

    /// Divides the missing keys by range. The first part has the next key, whose range is `first`.
    fn parts(&mut self, first: Arc<Route>) -> Vec<Part> {
        let mut parts = vec![Part { route: first, positions: vec![0] }];
        let ahead = if self.found_bytes < VALUE_BYTES_MAX { self.found.len() } else { 0 };
        for position in 1..ahead {
            let key = &self.keys[position];
            if self.found[position].is_some() || check_key(key).is_err() {
                continue;
            }
            let takes = |part: &&mut Part| part.route.descriptor.span.contains(key);
            if let Some(part) = parts.iter_mut().find(takes) {
                part.positions.push(position);
            } else if parts.len() < self.requests_max
                && let Some(route) = self.client.connection.router.cached(key)
            {
                parts.push(Part { route, positions: vec![position] });
            }
        }
        parts
    }

    fn request(&self, part: &Part, at: Timestamp) -> range_request::Body {
        let keys = part.positions.iter().map(|at| self.keys[*at].clone()).collect();
        range_request::Body::ReadMany(ReadPoints { keys, at: at.get() })
    }
}
