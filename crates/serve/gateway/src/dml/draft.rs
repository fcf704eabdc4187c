//! The changes of a statement, or of one of its parts, before they are committed.

use super::call::{Call, Setback, fail};
use super::options::{IN_PARTS_SETTING, Written};
use super::prepared::Planned;
use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::{Gateway, ReadMemory};
use crate::own_rows::{OwnRow, OwnRows};
use crate::request::{Access, GetMany, KeyUse};
use crate::statement_text::off_thread;
use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use isotherm_plan::value::{Time, Value};
use isotherm_schema::{Encoded, Tables};
use isotherm_sql::dml::{Arguments, Candidate, Effect, Found, Verb};
use isotherm_table_writer::{Commit, OldRow, Refusal, RowChange};
use isotherm_types::limits::TABLE_WRITE_ROWS_MAX;
use isotherm_types::{Key, Timestamp};
use std::ops::Range;
use std::sync::Arc;

/// Most memory of a draft or a block: their old and new rows, and what they return.
pub(super) const DRAFT_BYTES_MAX: usize = 24 << 20;
/// Rows are read and changed in steps of at most this number, …
const STEP_ROWS: usize = 256;
/// … and about these bytes.
const STEP_BYTES: usize = 512 << 10;
/// A step with no more rows is too short to change threads for it.
pub(super) const INLINE_ROWS: usize = 8;

/// Candidates, each with its line if it comes from `COPY`, and else with 0.
pub(super) type Candidates = Arc<Vec<(u64, Candidate)>>;

/// Which stored rows a draft sees.
#[derive(Clone, Copy)]
pub(super) enum Reading {
    /// None. A guard finds a row that exists.
    Nothing,
    Newest,
    At(Timestamp),
}

/// One run of a plan.
pub(super) struct Run {
    pub planned: Arc<Planned>,
    pub arguments: Arguments,
}

impl Run {
    pub fn new(
        planned: Arc<Planned>,
        values: Vec<isotherm_pgtypes::Datum>,
        now: Time,
    ) -> Arc<Self> {
        let arguments = Arguments { values, now, zone: planned.zone.clone(), random: rand::random };
        Self { planned, arguments }.into()
    }

    /// Names the `line` of `COPY` that an error is about.
    pub fn at_line(&self, error: PgError, line: u64) -> PgError {
        match line {
            0 => error,
            _ => {
                error.with(ErrorField::Context, format!("COPY {}, line {line}", self.planned.table))
            }
        }
    }

    /// The error for a statement that one transaction cannot take, because it `does` something.
    pub fn too_large<T>(&self, does: &str) -> Result<T, GatewayError> {
        let advice = match self.planned.plan.obstacle_to_parts() {
            Some(clause) => format!("divide it, because {clause} keeps it from running in parts"),
            None => format!(
                "divide it, or let it commit in parts, outside of a transaction: SET {IN_PARTS_SETTING} = on, or isotherm sql --in-parts"
            ),
        };
        fail(
            SqlState::PROGRAM_LIMIT_EXCEEDED,
            format!("the statement {does}, and nothing was written: {advice}"),
        )
    }

    /// Fails if one transaction cannot take this number of rows, or this memory.
    pub fn check_size(&self, rows: usize, bytes: usize) -> Result<(), GatewayError> {
        if rows > TABLE_WRITE_ROWS_MAX {
            return self.too_large(&format!("changes more than {TABLE_WRITE_ROWS_MAX} rows"));
        }
        if bytes > DRAFT_BYTES_MAX {
            return self.too_large(&format!("has more than {} MiB of rows", DRAFT_BYTES_MAX >> 20));
        }
        Ok(())
    }
}

pub(super) struct Draft {
    pub run: Arc<Run>,
    /// The timestamp at which the source has found the candidates.
    pub snapshot: Option<Timestamp>,
    /// The earlier writes of its block.
    pub own: Option<Arc<OwnRows>>,
    pub rows: OwnRows,
    count: u64,
    returned: Vec<Vec<Value>>,
    returned_bytes: usize,
    pub bytes: usize,
    memory: ReadMemory,
}

impl Draft {
    pub fn new(gateway: &Gateway, run: Arc<Run>, own: Option<Arc<OwnRows>>) -> Self {
        let (rows, returned, memory) = (OwnRows::new(), Vec::new(), gateway.read_memory());
        Self {
            run,
            snapshot: None,
            own,
            rows,
            count: 0,
            returned,
            returned_bytes: 0,
            bytes: 0,
            memory,
        }
    }

    pub fn count(&self) -> u64 {
        self.count
    }

    fn of_block(&self, key: &Key) -> Option<&OwnRow> {
        self.own.as_ref()?.get(key)
    }

