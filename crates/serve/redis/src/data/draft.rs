//! Optimistic transactions, for commands in which one row decides about another.
//!
//! A draft reads each of its rows at one timestamp and changes copies. It commits their final states, with a guard for
//! every row that it read.

use super::database::{Database, Permit};
use super::error::{error_reply, failure};
use super::limits::{KEYS_MAX, TIMEOUT, check_read_bytes, check_size, check_time};
use super::plan::Plan;
use super::read::{Fetched, fetch_all, value_bytes};
use super::watch::{Watched, unchanged};
use super::write::transact;
use crate::resp::Reply;
use bytes::Bytes;
use futures::StreamExt;
use isotherm_client::{Action, ErrorKind};
use isotherm_gateway::{Authorized, Gateway, GatewayError};
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use isotherm_types::{Key, Timestamp, ValueKind};
use isotherm_values::{Change, Stored, ValueOp};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Longest pause after a conflict, in milliseconds.
const PAUSE_MS_MAX: u64 = 64;

/// New states of rows; `None`: deleted.
type Writes = BTreeMap<Key, (Permit, Option<Stored>)>;

/// One attempt of an optimistic transaction. Dropping it writes nothing.
pub struct Draft {
    gateway: Gateway,
    at: Timestamp,
    started: Instant,
    /// In the order of their first use, so that the range of the first key coordinates.
    reads: Vec<Fetched>,
    positions: BTreeMap<Key, usize>,
    writes: Writes,
    size: Size,
}

#[derive(Clone, Copy, Default)]
struct Size {
    rows: usize,
    read_bytes: usize,
    /// Of the guards and the writes.
    commit_bytes: usize,
}

/// An earlier state of a draft.
pub struct Savepoint {
    writes: Writes,
    size: Size,
}

impl Draft {
    /// An empty draft that sees every acknowledged write.
    pub async fn begin(database: &Database) -> Result<Self, Reply> {
        let at = database.now().await.map_err(write_error)?;
        Ok(Self {
            gateway: database.gateway.clone(),
            at,
            started: Instant::now(),
            reads: Vec::new(),
            positions: BTreeMap::new(),
            writes: Writes::new(),
            size: Size::default(),
        })
    }

    /// The timestamp of its reads, from which times to live count, too.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// `Err`: a row is unavailable or a limit is reached, and the draft is unchanged. Redis has no such errors, so
    /// programs do not expect the rest of their transaction to be committed after one.
    pub async fn run_plan(&mut self, plan: &Plan) -> Result<Reply, Reply> {
        let before = self.size;
        let loaded = self.load(plan.permits()).await;
        let reply = loaded.and_then(|()| {
            let mut changes = Writes::new();
            let reply = self.evaluate(plan, &mut changes)?;
            self.buffer(changes).map(|()| reply)
        });
        if reply.is_err() {
            self.truncate(before);
        }
        reply.map_err(write_error)
    }

    /// Whether the watched rows are unchanged. The commit then depends on that.
    pub async fn watch(&mut self, watched: &Watched) -> Result<bool, Reply> {
        self.load(watched.permits()).await.map_err(write_error)?;
        Ok(self.reads.iter().all(|fetched| watched.agrees_with(fetched)))
    }

    /// Whether commands can use `row` without waiting for its range.
    pub fn has_read(&self, row: &Key) -> bool {
        self.positions.contains_key(row)
    }

    pub fn savepoint(&self) -> Savepoint {
        Savepoint { writes: self.writes.clone(), size: self.size }
    }

    /// Forgets what was read and written since `savepoint`.
    pub fn rollback(&mut self, savepoint: Savepoint) {
        self.writes = savepoint.writes;
        self.truncate(savepoint.size);
    }

    /// The size of its guards and writes.
    pub fn commit_bytes(&self) -> usize {
        self.size.commit_bytes
    }

    /// Whether it has reached half of one of its limits.
    pub fn is_half_full(&self) -> bool {
        2 * self.size.rows >= TRANSACTION_KEYS_MAX
            || 2 * self.size.commit_bytes >= TRANSACTION_BYTES_MAX
            || check_read_bytes(2 * self.size.read_bytes).is_err()
    }

    /// The written keys under `prefix`, without it, and whether each exists now.
    pub fn buffered(&self, prefix: &[u8]) -> Vec<(Bytes, bool)> {
        let written = self.writes.iter().filter(|(key, _)| key.starts_with(prefix));
        written.map(|(key, (_, row))| (key.slice(prefix.len()..), row.is_some())).collect()
    }

    /// `false`: a row has changed since it was read, and nothing was written.
    pub async fn commit(self) -> Result<bool, Reply> {
        if self.writes.is_empty() {
            return Ok(true);
        }
        let actions = self.actions().map_err(write_error)?;
        Ok(transact(&self.gateway, actions, true).await.map_err(write_error)?.is_some())
    }

    fn actions(&self) -> Result<Vec<Authorized<Action>>, GatewayError> {
        let guards = self.reads.iter().map(|read| unchanged(&read.permit, read.written_at));
        let writes = self.writes.iter().map(|(key, (permit, row))| {
            let op = row.clone().map_or(ValueOp::Delete, ValueOp::Replace);
            permit.allow(Action::value_op(key.clone(), op))
        });
        guards.chain(writes).collect()
    }

