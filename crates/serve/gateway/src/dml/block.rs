//! The statements between `BEGIN` and `COMMIT`. A block holds nothing in the cluster: it reads a snapshot, and keeps its writes.

use super::call::fail;
use super::draft::{DRAFT_BYTES_MAX, Draft};
use super::options::Written;
use crate::error::GatewayError;
use crate::execute::{Gateway, ReadMemory};
use crate::own_rows::{OwnRow, OwnRows};
use crate::sql::{SqlRequest, SqlRun};
use crate::typed::TypedResult;
use futures::future::BoxFuture;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::Tables;
use isotherm_table_writer::{Commit, RowChange};
use isotherm_transport::Principal;
use isotherm_types::limits::TABLE_WRITE_ROWS_MAX;
use isotherm_types::{Key, KeyRange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::fmt;
use std::mem::take;
use std::sync::Arc;

/// Most rows that are guarded because they were read. Further reads count as a scan.
const READS_MAX: usize = 1000;
/// The memory of one, beside its key.
const READ_BYTES: usize = 96;

/// The level of isolation that a client has asked for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Isolation {
    /// Each query has its own snapshot, until the first write.
    #[default]
    ReadCommitted,
    /// All statements have one snapshot.
    RepeatableRead,
    /// The same, and a block cannot both scan and write, because no guard covers a scan.
    Serializable,
}

/// An open transaction. Dropping it rolls it back.
#[derive(Default)]
pub struct Block {
    isolation: Isolation,
    snapshot: Option<Timestamp>,
    /// Its first snapshot.
    began: Option<Timestamp>,
    /// A running query keeps the rows that it began with.
    pub(super) rows: Arc<OwnRows>,
    /// Since the first savepoint, each changed key with what it had before.
    undo: Option<Vec<(Key, Option<OwnRow>)>>,
    /// The keys that it has read, each with the timestamp of its last read.
    pub(super) reads: BTreeMap<Key, Timestamp>,
    has_scanned: bool,
    /// The number of declarations that it has changed, and the tag of the last such statement.
    defined: (usize, &'static str),
    bytes: usize,
    memory: Option<ReadMemory>,
}

/// A state of a block. The default is its beginning.
#[derive(Debug, Clone, Copy, Default)]
pub struct Savepoint {
    undo: Option<usize>,
    defined: usize,
}

impl fmt::Debug for Block {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { isolation, snapshot, bytes, .. } = self;
        f.debug_tuple("Block").field(isolation).field(snapshot).field(bytes).finish()
    }
}

fn not_serializable<T>() -> Result<T, GatewayError> {
    fail(
        SqlState::FEATURE_NOT_SUPPORTED,
        "a SERIALIZABLE transaction that writes can read rows only by their whole keys: use REPEATABLE READ for a scan",
    )
}

impl Block {
    /// A block without a statement.
    pub fn new(isolation: Isolation) -> Self {
        Self { isolation, ..Self::default() }
    }

    /// Whether its commit has anything to do.
    pub fn has_writes(&self) -> bool {
        !self.rows.is_empty()
    }

    /// The timestamp at which its statements read, once that is fixed.
    pub fn snapshot(&self) -> Option<Timestamp> {
        self.snapshot
    }

    /// Its present state.
    pub fn savepoint(&mut self) -> Savepoint {
        Savepoint { undo: Some(self.undo.get_or_insert_default().len()), defined: self.defined.0 }
    }

    /// Drops the writes since a savepoint. The error names what cannot be undone.
    pub fn roll_back_to(&mut self, savepoint: Savepoint) -> Option<PgError> {
        let (rows, undo) = (Arc::make_mut(&mut self.rows), self.undo.get_or_insert_default());
        let undone = undo.split_off(savepoint.undo.unwrap_or(0).min(undo.len()));
        for (key, before) in undone.into_iter().rev() {
            let row = match before {
                Some(row) => rows.insert(key, row),
                None => rows.remove(&key),
            };
            self.bytes -= row.map_or(0, |own| own.size_bytes());
        }
        if savepoint.undo.is_none() {
            self.bytes -= take(rows).values().map(OwnRow::size_bytes).sum::<usize>();
        }
        self.memory.iter_mut().for_each(|own| own.shrink_to(self.bytes));
        self.what_stays(savepoint.defined)
    }

