//! Optimistic transactions, for commands in which one row decides about another.
//!
//! A draft reads rows at one timestamp and changes copies. It commits their final states, with a guard for every row that it
//! has used. A row that it only overwrites is not read, and cannot conflict.

use super::database::{Database, Permit, peek};
use super::error::error_reply;
use super::limits::{KEYS_MAX, check_read_bytes, check_size, check_time};
use super::plan::Plan;
use super::read::{Fetched, Rows, value_bytes};
use super::watch::{Watched, unchanged};
use super::write::unexpected_outcome;
use crate::resp::Reply;
use bytes::Bytes;
use isotherm_client::{Action, TransactOutcome};
use isotherm_gateway::{Authorized, Conflict, Gateway, GatewayError};
use isotherm_types::limits::{TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX};
use isotherm_types::{Key, Timestamp, ValueKind};
use isotherm_values::{Change, Stored, ValueOp};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::Instant;

/// Bytes of prefetched rows at which no further row is read ahead.
const PREFETCHED_BYTES: usize = 2 << 20;
/// With fewer bytes in its rows, a hundred commands take little time.
const LARGE_BYTES: usize = 64 << 10;

/// New states of rows; `None`: deleted.
type Writes = BTreeMap<Key, (Permit, Option<Stored>)>;

/// One attempt of an optimistic transaction. Dropping it writes nothing.
pub struct Draft {
    gateway: Gateway,
    at: Timestamp,
    started: Instant,
    /// In the order of their first use, so that the range of the first key coordinates.
    reads: Vec<(Permit, Fetched)>,
    positions: BTreeMap<Key, usize>,
    /// Rows that were read ahead, and that no command has used yet.
    prefetched: BTreeMap<Key, Fetched>,
    writes: Writes,
    size: Size,
}