    async fn load(&mut self, mut permits: Vec<&Permit>) -> Result<(), GatewayError> {
        check_time(self.started)?;
        let mut new = BTreeSet::new();
        permits.retain(|permit| {
            !self.positions.contains_key(permit.key()) && new.insert(permit.key().clone())
        });
        if permits.is_empty() {
            return Ok(());
        }
        check_size(self.size.rows + permits.len(), KEYS_MAX, "keys read at once")?;
        let mut rows = fetch_all(&self.gateway, permits, Some(self.at));
        while let Some(fetched) = rows.next().await {
            let fetched = fetched?;
            let key = fetched.permit.key().clone();
            self.size.rows += 1;
            self.size.read_bytes += key.len() + value_bytes(fetched.row.as_ref());
            self.size.commit_bytes += key.len() + size_of::<Timestamp>();
            self.positions.insert(key, self.reads.len());
            self.reads.push(fetched);
            check_read_bytes(self.size.read_bytes)?;
        }
        Ok(())
    }

    fn truncate(&mut self, size: Size) {
        for read in self.reads.drain(size.rows..) {
            self.positions.remove(read.permit.key());
        }
        self.size = size;
    }

    /// The state of a loaded row after `changes`.
    fn row<'a>(&'a self, permit: &Permit, changes: &'a Writes) -> Option<&'a Stored> {
        let key = permit.key();
        match changes.get(key).or_else(|| self.writes.get(key)) {
            Some((_, row)) => row.as_ref(),
            None => self.reads[self.positions[key]].row.as_ref(),
        }
    }

    fn evaluate(&self, plan: &Plan, changes: &mut Writes) -> Result<Reply, GatewayError> {
        match plan {
            Plan::Ops(command) => {
                let (mut results, mut bytes) = (Vec::with_capacity(command.count()), 0);
                for (permit, op) in &command.rows {
                    let (change, result) = op.clone().evaluate(self.row(permit, changes), self.at);
                    match change {
                        Change::None => {}
                        Change::Set(row) => set(changes, permit, Some(row)),
                        Change::Delete => set(changes, permit, None),
                    }
                    bytes += result.value_bytes();
                    check_read_bytes(bytes)?;
                    results.push(result);
                }
                Ok(command.shape.reply(results))
            }
            Plan::Rename { from, to, only_new } => {
                let Some(row) = self.row(from, changes).cloned() else {
                    return Ok(Reply::error("ERR no such key"));
                };
                if *only_new && self.row(to, changes).is_some() {
                    return Ok(Reply::Integer(0));
                }
                if from.key() != to.key() {
                    set(changes, from, None);
                    set(changes, to, Some(row));
                }
                Ok(if *only_new { Reply::Integer(1) } else { Reply::ok() })
            }
            Plan::SetAllIfAbsent(pairs) => {
                if pairs.iter().any(|(permit, _)| self.row(permit, changes).is_some()) {
                    return Ok(Reply::Integer(0));
                }
                for (permit, value) in pairs {
                    let row =
                        Stored { value: value.clone(), kind: ValueKind::String, expires_at: None };
                    set(changes, permit, Some(row));
                }
                Ok(Reply::Integer(1))
            }
        }
    }

    /// Adds all `changes`, if the draft still fits into a transaction then.
    fn buffer(&mut self, changes: Writes) -> Result<(), GatewayError> {
        if changes.is_empty() && self.writes.is_empty() {
            return Ok(());
        }
        let mut bytes = self.size.commit_bytes;
        for (key, (_, row)) in &changes {
            bytes += key.len() + value_bytes(row.as_ref());
            bytes -=
                self.writes.get(key).map_or(0, |(_, old)| key.len() + value_bytes(old.as_ref()));
        }
        check_size(self.size.rows, TRANSACTION_KEYS_MAX, "keys in a transaction")?;
        check_size(bytes, TRANSACTION_BYTES_MAX, "bytes in a transaction")?;
        self.size.commit_bytes = bytes;
        self.writes.extend(changes);
        Ok(())
    }
}

fn set(changes: &mut Writes, permit: &Permit, row: Option<Stored>) {
    changes.insert(permit.key().clone(), (permit.clone(), row));
}

fn write_error(error: GatewayError) -> Reply {
    error_reply(error, true)
}

/// Paces the drafts of one transaction.
pub struct Retries {
    started: Instant,
    pause_ms: u64,
}

impl Retries {
    pub fn start() -> Self {
        Self { started: Instant::now(), pause_ms: 1 }
    }

    /// Waits after a conflict; fails if the time is up.
    pub async fn pause(&mut self) -> Result<(), Reply> {
        if self.started.elapsed() >= TIMEOUT {
            let why = "other clients kept changing its keys; send it again";
            return Err(write_error(failure(ErrorKind::Busy, why)));
        }
        sleep(Duration::from_millis(fastrand::u64(..=self.pause_ms))).await;
        self.pause_ms = PAUSE_MS_MAX.min(2 * self.pause_ms);
        Ok(())
    }
}
