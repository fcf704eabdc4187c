//! Runs one statement that writes: by itself, or in a block.

use super::block::Block;
use super::call::{Attempts, Call, Setback, after_parts, fail, with_note};
use super::draft::{Candidates, Draft, INLINE_ROWS, Reading, Run};
use super::options::{WriteOptions, Written};
use super::parts::Parts;
use super::prepared::PreparedWrite;
use crate::error::GatewayError;
use crate::execute::{Gateway, ReadMemory};
use crate::sql::{SqlRequest, SqlRun};
use crate::table_writes::time_of;
use futures::future::BoxFuture;
use isotherm_pgtypes::{Datum, PgError, SqlState};
use isotherm_schema::Tables;
use isotherm_sql::Postgres;
use isotherm_sql::dml::{Candidate, Verb};
use isotherm_transport::Principal;
use isotherm_types::{Key, Timestamp};
use std::pin::pin;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

/// The values of a longer statement are computed on another thread.
const INLINE_TEXT_BYTES: usize = 2 << 10;

/// The time by the clock of this node. A timestamp would cost each `INSERT` a round trip.
pub(super) fn clock() -> Timestamp {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp::from_physical_ms(since.as_millis() as u64)
}

/// A statement with its arguments.
#[derive(Clone, Copy)]
struct Bound<'a> {
    call: Call<'a>,
    statement: &'a PreparedWrite,
    values: &'a [Datum],
    now: Timestamp,
}

/// The candidates that the source of a statement finds.
struct Source {
    query: SqlRun,
    /// The key of the last candidate.
    last: Option<Key>,
    /// Covers the candidates of one page.
    memory: ReadMemory,
}

impl Source {
    async fn next(
        &mut self,
        call: Call<'_>,
        run: &Arc<Run>,
    ) -> Result<Option<Candidates>, Setback> {
        let Some(rows) = self.query.next_rows(|rows| rows).await? else { return Ok(None) };
        let (run, mut last, is_short) = (run.clone(), self.last.take(), rows.len() <= INLINE_ROWS);
        let convert = move || -> Result<_, PgError> {
            let (plan, mut all) = (&run.planned.plan, Vec::with_capacity(rows.len()));
            for row in rows {
                isotherm_pacer::checkpoint();
                let candidate = plan.candidate(row, &run.arguments)?;
                // Of several partners of a row in a join, the first one counts.
                let before = last.replace(candidate.key.clone());
                if plan.verb() == Verb::Insert || before != last {
                    all.push((0, candidate));
                }
            }
            Ok((all, last))
        };
        let all;
        (all, self.last) = if is_short { convert() } else { call.compute(convert).await? }?;
        self.memory.grow_to(all.iter().map(|(_, own)| own.size_bytes()).sum())?;
        Ok(Some(all.into()))
    }
}