    fn duplicate(&self, key: &Key) -> Setback {
        let Planned { table, tables, .. } = &*self.run.planned;
        let change = RowChange { table: table.clone(), key: key.clone(), old: None, new: None };
        let commit = Commit { changes: vec![change], ..Commit::default() };
        Refusal::Duplicate(0).error(tables, &commit).into()
    }

    /// Decides about a candidate whose key has the `stored` row.
    fn add(
        &mut self,
        line: u64,
        candidate: &Candidate,
        stored: Option<OldRow>,
    ) -> Result<(), Setback> {
        let (run, key) = (self.run.clone(), &candidate.key);
        let plan = &run.planned.plan;
        let current = match (self.rows.get(key), self.of_block(key)) {
            (Some(OwnRow { change: RowChange { new: Some(_), .. }, .. }), _) => {
                return match plan.verb() {
                    _ if plan.skips_duplicates() => Ok(()),
                    Verb::Insert if !plan.fails_at_duplicates() => {
                        let why = "ON CONFLICT DO UPDATE command cannot affect row a second time: give each key once";
                        Err(SqlState::CARDINALITY_VIOLATION.error(why).into())
                    }
                    _ => Err(self.duplicate(key)),
                };
            }
            (Some(_), _) => None,
            (None, Some(own)) => own.change.new.as_ref().map(|(value, kind)| Found {
                value,
                kind: *kind,
                is_newer: false,
            }),
            (None, None) => stored.as_ref().map(|own| Found {
                value: &own.value,
                kind: own.kind,
                is_newer: self.snapshot.is_some_and(|at| own.written_at > at)
                    && !isotherm_types::fault!(PartsTrustSnapshot),
            }),
        };
        let (new, returned) = match plan.effect(candidate, current, &run.arguments)? {
            Effect::None => return Ok(()),
            Effect::Duplicate => return Err(self.duplicate(key)),
            Effect::Outdated => {
                let why = "a row has changed since the snapshot of the statement, which reads more than that row";
                return Err(
                    GatewayError::Statement(SqlState::SERIALIZATION_FAILURE.error(why)).into()
                );
            }
            Effect::Written(new, returned) => (new, returned),
        };
        let (new, moved) = match new {
            Some(new) if new.key != *key => (None, Some(new)),
            new => (new, None),
        };
        self.put(key, stored, new, (plan.fails_at_duplicates(), line));
        if let Some(moved) = moved {
            let taken = self.rows.get(&moved.key).or_else(|| self.of_block(&moved.key));
            if taken.is_some_and(|own| own.change.new.is_some()) {
                return Err(self.duplicate(&moved.key));
            }
            self.put(&moved.key.clone(), None, Some(moved), (true, line));
        }
        self.count += 1;
        if let Some(row) = returned {
            let heap: usize = row.iter().map(Value::heap_bytes).sum();
            self.returned_bytes += size_of_val(&row) + size_of_val(&row[..]) + heap;
            self.returned.push(row);
        }
        let bytes = self.bytes + self.returned_bytes;
        run.check_size(self.rows.len(), bytes)?;
        Ok(self.memory.grow_to(bytes)?)
    }

    /// Notes the `new` row of a key. A key that the draft has already keeps its guard.
    fn put(
        &mut self,
        key: &Key,
        old: Option<OldRow>,
        new: Option<Encoded>,
        (must_be_new, line): (bool, u64),
    ) {
        let Planned { table, tables, .. } = &*self.run.planned;
        let new = new.map(|own| (own.value, own.kind));
        let change = RowChange { table: table.clone(), key: key.clone(), old, new };
        let row = OwnRow { change, tables: tables.clone(), must_be_new, line };
        let row = row.after(self.rows.get(key));
        self.bytes += row.size_bytes();
        self.rows.insert(key.clone(), row);
    }

    fn add_all(
        mut self,
        candidates: &[(u64, Candidate)],
        stored: Vec<Option<OldRow>>,
    ) -> Result<Self, Setback> {
        for ((line, candidate), stored) in candidates.iter().zip(stored) {
            self.add(*line, candidate, stored).map_err(|setback| match setback {
                Setback::Refused(error) => self.run.at_line(error, *line).into(),
                other => other,
            })?;
        }
        Ok(self)
    }

    /// Its result, once it is committed `at` a timestamp or is a part of a block.
    pub fn written(mut self, at: Option<Timestamp>) -> Written {
        let plan = &self.run.planned.plan;
        self.memory.shrink_to(self.returned_bytes);
        Written {
            command: plan.verb().name(),
            tag: plan.verb().tag(self.count),
            count: self.count,
            columns: plan.description().columns.clone(),
            rows: self.returned,
            notices: Vec::new(),
            at,
            memory: Some(self.memory),
        }
    }

