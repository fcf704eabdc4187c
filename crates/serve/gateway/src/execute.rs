//! Executes authorized requests within their limits.
//!
//! The gateway is the Rust client inside the node, with its own sessions. A write that a thin client sends
//! once is applied at most once, and its outcome stays unknown if the response is lost. With a `request_id`
//! the client can repeat the write at any node, and it is still applied only once.

use crate::authorize::Authorized;
use crate::declarations::Declarations;
use crate::error::GatewayError;
use crate::hashes;
use crate::memory::RequestMemory;
use crate::pools::{Pools, exhausted};
use crate::request::{
    Batch, CreateIndex, DropIndex, Get, GetMany, GetTtl, Hold, ListIndexes, Now, Release, Reserve,
    SetTtl, Transact, WriteOne, with_ttl,
};
use crate::responses::{ResponseStream, StreamLimits, response_channel};
use crate::row_queues::RowQueues;
use crate::running::RunningQueries;
use crate::spill::SpillSpace;
use crate::streams::{AggregateMessage, ScanMessage, send_aggregate, send_pages};
use crate::watches::STREAMS_MAX;
use crate::write_kind::{Kind, other_result, written};
use futures::future::{join, join_all};
use isotherm_aggregate::Query;
use isotherm_client::{
    Action, ActionResult, AggregateOptions, Client, ClientError, Entry, ErrorKind, Holding, Index,
    RangeIndex, RowReader, ScanOptions, TransactOutcome, Ttl, WriteResult,
};
use isotherm_memory::{BytesHeld, Charge, MemoryPlan, Pool};
use isotherm_pacer::{Account, Class, Pacer};
use isotherm_table_writer::TableWriter;
use isotherm_transport::Principal;
use isotherm_types::Timestamp;
use isotherm_types::limits::{self, GET_MANY_BYTES_MAX};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Most messages that wait for a slow client, and their bytes; the scan stops at this limit.
const MESSAGES_AHEAD: usize = 2;
const BYTES_AHEAD: usize = 2 << 20;
/// The number of scans whose pages fit into the pool of streams.
const SCANS: usize = 64;

/// The memory of the rows that one request keeps.
pub struct ReadMemory(Charge);

impl ReadMemory {
    /// Number of bytes.
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }

    /// Holds `bytes` in all. Does not wait, because the rows have arrived already.
    pub fn grow_to(&mut self, bytes: usize) -> Result<(), GatewayError> {
        if self.0.try_grow_to(bytes) { Ok(()) } else { Err(exhausted(Pool::Reads)) }
    }

    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        self.0.set(bytes.min(self.0.bytes()));
    }
}

/// What a change of a deadline found.
#[derive(Debug, Clone, Copy)]
pub struct TtlSet {
    /// The timestamp of the change.
    pub ts: Timestamp,
    /// Whether the key existed; otherwise nothing was changed.
    pub existed: bool,
    /// Whether it had a deadline before.
    pub had_deadline: bool,
}

/// Executes authorized requests. Its clones share their memory limits.
#[derive(Clone)]
pub struct Gateway {
    pub(crate) client: Client,
    pub(crate) writer: TableWriter,
    pub(crate) pools: Arc<Pools>,
    pub(crate) declarations: Declarations,
    pub(crate) spill: Option<Arc<SpillSpace>>,
    idle: Duration,
    running: RunningQueries,
    /// It is told of point requests here too, because this node may only forward them.
    pacer: Pacer,
    /// One permit for each watch or live total.
    pub(crate) watches: Arc<Semaphore>,
    pub(crate) row_queues: RowQueues,
}

impl Gateway {
    /// A gateway over `client`. A stream from which the client reads nothing for `idle` is ended.
    pub fn new(client: Client, idle: Duration, memory: MemoryPlan, pacer: Pacer) -> Self {
        let (pools, watches) =
            (Arc::new(Pools::new(memory)), Arc::new(Semaphore::new(STREAMS_MAX)));
        Self {
            writer: TableWriter::new(client.clone()),
            client,
            pools,
            declarations: Declarations::default(),
            spill: None,
            idle,
            running: RunningQueries::default(),
            pacer,
            watches,
            row_queues: RowQueues::default(),
        }
    }

    /// The same gateway, which moves rows to files in `dir`: those of large joins, and those of slow readers when others need their memory.
    pub fn spilling_to(self, dir: PathBuf) -> Self {
        let space = SpillSpace::new(dir, self.pools.plan.bytes(Pool::Queries));
        // A simulation must not depend on the real disk.
        Self { spill: (!isotherm_task::is_simulated()).then(|| space.into()), ..self }
    }