    /// Drops all writes. The error names what cannot be undone.
    pub fn roll_back(self) -> Option<PgError> {
        self.what_stays(0)
    }

    pub(super) fn what_stays(&self, before: usize) -> Option<PgError> {
        let what = match (self.defined.0.saturating_sub(before), self.defined.1) {
            (0, _) => return None,
            (1, tag) => tag.to_owned(),
            (count, tag) => format!("{count} statements such as {tag}"),
        };
        Some(SqlState::FEATURE_NOT_SUPPORTED.error(format!(
            "the writes of the transaction are rolled back, but {what} cannot be: change the tables back yourself"
        )))
    }

    pub(super) fn keeps_snapshot(&self) -> bool {
        self.isolation != Isolation::ReadCommitted
    }

    pub(super) fn rows(&self) -> Arc<OwnRows> {
        self.rows.clone()
    }

    /// Fixes its snapshot, which the front end may have `given`. Also returns its first one.
    pub(super) async fn take_snapshot(
        &mut self,
        gateway: &Gateway,
        given: Option<Timestamp>,
    ) -> Result<(Timestamp, Timestamp), GatewayError> {
        let at = match self.known_snapshot(given) {
            Some(at) => at,
            None => gateway.client.timestamp().await?,
        };
        Ok((*self.snapshot.insert(at), *self.began.get_or_insert(at)))
    }

    /// A change of a declaration can change rows too, so the block needs a later snapshot.
    fn known_snapshot(&self, given: Option<Timestamp>) -> Option<Timestamp> {
        self.snapshot.or(given.filter(|_| self.defined.0 == 0))
    }

    fn charge(&mut self, gateway: &Gateway, more: usize) -> Result<(), GatewayError> {
        self.memory.get_or_insert_with(|| gateway.read_memory()).grow_to(self.bytes + more)?;
        self.bytes += more;
        Ok(())
    }

    /// Remembers that it has read a key `at` a timestamp.
    pub(super) fn note_read(&mut self, gateway: &Gateway, key: &Key, at: Timestamp) {
        if self.reads.contains_key(key)
            || self.reads.len() < READS_MAX && self.charge(gateway, READ_BYTES + key.len()).is_ok()
        {
            self.reads.insert(key.clone(), at);
        } else {
            self.has_scanned = true;
        }
    }

    /// Takes all changes of a statement, or none.
    pub(super) fn add(
        &mut self,
        gateway: &Gateway,
        mut draft: Draft,
    ) -> Result<Written, GatewayError> {
        draft.own = None;
        if draft.rows.is_empty() {
            self.check_scans(self.has_writes())?;
            return Ok(draft.written(None));
        }
        self.check_scans(true)?;
        let merged =
            take(&mut draft.rows).into_iter().map(|(key, row)| row.after(self.rows.get(&key)));
        let merged = Vec::from_iter(merged);
        let new = merged.iter().filter(|own| !self.rows.contains_key(&own.change.key)).count();
        let bytes: usize = merged.iter().map(OwnRow::size_bytes).sum();
        if self.rows.len() + new > TABLE_WRITE_ROWS_MAX || self.bytes + bytes > DRAFT_BYTES_MAX {
            return fail(
                SqlState::PROGRAM_LIMIT_EXCEEDED,
                format!(
                    "a transaction changes at most {TABLE_WRITE_ROWS_MAX} rows and keeps at most {} MiB: commit earlier",
                    DRAFT_BYTES_MAX >> 20
                ),
            );
        }
        self.charge(gateway, bytes)?;
        let rows = Arc::make_mut(&mut self.rows);
        for row in merged {
            let key = row.change.key.clone();
            let before = rows.insert(key.clone(), row);
            match &mut self.undo {
                Some(undo) => undo.push((key, before)),
                None => self.bytes -= before.map_or(0, |own| own.size_bytes()),
            }
        }
        Ok(draft.written(None))
    }

    pub(super) fn check_scans(&self, has_writes: bool) -> Result<(), GatewayError> {
        let is_refused =
            self.isolation == Isolation::Serializable && self.has_scanned && has_writes;
        if is_refused { not_serializable() } else { Ok(()) }
    }

    fn has_written(&self, table: &str) -> bool {
        self.rows.values().any(|own| *own.change.table == *table)
    }