impl Bound<'_> {
    /// The run, and its candidates unless the source has to find them.
    async fn begin(self, tables: &Arc<Tables>) -> Result<(Arc<Run>, Option<Candidates>), Setback> {
        let planned = self.call.planned(self.statement, tables, (self.values, self.now)).await?;
        let run = Run::new(planned, self.values.to_vec(), time_of(self.now)?);
        let own = run.clone();
        let candidates = move || own.planned.plan.candidates(&own.arguments);
        let candidates = match self.statement.sql().len() + self.values.len() {
            ..=INLINE_TEXT_BYTES => candidates(),
            _ => self.call.compute(candidates).await?,
        };
        let numbered =
            |all: Vec<Candidate>| Arc::new(all.into_iter().map(|own| (0, own)).collect());
        Ok((run, candidates?.map(numbered)))
    }

    /// Starts the source, in a `block` or as of now.
    async fn source(self, run: &Run, block: Option<&mut Block>) -> Result<Source, Setback> {
        let Call { gateway, options, sender } = self.call;
        let request = SqlRequest {
            sql: self.statement.sql().to_owned(),
            namespace: options.namespace.clone(),
            postgres: Some(Postgres {
                zone: options.zone.clone(),
                began: Some(self.now),
                types: self.statement.types(),
                values: Some(self.values.to_vec()),
                is_source: true,
            }),
            ..SqlRequest::default()
        };
        let query = match block {
            Some(block) => gateway.begin_in_block(request, block, sender).await,
            None => gateway.idle_query(request, sender).await,
        };
        let query = query.map_err(|error| match error {
            GatewayError::Statement(error) => Setback::Refused(error),
            other => other.into(),
        })?;
        if query.tables().digest() != run.planned.tables.digest() {
            return Err(Setback::Outdated);
        }
        Ok(Source { query, last: None, memory: gateway.read_memory() })
    }

    /// Adds all candidates of the source to a draft, as they are at its snapshot.
    async fn drain(self, mut source: Source, mut draft: Draft) -> Result<Draft, Setback> {
        let run = draft.run.clone();
        let reading = match run.planned.plan.fails_at_duplicates() && draft.own.is_none() {
            true => Reading::Nothing,
            false => Reading::At(source.query.at()),
        };
        while let Some(all) = source.next(self.call, &run).await? {
            let filling = self.call.fill(draft, (&all, 0..all.len()), reading, usize::MAX);
            draft = source.query.protect_during(filling).await??.0;
        }
        Ok(draft)
    }

    async fn in_parts(self, mut source: Source, run: Arc<Run>) -> Result<Written, Setback> {
        let mut parts = Parts::new(run.clone(), Some(source.query.at()));
        while let Some(all) = source.next(self.call, &run).await? {
            let running = source.query.running.clone();
            let mut writing = pin!(source.query.protect_during(parts.write(self.call, &all)));
            tokio::select! {
                biased;
                // The part that is on its way has to end, so that the error can say how far the statement has come.
                error = running.stopped() => {
                    self.call.options.progress.stop();
                    return match writing.await? {
                        Err(Setback::Failed(GatewayError::Statement(own)))
                            if own.state == SqlState::QUERY_CANCELED => Err(error.into()),
                        written => written.and(Err(error.into())),
                    };
                }
                written = &mut writing => written??,
            }
        }
        Ok(parts.written())
    }

    async fn attempt_alone(
        self,
        tables: &Arc<Tables>,
        attempts: &mut Attempts,
    ) -> Result<Written, Setback> {
        let (call, (run, candidates)) = (self.call, self.begin(tables).await?);
        let (plan, draft) = (&run.planned.plan, Draft::new(call.gateway, run.clone(), None));
        let mut is_guess = false;
        let mut draft = if let Some(all) = candidates {
            // Most rows are new, and the guard of a single one tells as much as a read.
            is_guess = plan.skips_duplicates() && all.len() == 1;
            let is_blind = is_guess || plan.fails_at_duplicates();
            if let ([(_, only)], false) = (&all[..], is_blind) {
                attempts.queue_for(call.gateway, &only.key).await?;
            }
            let reading = if is_blind { Reading::Nothing } else { Reading::Newest };
            call.fill(draft, (&all, 0..all.len()), reading, usize::MAX).await?.0
        } else {
            let source = Box::pin(self.source(&run, None)).await?;
            if call.options.in_parts && plan.obstacle_to_parts().is_none() {
                return Box::pin(self.in_parts(source, run.clone())).await;
            }
            Box::pin(self.drain(source, draft)).await?
        };
        if draft.rows.is_empty() {
            // No leader gets to tell that the declarations have changed.
            let is_current = call.newer_tables(tables).await.is_none();
            return if is_current { Ok(draft.written(None)) } else { Err(Setback::Outdated) };
        }
        match call.commit(&draft, tables).await {
            Err(Setback::Conflict { .. }) if is_guess => {
                draft.clear();
                Ok(draft.written(None))
            }
            outcome => outcome.map(|at| draft.written(Some(at))),
        }
    }

    async fn attempt_in_block(
        self,
        tables: &Arc<Tables>,
        (block, at): (&mut Block, Timestamp),
    ) -> Result<Written, Setback> {
        let (run, candidates) = self.begin(tables).await?;
        let draft = Draft::new(self.call.gateway, run.clone(), Some(block.rows()));
        let Some(all) = candidates else {
            let source = self.source(&run, Some(&mut *block)).await?;
            return Ok(block.add(self.call.gateway, self.drain(source, draft).await?)?);
        };
        let (draft, _) =
            self.call.fill(draft, (&all, 0..all.len()), Reading::At(at), usize::MAX).await?;
        if !run.planned.plan.skips_duplicates() || block.keeps_snapshot() {
            for (_, own) in all.iter().filter(|(_, own)| !draft.rows.contains_key(&own.key)) {
                block.note_read(self.call.gateway, &own.key, at);
            }
        }
        Ok(block.add(self.call.gateway, draft)?)
    }

    async fn run(
        self,
        mut block: Option<(&mut Block, Timestamp)>,
    ) -> Result<Written, GatewayError> {
        let Call { gateway, options, .. } = self.call;
        let mut attempts = Attempts::new(gateway);
        loop {
            let tables = gateway.tables_for_writes().await?;
            let outcome = match &mut block {
                Some((block, at)) => {
                    Box::pin(self.attempt_in_block(&tables, (&mut **block, *at))).await
                }
                None => self.attempt_alone(&tables, &mut attempts).await,
            };
            let setback = match outcome {
                Ok(written) => return Ok(written),
                // Another attempt would change the rows of the committed parts again.
                Err(setback) if block.is_none() && options.progress.rows() > 0 => {
                    return Err(after_parts(setback, &options.progress));
                }
                Err(Setback::Refused(_)) if self.call.newer_tables(&tables).await.is_some() => {
                    Setback::Outdated
                }
                Err(setback) => setback,
            };
            Box::pin(attempts.again(gateway, setback)).await?;
        }
    }
}