    /// It runs no statement until these have learned the tables of the cluster.
    pub fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// A gateway with the same memory over another client.
    pub fn with_client(&self, client: Client) -> Self {
        Self { writer: self.writer.with_client(client.clone()), client, ..self.clone() }
    }

    /// The same gateway, whose aggregates belong to `sender`.
    pub fn for_sender(&self, sender: &Principal) -> Self {
        self.with_client(self.client.for_user(sender.peer().map(|peer| peer.name.clone())))
    }

    /// The pacer of this node.
    pub fn pacer(&self) -> &Pacer {
        &self.pacer
    }

    /// A new account for a statement of `sender`.
    pub fn account(&self, sender: &Principal) -> Account {
        self.pacer.account_of(Class::Queries, sender.peer().map_or("", |peer| &peer.name))
    }

    /// The running queries of this node.
    pub fn running(&self) -> &RunningQueries {
        &self.running
    }

    /// The sizes of the pools of this node.
    pub fn memory_plan(&self) -> &MemoryPlan {
        &self.pools.plan
    }

    /// The memory of requests while they arrive.
    pub fn request_memory(&self) -> &RequestMemory {
        &self.pools.requests
    }

    /// The memory of a connection that keeps no prepared statements yet.
    pub fn prepared_memory(&self) -> BytesHeld {
        self.pools.prepared.none()
    }

    /// The limits of a result that waits for its client.
    pub fn stream_limits(&self) -> StreamLimits {
        StreamLimits {
            messages: MESSAGES_AHEAD,
            bytes: BYTES_AHEAD,
            idle: self.idle,
            memory: Some(self.pools.streams.clone()),
        }
    }

    /// The memory of a request that keeps no rows yet.
    pub fn read_memory(&self) -> ReadMemory {
        ReadMemory(self.pools.reads.charge())
    }

    /// Takes `bytes` of the pool of reads, which are released separately. `before` is what the request has read earlier.
    pub fn try_reserve(&self, bytes: usize, before: usize) -> Result<BytesHeld, GatewayError> {
        self.pools.reads.try_take(bytes, before).ok_or_else(|| exhausted(Pool::Reads))
    }

    /// The row of a key, if it has one.
    pub async fn get(&self, request: Authorized<Get>) -> Result<Option<Entry>, GatewayError> {
        self.pacer.note_foreground();
        match request.into_inner() {
            Get { key, at, max_staleness: Duration::ZERO } => {
                Ok(self.client.get_entry(key, at).await?)
            }
            Get { key, at: None, max_staleness } => {
                Ok(self.client.get_recent(key, max_staleness).await?)
            }
            Get { .. } => Err(GatewayError::invalid(
                "a read at a timestamp cannot be stale: leave out `at` or `max_staleness_ms`",
            )),
        }
    }

    /// Reads any number of keys at one timestamp, as far as the caller takes their rows.
    pub fn read_rows(&self, request: Authorized<GetMany>) -> RowReader {
        self.pacer.note_foreground();
        let GetMany { keys, at } = request.into_inner();
        self.client.read_rows(keys, at, Some(self.pools.reads.large()))
    }

    /// The timestamp of the read, and the rows of as many of the first keys as fit into a response. `bytes_of` is the size of
    /// one result in it.
    pub async fn get_many(
        &self,
        request: Authorized<GetMany>,
        bytes_of: fn(&Option<Entry>) -> usize,
    ) -> Result<(Timestamp, Vec<Option<Entry>>), GatewayError> {
        self.pacer.note_foreground();
        let GetMany { keys, at } = request.into_inner();
        check_many(keys.len())?;
        let at = match at {
            Some(at) => at,
            None => self.client.timestamp().await?,
        };
        let mut rows = self.client.read_rows(keys, Some(at), Some(self.pools.reads.large()));
        let (mut values, mut bytes, mut memory) = (Vec::new(), 0, self.read_memory());
        while let Some(value) = rows.next().await? {
            bytes += bytes_of(&value);
            if bytes > GET_MANY_BYTES_MAX && !values.is_empty() {
                break;
            }
            memory.grow_to(bytes)?;
            values.push(value);
        }
        Ok((at, values))
    }

    /// The result is of the kind of the write. A refused increment is an error.
    pub async fn write(&self, request: Authorized<WriteOne>) -> Result<WriteResult, GatewayError> {
        self.pacer.note_foreground();
        let WriteOne { write, ttl, id } = request.into_inner();
        let (kind, compared) = (Kind::of(&write), hashes::compared_key(&write));
        let outcome = match ttl {
            None => self.client.write_as(write, id).await,
            Some(_) => self.client.execute(with_ttl(write, ttl), id).await.and_then(written),
        };
        match kind.checked(outcome)? {
            WriteResult::Refused { reason } => Err(GatewayError::new(ErrorKind::Condition, reason)),
            mut result => {
                if let Some(key) = compared {
                    hashes::forget_in_write(&self.client, key, &mut result).await;
                }
                Ok(result)
            }
        }
    }