    /// Takes back its changes, none of which has happened.
    pub fn clear(&mut self) {
        (self.rows, self.count, self.returned) = (OwnRows::new(), 0, Vec::new());
    }
}

impl Call<'_> {
    /// Adds the candidates at these `places` to a draft, until it has `bytes_max`. Returns the place of the next one.
    pub async fn fill(
        self,
        mut draft: Draft,
        (candidates, places): (&Candidates, Range<usize>),
        reading: Reading,
        bytes_max: usize,
    ) -> Result<(Draft, usize), Setback> {
        let keys = || candidates[places.clone()].iter().map(|(_, own)| own.key.clone());
        let mut reader = None;
        if !matches!(reading, Reading::Nothing) && !places.is_empty() {
            // A block is refused now and not at its commit, which records the use.
            let uses = Vec::from_iter(keys().map(|key| KeyUse { key, access: Access::Write }));
            Authorized::precheck(&uses, self.sender)?;
            let at = if let Reading::At(at) = reading { Some(at) } else { None };
            let keys = keys().filter(|key| draft.of_block(key).is_none()).collect();
            reader =
                Some(self.gateway.read_rows(Authorized::new(GetMany { keys, at }, self.sender)?));
        }
        let mut next = places.start;
        while next < places.end && draft.bytes < bytes_max {
            let (first, mut stored, mut bytes) = (next, Vec::new(), 0);
            while next < places.end && stored.len() < STEP_ROWS && bytes < STEP_BYTES {
                let candidate = &candidates[next].1;
                let row = match &mut reader {
                    Some(reader) if draft.of_block(&candidate.key).is_none() => {
                        reader.next().await?
                    }
                    _ => None,
                };
                // A slice would keep the whole response in memory.
                let row = row.flatten().map(|own| OldRow {
                    value: bytes::Bytes::copy_from_slice(&own.value),
                    ..own.into()
                });
                bytes += candidate.size_bytes() + row.as_ref().map_or(0, |own| own.value.len());
                stored.push(row);
                next += 1;
            }
            draft = if stored.len() <= INLINE_ROWS {
                draft.add_all(&candidates[first..next], stored)?
            } else {
                let candidates = candidates.clone();
                self.compute(move || draft.add_all(&candidates[first..next], stored)).await??
            };
        }
        Ok((draft, next))
    }

    /// Runs `work` on the pacer, on the account of the sender.
    pub async fn compute<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, GatewayError> {
        Box::pin(self.gateway.account(self.sender).scope(off_thread(move || Ok(work())))).await
    }

    /// Commits a draft that has changes. `tables` have its table as it was planned.
    pub async fn commit(self, draft: &Draft, tables: &Tables) -> Result<Timestamp, Setback> {
        let changes = draft.rows.values().map(|own| own.change.clone()).collect();
        let commit = Commit { changes, ..Commit::default() };
        let sent = self.gateway.send_commit((tables, &commit), &self.options.progress, self.sender);
        match sent.await {
            Ok(Ok(at)) => Ok(at),
            Ok(Err(refusal)) => {
                let row = refusal.change().and_then(|at| draft.rows.get(&commit.changes[at].key));
                Err(match setback_of(&refusal, row, tables, &commit) {
                    Setback::Failed(GatewayError::Statement(error)) => {
                        let line = row.map_or(0, |own| own.line);
                        GatewayError::Statement(draft.run.at_line(error, line)).into()
                    }
                    other => other,
                })
            }
            Err(GatewayError::Failed(error))
                if error.kind == isotherm_client::ErrorKind::TooLarge && draft.rows.len() > 1 =>
            {
                Ok(draft.run.too_large(&format!("is too large ({})", error.message))?)
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// What the `refusal` of a commit means. `row` is the change that it is about.
pub(super) fn setback_of(
    refusal: &Refusal,
    row: Option<&OwnRow>,
    tables: &Tables,
    commit: &Commit,
) -> Setback {
    match (refusal, row) {
        (Refusal::DeclarationsChanged, _) => Setback::Outdated,
        (Refusal::GuardChanged(at), _) => {
            Setback::Conflict { key: commit.guards[*at].key.clone(), is_written: false }
        }
        (Refusal::Changed(_), Some(row))
        | (Refusal::Duplicate(_), Some(row @ OwnRow { must_be_new: false, .. })) => {
            Setback::Conflict { key: row.change.key.clone(), is_written: true }
        }
        _ => GatewayError::Statement(refusal.error(tables, commit)).into(),
    }
}