#[derive(Clone, Copy, Default)]
struct Size {
    reads: usize,
    /// Those that were read, and those that were only written.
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
        Ok(Self::new(database, database.now().await.map_err(write_error)?))
    }

    /// The same, and it may have read `rows` ahead, together with the drafts of other connections.
    pub async fn begin_with(database: &Database, rows: &[Key]) -> Result<Self, Reply> {
        let started = Instant::now();
        let Some((at, entries)) = database.snapshots.read(&database.gateway, rows.to_vec()).await
        else {
            return Self::begin(database).await;
        };
        let mut draft = Self { started, ..Self::new(database, at) };
        for (row, entry) in rows.iter().zip(entries) {
            let Ok(fetched) = Fetched::new(&draft.gateway, row, entry, 0) else { break };
            draft.prefetched.insert(row.clone(), fetched);
        }
        Ok(draft)
    }

    fn new(database: &Database, at: Timestamp) -> Self {
        Self {
            gateway: database.gateway.clone(),
            at,
            started: Instant::now(),
            reads: Vec::new(),
            positions: BTreeMap::new(),
            prefetched: BTreeMap::new(),
            writes: Writes::new(),
            size: Size::default(),
        }
    }

    /// The timestamp of its reads, from which times to live count, too.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// `Err`: a row is unavailable or a limit is reached, and the draft is unchanged. Redis has no such errors, so
    /// programs do not expect the rest of their transaction to be committed after one.
    pub async fn run_plan(&mut self, plan: &Plan) -> Result<Reply, Reply> {
        let before = self.size;
        let loaded = self.load(plan.reads()).await;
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
        Ok(self.reads.iter().all(|(permit, fetched)| watched.agrees_with(permit, fetched)))
    }

    /// Whether commands can use `row` without waiting for its range.
    pub fn has_row(&self, row: &Key) -> bool {
        self.positions.contains_key(row)
            || self.writes.contains_key(row)
            || self.prefetched.contains_key(row)
    }

    /// Reads the first of `rows` together, before commands ask for them one by one. If it fails or is dropped, the draft keeps
    /// those that have arrived.
    pub async fn prefetch(
        &mut self,
        rows: impl IntoIterator<Item = Key>,
    ) -> Result<(), GatewayError> {
        let mut new = BTreeSet::new();
        let rows = rows.into_iter().filter(|row| !self.has_row(row) && new.insert(row.clone()));
        let rows: Vec<Key> = rows.take(TRANSACTION_KEYS_MAX / 2).collect();
        if rows.is_empty() {
            return Ok(());
        }
        let (mut reader, mut bytes) = (peek(&self.gateway, rows.clone(), Some(self.at))?, 0);
        for row in rows {
            let fetched = Fetched::new(&self.gateway, &row, reader.next().await?.flatten(), bytes)?;
            bytes += value_bytes(fetched.row.as_ref());
            self.prefetched.insert(row, fetched);
            if bytes >= PREFETCHED_BYTES {
                break;
            }
        }
        Ok(())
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

    /// Whether a command on its rows can take long.
    pub fn is_large(&self) -> bool {
        self.size.read_bytes + self.size.commit_bytes > LARGE_BYTES
    }

    /// The size of the values that were read ahead, and are not used yet.
    pub fn prefetched_bytes(&self) -> usize {
        self.prefetched.values().map(|fetched| value_bytes(fetched.row.as_ref())).sum()
    }

    /// Frees them. Commands that need them read them again.
    pub fn forget_prefetched(&mut self) {
        self.prefetched.clear();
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

    /// Returns the conflict, if a row has changed since it was read. Then nothing was written.
    pub async fn commit(self) -> Result<Option<Conflict>, Reply> {
        self.try_commit().await.map_err(write_error)
    }

    /// As [`Self::commit`], for a caller that tells errors apart.
    pub async fn try_commit(mut self) -> Result<Option<Conflict>, GatewayError> {
        if self.writes.is_empty() {
            return Ok(None);
        }
        self.forget_prefetched();
        let actions = self.actions()?;
        match self.gateway.transact(Authorized::join(actions, true)).await? {
            TransactOutcome::Committed { .. } => Ok(None),
            TransactOutcome::GuardFailed(failed) => {
                let (is_written, took) =
                    (self.writes.contains_key(&failed.key), self.started.elapsed());
                Ok(Some(Conflict { row: failed.key, is_written, took }))
            }
            _ => Err(unexpected_outcome()),
        }
    }

    fn actions(&self) -> Result<Vec<Authorized<Action>>, GatewayError> {
        let guards = self.reads.iter().map(|(permit, read)| unchanged(permit, read.written_at));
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
            let key = permit.key();
            !self.positions.contains_key(key)
                && !self.writes.contains_key(key)
                && new.insert(key.clone())
        });
        check_size(self.size.rows + permits.len(), KEYS_MAX, "keys read at once")?;
        let mut missing = Vec::new();
        for permit in permits {
            match self.prefetched.remove(permit.key()) {
                Some(fetched) => self.add_read(permit, fetched)?,
                None => missing.push(permit),
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let gateway = self.gateway.clone();
        let mut rows = Rows::new(&gateway, missing, Some(self.at));
        while let Some((permit, fetched)) = rows.next().await? {
            self.add_read(permit, fetched)?;
        }
        Ok(())
    }

    fn add_read(&mut self, permit: &Permit, fetched: Fetched) -> Result<(), GatewayError> {
        let key = permit.key();
        self.size.reads += 1;
        self.size.rows += 1;
        self.size.read_bytes += key.len() + value_bytes(fetched.row.as_ref());
        self.size.commit_bytes += key.len() + size_of::<Timestamp>();
        self.positions.insert(key.clone(), self.reads.len());
        self.reads.push((permit.clone(), fetched));
        check_read_bytes(self.size.read_bytes)
    }

    fn truncate(&mut self, size: Size) {
        for (permit, _) in self.reads.drain(size.reads..) {
            self.positions.remove(permit.key());
        }
        self.size = size;
    }

    /// The state of a row after `changes`. One that was not loaded is about to be overwritten, and counts as absent.
    fn row<'a>(&'a self, permit: &Permit, changes: &'a Writes) -> Option<&'a Stored> {
        let key = permit.key();
        match changes.get(key).or_else(|| self.writes.get(key)) {
            Some((_, row)) => row.as_ref(),
            None => self.reads[*self.positions.get(key)?].1.row.as_ref(),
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
        let Size { mut rows, commit_bytes: mut bytes, .. } = self.size;
        for (key, (_, row)) in &changes {
            rows +=
                usize::from(!self.positions.contains_key(key) && !self.writes.contains_key(key));
            bytes += key.len() + value_bytes(row.as_ref());
            bytes -=
                self.writes.get(key).map_or(0, |(_, old)| key.len() + value_bytes(old.as_ref()));
        }
        check_size(rows, TRANSACTION_KEYS_MAX, "keys in a transaction")?;
        check_size(bytes, TRANSACTION_BYTES_MAX, "bytes in a transaction")?;
        (self.size.rows, self.size.commit_bytes) = (rows, bytes);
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