    /// Applies one action that is neither a read nor a guard.
    pub async fn execute(&self, request: Authorized<Action>) -> Result<ActionResult, GatewayError> {
        self.pacer.note_foreground();
        Ok(self.client.execute(request.into_inner(), None).await?)
    }

    /// The outcome of each write.
    pub async fn batch(
        &self,
        request: Authorized<Batch>,
    ) -> Result<Vec<Result<WriteResult, ClientError>>, GatewayError> {
        self.pacer.note_foreground();
        let Batch { writes, id } = request.into_inner();
        let kinds: Vec<_> = writes.iter().map(|(write, _)| Kind::of(write)).collect();
        let keys: Vec<_> = writes.iter().map(|(write, _)| hashes::compared_key(write)).collect();
        let actions = writes.into_iter().map(|(write, ttl)| with_ttl(write, ttl)).collect();
        let outcomes = self.client.execute_batch(actions, id).await?;
        let outcomes = outcomes.into_iter().map(|outcome| outcome.and_then(written));
        let mut checked: Vec<_> =
            kinds.into_iter().zip(outcomes).map(|(kind, outcome)| kind.checked(outcome)).collect();
        hashes::forget_in_batch(&self.client, keys, &mut checked).await;
        Ok(checked)
    }

    /// A failed guard is an outcome, not an error.
    pub async fn transact(
        &self,
        request: Authorized<Transact>,
    ) -> Result<TransactOutcome, GatewayError> {
        self.pacer.note_foreground();
        let (actions, options) = request.into_inner().into_call();
        let mut keys = Vec::new();
        if !options.skip_results && actions.iter().any(Action::may_return_value) {
            keys.extend(actions.iter().map(hashes::read_key));
        }
        let mut outcome = self.client.transact_with(actions, options).await?;
        if let TransactOutcome::Committed { ts, results, .. } = &mut outcome {
            hashes::forget_in_transaction(&self.client, keys, *ts, results).await;
        }
        Ok(outcome)
    }

    /// Runs independent transactions as [`Self::transact`] does, and passes the position and the outcome of each to `ended` as soon
    /// as it is known. Those with one primary range travel together.
    pub async fn transact_each(
        &self,
        requests: Vec<Authorized<Transact>>,
        ended: &(dyn Fn(usize, Result<TransactOutcome, GatewayError>) + Sync),
    ) {
        self.pacer.note_foreground();
        let (mut positions, mut calls) = (Vec::new(), Vec::with_capacity(requests.len()));
        let mut reading = Vec::new();
        for (at, request) in requests.into_iter().enumerate() {
            // The values that it gets have to be told from hashes.
            if request.get().actions.iter().any(Action::may_return_value) {
                reading.push(async move { ended(at, self.transact(request).await) });
            } else {
                positions.push(at);
                calls.push(request.into_inner().into_call());
            }
        }
        let passed = |at: usize, outcome: Result<TransactOutcome, ClientError>| {
            ended(positions[at], outcome.map_err(GatewayError::from));
        };
        join(self.client.transact_each(calls, &passed), join_all(reading)).await;
    }

    /// As [`Self::transact`] with results and without an id, but writes within one range travel as an ordinary batch.
    /// The caller has to keep the results small.
    pub async fn apply_together(
        &self,
        request: Authorized<Transact>,
    ) -> Result<TransactOutcome, GatewayError> {
        self.pacer.note_foreground();
        Ok(self.client.apply_together(request.into_inner().actions).await?)
    }

    /// Returns when the writes of the key that came earlier are applied.
    pub async fn reserve_key(&self, request: Authorized<Reserve>) -> Result<(), GatewayError> {
        let Reserve { key, hold } = request.into_inner();
        Ok(self.client.reserve(key, hold).await?)
    }

    /// When a key expires.
    pub async fn ttl(&self, request: Authorized<GetTtl>) -> Result<Ttl, GatewayError> {
        Ok(self.client.ttl(request.into_inner().0).await?)
    }

    /// An absent key is no error.
    pub async fn set_ttl(&self, request: Authorized<SetTtl>) -> Result<TtlSet, GatewayError> {
        let SetTtl { key, ttl, id } = request.into_inner();
        let action = match ttl {
            Some(ttl) => Action::expire(key, ttl),
            None => Action::persist(key),
        };
        match self.client.execute(action, id).await? {
            ActionResult::ExpirySet { ts, existed, had_expiry, .. } => {
                Ok(TtlSet { ts, existed, had_deadline: had_expiry })
            }
            other => Err(other_result(&other).into()),
        }
    }