    /// Refuses a statement with this `tag` that would change a table before the rows that the block has written to it.
    pub(super) fn admit_definition(&self, sql: &str, tag: &str) -> Result<(), GatewayError> {
        if tag.starts_with("CREATE") || tag.ends_with("COUNTER") || !self.has_writes() {
            return Ok(());
        }
        let sql = sql.to_ascii_lowercase();
        let words = sql.split(|c: char| !c.is_alphanumeric() && c != '_');
        let words = std::collections::BTreeSet::from_iter(words);
        match self.rows.values().find(|own| words.contains(&*own.change.table)) {
            Some(OwnRow { change, .. }) => fail(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!(
                    "{tag} cannot follow a write to {} in a transaction: commit first",
                    change.table
                ),
            ),
            None => Ok(()),
        }
    }

    /// Notes that a statement has changed a declaration. Returns the notice for its sender.
    pub(super) fn note_definition(&mut self, tag: &'static str) -> String {
        (self.defined, self.snapshot) = ((self.defined.0 + 1, tag), None);
        format!("{tag} has taken effect at once, and ROLLBACK will not undo it")
    }
}

fn point_of(span: &KeyRange) -> Option<&Key> {
    (*span == KeyRange::point(span.start())).then(|| span.start())
}

impl Gateway {
    /// Starts a query of a block. It sees the writes of that block.
    pub fn query_in_block<'a>(
        &'a self,
        request: SqlRequest,
        block: &'a mut Block,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<TypedResult, GatewayError>> {
        Box::pin(
            async move { self.typed_result(self.begin_in_block(request, block, sender).await?) },
        )
    }

    pub(super) async fn begin_in_block(
        &self,
        mut request: SqlRequest,
        block: &mut Block,
        sender: &Principal,
    ) -> Result<SqlRun, GatewayError> {
        request.at = block.known_snapshot(request.at);
        if let Some(postgres) = &mut request.postgres {
            postgres.began = postgres.began.or(block.began);
        }
        let mut run = match block.has_writes() {
            true => self.idle_query(request, sender).await?,
            false => self.query(request, sender).await?,
        };
        let tables = run.tables().clone();
        let spans = run.spans();
        if spans.iter().any(|span| point_of(span).is_none()) {
            if block.isolation == Isolation::Serializable && block.has_writes() {
                return not_serializable();
            }
            block.has_scanned = true;
        }
        for key in spans.iter().filter_map(point_of) {
            // All writers of a group change its row, so nearly every block that looks at it would fail.
            if block.keeps_snapshot() || !tables.is_counter_key(key) {
                block.note_read(self, key, run.at());
            }
        }
        block.began.get_or_insert(run.at());
        if block.keeps_snapshot() || block.has_writes() {
            block.snapshot = Some(run.at());
        }
        let is_counted = |name: &String| {
            tables.counter(name).is_some_and(|(table, _)| block.has_written(table.name()))
        };
        let reads_own_counter = run.declared_names().iter().any(is_counted);
        run.own_rows = match reads_own_counter {
            true => Some(self.with_groups(block, &tables, run.at()).await?),
            false => block.has_writes().then(|| block.rows()),
        };
        Ok(run)
    }

    /// The rows of a block, and those of the counters that they will change. Bounds are tested only at its commit.
    async fn with_groups(
        &self,
        block: &Block,
        tables: &Arc<Tables>,
        at: Timestamp,
    ) -> Result<Arc<OwnRows>, GatewayError> {
        let _memory = self.try_reserve(block.bytes, 0)?;
        let changes = block.rows.values().map(|own| own.change.clone()).collect();
        let commit = Commit { changes, ignores_bounds: true, ..Commit::default() };
        let groups = self.writer.groups_after(tables, &commit, at).await?;
        let groups = groups.map_err(|own| GatewayError::Statement(own.error(tables, &commit)))?;
        let (mut rows, table) = (OwnRows::clone(&block.rows), Arc::<str>::from(""));
        for (key, value) in groups {
            let new = value.map(|value| (value, ValueKind::String));
            let change = RowChange { table: table.clone(), key: key.clone(), old: None, new };
            rows.insert(
                key,
                OwnRow { change, tables: tables.clone(), must_be_new: false, line: 0 },
            );
        }
        Ok(rows.into())
    }
}