impl Call<'_> {
    async fn define(
        self,
        (sql, tag): (&str, &'static str),
        mut block: Option<&mut Block>,
    ) -> Result<Written, GatewayError> {
        let Call { gateway, options: WriteOptions { zone, namespace, progress, .. }, sender } =
            self;
        block.iter().try_for_each(|block| block.admit_definition(sql, tag))?;
        drop(progress.begin_commit()?);
        progress.begin_definition();
        // A cancel drops this at any step, so the definition does not count as ended then.
        let defining = async {
            let outcome = gateway.define(sql, zone.as_deref(), namespace, sender).await;
            progress.end_definition(outcome.is_ok());
            outcome
        };
        let outcome = gateway.listed(sql, sender, defining).await;
        let mut notices = outcome.map_err(|error| with_note(error, progress.note()))?;
        notices.extend(block.as_mut().map(|block| block.note_definition(tag)));
        Ok(Written { command: tag, tag: tag.to_owned(), notices, ..Written::default() })
    }
}

impl Gateway {
    /// Runs a statement with the `values` of its parameters. Without a `block` it commits by itself, and is repeated after a
    /// conflict.
    pub fn execute_write<'a>(
        &'a self,
        statement: &'a PreparedWrite,
        values: Vec<Datum>,
        options: &'a WriteOptions,
        block: Option<&'a mut Block>,
        sender: &'a Principal,
    ) -> BoxFuture<'a, Result<Written, GatewayError>> {
        Box::pin(async move {
            let call = Call { gateway: self, options, sender };
            if let Some(tag) = statement.definition() {
                return Box::pin(call.define((statement.sql(), tag), block)).await;
            }
            let expected = statement.description().parameters.len();
            if values.len() < expected {
                let why = format!("there is no parameter ${expected}: pass a value for it");
                return fail(SqlState::UNDEFINED_PARAMETER, why);
            }
            let (block, now) = match block {
                Some(block) => {
                    let (at, began) = block.take_snapshot(self, options.at).await?;
                    (Some((block, at)), options.began.unwrap_or(began))
                }
                None => (None, options.began.unwrap_or_else(clock)),
            };
            Bound { call, statement, values: &values, now }.run(block).await
        })
    }
}