    /// Starts a scan, which ends when the stream is dropped.
    pub fn scan<M: ScanMessage>(
        &self,
        request: Authorized<ScanOptions>,
    ) -> Result<ResponseStream<M, M::Error>, GatewayError> {
        let mut options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        let page_bytes = self.pools.message_bytes(SCANS).min(limits::SCAN_PAGE_BYTES_MAX) as u32;
        if !(1..page_bytes).contains(&options.page_bytes_max) {
            options.page_bytes_max = page_bytes;
        }
        let reverse = options.reverse;
        let scan = self.client.scan(options);
        let (pages, stream) = response_channel(self.stream_limits());
        // The task owns the scan, and with it the protected timestamp.
        isotherm_task::spawn(async move { send_pages(scan, reverse, &pages).await });
        Ok(stream)
    }

    /// Starts an aggregate, which ends when the stream is dropped.
    pub fn aggregate<M: AggregateMessage>(
        &self,
        request: Authorized<AggregateOptions>,
    ) -> Result<ResponseStream<M, M::Error>, GatewayError> {
        let options = request.into_inner();
        check_bounds(options.span.start(), options.span.end())?;
        // Validated here, so that the call itself fails instead of its response stream.
        check_query(&options)?;
        let (client, memory) = (self.client.clone(), self.pools.queries.clone());
        let (messages, stream) = response_channel(self.stream_limits());
        isotherm_task::spawn(
            self.pacer
                .account(Class::Queries)
                .scope(async move { send_aggregate(client, options, &memory, &messages).await }),
        );
        Ok(stream)
    }

    /// A timestamp above that of every acknowledged write.
    pub async fn timestamp(&self, _: Authorized<Now>) -> Result<Timestamp, GatewayError> {
        Ok(self.client.timestamp().await?)
    }

    /// The protected timestamp, and how long it stays so.
    pub async fn hold(
        &self,
        request: Authorized<Hold>,
    ) -> Result<(Timestamp, Holding), GatewayError> {
        let Hold { id, at } = request.into_inner();
        let at = match (id, at) {
            (_, Some(at)) => at,
            (None, None) => self.client.timestamp().await?,
            (Some(_), None) => {
                return Err(GatewayError::invalid("renewing a hold needs its timestamp: set `at`"));
            }
        };
        Ok((at, self.client.hold_once(id, at).await?))
    }

    /// Cannot fail: a hold also ends by itself.
    pub async fn release(&self, request: Authorized<Release>) {
        self.client.release_hold(request.into_inner().0).await;
    }

    /// Returns before the index is built.
    pub async fn create_index(&self, request: Authorized<CreateIndex>) -> Result<(), GatewayError> {
        self.client.admin().create_index(&request.into_inner().0).await?;
        Ok(())
    }

    /// Every index, with its state in each range.
    pub async fn list_indexes(
        &self,
        _: Authorized<ListIndexes>,
    ) -> Result<Vec<(Index, Vec<RangeIndex>)>, GatewayError> {
        let admin = self.client.admin();
        let indexes = admin.indexes().await?;
        let ranges = admin.index_ranges(&indexes).await?;
        Ok(indexes.into_iter().zip(ranges).collect())
    }

    /// Drops an index; the rows stay.
    pub async fn drop_index(&self, request: Authorized<DropIndex>) -> Result<(), GatewayError> {
        self.client.admin().drop_index(&request.into_inner().0).await?;
        Ok(())
    }
}

/// Validates the number of keys of a `GetMany`.
pub(crate) fn check_many(keys: usize) -> Result<(), GatewayError> {
    let max = limits::GET_MANY_KEYS_MAX;
    if (1..=max).contains(&keys) {
        return Ok(());
    }
    Err(GatewayError::invalid(format!("{keys} keys: 1 to {max} are allowed")))
}

pub(crate) fn check_bounds(start: &[u8], end: &[u8]) -> Result<(), GatewayError> {
    let max = limits::BOUND_BYTES_MAX;
    if start.len().max(end.len()) > max {
        return Err(GatewayError::invalid(format!(
            "a bound of the span has more than {max} bytes"
        )));
    }
    Ok(())
}

pub(crate) fn check_query(options: &AggregateOptions) -> Result<(), GatewayError> {
    Query::parse(&options.query).map(drop).map_err(|e| GatewayError::invalid(e.to_string()))
}
