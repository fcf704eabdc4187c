//! Runs SQL statements: plans them, authorizes their keys, and reads what their cursor asks for.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::explain::WorkDone;
use crate::pools::{SMALL_BYTES, wait_for};
use crate::request::{Access, Now, UsesData};
use crate::running::Running;
use crate::sql_step::{Execution, Step};
use crate::tables::find_tables;
use isotherm_client::{
    Client, ErrorKind, PlanReader, PlanResult, QueryTag, ScanOptions, StatementMemory,
};
use isotherm_memory::{BytesHeld, Pool};
use isotherm_plan::value::Value;
use isotherm_sql::{
    Context, Cursor, Mode, Planning, Sample, Samples, SqlError, Statement, Warning,
};
use isotherm_transport::Principal;
use isotherm_types::limits::{QUERY_TAG_BYTES_MAX, SQL_BYTES_MAX};
use isotherm_types::{Key, KeyRange, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Memory of every statement, …
const STATEMENT_BYTES: usize = 8 << 10;
/// … and for each byte of its text: first as a syntax tree, and then as a plan.
const TREE_BYTES_PER_CHARACTER: usize = 256;
const PLAN_BYTES_PER_CHARACTER: usize = 32;
/// The text of a short statement.
const SHORT_BYTES: usize = 1 << 10;

/// A statement. Its keys are known only after it is parsed, so [`Gateway::query`] authorizes it.
#[derive(Debug, Default)]
pub struct SqlRequest {
    /// The text.
    pub sql: String,
    /// The values of `$1`, `$2` and so on.
    pub parameters: Vec<Value>,
    /// `None`: now.
    pub at: Option<Timestamp>,
    /// Read the stored rows, even if something quicker has the result.
    pub no_index: bool,
    /// A shorter time limit for each step than that of the node.
    pub timeout: Option<Duration>,
    /// Precedes the prefix of the table, and is no part of `_key`.
    pub namespace: Key,
}

/// What is known after the last row.
#[derive(Debug)]
pub struct SqlSummary {
    /// What a user should know about the result.
    pub warnings: Vec<Warning>,
    /// Number of rows that were read because no index had their result.
    pub rows_read: u64,
    /// Number of ranges that answered.
    pub ranges: u64,
}

impl UsesData for Statement {
    fn uses(&self) -> Vec<(Access, KeyRange)> {
        Vec::from_iter(self.spans().into_iter().map(|span| (Access::Read, span)))
    }
}

/// What a statement is parsed from, again after it has given way. Keeping its syntax tree would take far more memory.
struct Text {
    sql: String,
    context: Context,
}

impl Text {
    fn bytes(&self, per_character: usize) -> usize {
        let parameters: usize = self.context.parameters.iter().map(Value::heap_bytes).sum();
        STATEMENT_BYTES + parameters + per_character * self.sql.len().min(SQL_BYTES_MAX)
    }

    async fn parse(
        self: Arc<Self>,
        memory: BytesHeld,
    ) -> Result<(Statement, BytesHeld), GatewayError> {
        off_thread(move || Ok((Statement::parse(&self.sql, self.context.clone())?, memory))).await
    }
}

/// A running statement. Dropping it, or one of its futures, ends the statement on all nodes.
pub struct SqlRun {
    gateway: Gateway,
    reader: PlanReader,
    pub(crate) running: Arc<Running>,
    /// The authorized keys.
    spans: Vec<KeyRange>,
    text: Arc<Text>,
    mode: Mode,
    is_explained: bool,
    columns: Vec<String>,
    /// `None` while another thread has it.
    execution: Option<Box<Execution>>,
    samples: Samples,
    work: WorkDone,
    memory: BytesHeld,
    samples_memory: Vec<BytesHeld>,
}

/// Parsing, sorting and formatting take too long for the async threads.
async fn off_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, SqlError> + Send + 'static,
) -> Result<T, GatewayError> {
    let done = isotherm_task::blocking(work)
        .await
        .map_err(|error| GatewayError::new(ErrorKind::Internal, error.to_string()))?;
    done.map_err(|error| GatewayError::invalid(error.to_string()))
}

fn interrupted() -> GatewayError {
    GatewayError::new(ErrorKind::Internal, "the statement was interrupted")
}

/// Authorizes a statement without parameters that another process will run for `sender`. It must run at `at`, because its keys can
/// depend on the time. That process would list tables by its own rights, so the search of `SHOW TABLES` is completed here.
pub async fn authorize_statement(
    client: &Client,
    sql: String,
    at: Timestamp,
    sender: &Principal,
) -> Result<Statement, GatewayError> {
    Authorized::precheck(&Now, sender)?;
    let context = Context { at, ..Context::default() };
    let mut statement = off_thread(move || Statement::parse(&sql, context)).await?;
    match statement.table_search() {
        Some(search) => find_tables(client, search, at, sender).await.map(|()| statement),
        None => Ok(Authorized::new(statement, sender)?.into_inner()),
    }
}

impl Gateway {
    /// Plans a statement of `sender`, who needs the right to read all keys that its conditions on `_key` leave.
    pub async fn query(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<SqlRun, GatewayError> {
        self.tagged_query(request, sender, QueryTag::default()).await
    }

    /// The same for a statement to which its client has given an id, an age or a user.
    pub(crate) async fn tagged_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
        tag: QueryTag,
    ) -> Result<SqlRun, GatewayError> {
        let text = request.sql.chars().take(QUERY_TAG_BYTES_MAX + 1).collect();
        let running = Arc::new(self.running().register(QueryTag { text, ..tag }, sender, true));
        tokio::select! {
            biased;
            error = running.stopped() => Err(error),
            run = self.plan_query(request, sender, running.clone()) => run,
        }
    }

    async fn plan_query(
        &self,
        request: SqlRequest,
        sender: &Principal,
        running: Arc<Running>,
    ) -> Result<SqlRun, GatewayError> {
        let SqlRequest { sql, parameters, at, no_index, timeout, namespace } = request;
        Authorized::precheck(&Now, sender)?;
        let pool = &self.pools.statements[usize::from(sql.len() > SHORT_BYTES)];
        let mut text =
            Text { sql, context: Context { parameters, namespace, ..Context::default() } };
        // Otherwise a long statement would wait until a small node runs no other.
        let memory = pool.acquire(text.bytes(TREE_BYTES_PER_CHARACTER).min(pool.bytes_max() / 2));
        let memory = wait_for(Pool::Queries, memory).await?;
        let reader = PlanReader::new(self.client.clone(), at, no_index, timeout).await?;
        text.context.at = reader.at();
        let text = Arc::new(text);
        let (mut statement, memory) = text.clone().parse(memory).await?;
        match statement.table_search() {
            Some(search) => self.find_tables(search, reader.at(), sender).await?,
            None => statement = Authorized::new(statement, sender)?.into_inner(),
        }
        let mut run = SqlRun {
            gateway: self.clone(),
            reader,
            running,
            spans: statement.spans(),
            text,
            mode: statement.mode(),
            is_explained: false,
            columns: vec!["topic".to_owned(), "detail".to_owned()],
            execution: None,
            samples: Samples::default(),
            work: WorkDone::default(),
            memory,
            samples_memory: Vec::new(),
        };
        let cursor = run.plan(statement).await?;
        if run.mode == Mode::Rows {
            run.columns = cursor.columns().to_vec();
        }
        run.memory.set(run.text.bytes(PLAN_BYTES_PER_CHARACTER));
        let memory = StatementMemory::new(&self.pools.queries, cursor.has_stages());
        run.execution = Some(Execution { cursor, memory }.into());
        Ok(run)
    }
}

impl SqlRun {
    async fn plan(&mut self, statement: Statement) -> Result<Cursor, GatewayError> {
        let mut unplanned = Some(statement);
        loop {
            let (statement, samples) = (unplanned.ok_or_else(interrupted)?, self.samples.clone());
            let plan = move || {
                let planning = statement.plan(&samples)?;
                // The syntax tree is freed on this thread too.
                Ok(((!matches!(planning, Planning::Ready(_))).then_some(statement), planning))
            };
            let planning;
            (unplanned, planning) = off_thread(plan).await?;
            match planning {
                Planning::Ready(cursor) => return Ok(*cursor),
                Planning::NeedsSamples(spans) => self.sample(spans).await?,
            }
        }
    }

    /// The text, the timestamp and the samples are the same, and so are the authorized keys and the columns.
    async fn begin_again(&mut self, mut memory: StatementMemory) -> Result<(), GatewayError> {
        self.reader.queue(&mut memory).await?;
        // Only the statement with the turn gets here, and it must not wait for those that wait for the turn.
        let tree = self.memory.budget().take(self.text.bytes(TREE_BYTES_PER_CHARACTER));
        let (statement, _tree) = self.text.clone().parse(tree).await?;
        let cursor = self.plan(statement).await?;
        self.execution = Some(Execution { cursor, memory }.into());
        self.work = WorkDone::default();
        Ok(())
    }

    /// The timestamp of all rows.
    pub fn at(&self) -> Timestamp {
        self.reader.at()
    }

    /// The keys that it reads.
    pub(crate) fn spans(&self) -> Vec<KeyRange> {
        self.spans.clone()
    }

    /// Whether it keeps more than a few rows for its client.
    pub(crate) fn holds_rows(&self) -> bool {
        self.execution.as_ref().is_some_and(|own| own.memory.exceeds(SMALL_BYTES))
    }

    /// The names of the columns.
    pub fn columns(&self) -> &[String] {
        &self.columns
    }

    /// As many further rows as fit into a message, at least one; `None` at the end. `convert` runs on another thread.
    pub async fn next_rows<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        let running = self.running.clone();
        running.note_rows_read(self.work.rows);
        tokio::select! {
            biased;
            error = running.stopped() => Err(error),
            rows = self.rows_or_explanation(convert) => rows,
        }
    }

    async fn rows_or_explanation<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        if self.mode == Mode::Rows {
            return self.rows(convert).await;
        }
        if self.is_explained {
            return Ok(None);
        }
        let mut work = Vec::new();
        if self.mode == Mode::Analyze {
            let (started, mut returned) = (Instant::now(), 0);
            while let Some(more) = self.rows(|rows| rows.len()).await? {
                returned += more;
            }
            work = self.work.explain(returned, started.elapsed());
        }
        let mut lines = self.execution.as_ref().ok_or_else(interrupted)?.cursor.explain();
        lines.extend(work);
        self.is_explained = true;
        Ok(Some(convert(
            lines
                .into_iter()
                .map(|(topic, text)| vec![Value::text(topic), Value::text(text)])
                .collect(),
        )))
    }

    async fn rows<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Option<T>, GatewayError> {
        while !self.execution.as_ref().ok_or_else(interrupted)?.cursor.is_done() {
            match self.step(convert).await? {
                Step::Advanced(execution, rows) => {
                    self.execution = Some(execution);
                    if rows.is_some() {
                        return Ok(rows);
                    }
                }
                Step::GaveWay(memory) => Box::pin(self.begin_again(*memory)).await?,
            }
        }
        Ok(None)
    }

    /// Reads what the cursor asks for, if anything, and lets it work.
    async fn step<T: Send + 'static>(
        &mut self,
        convert: fn(Vec<Vec<Value>>) -> T,
    ) -> Result<Step<T>, GatewayError> {
        let mut execution = self.execution.take().ok_or_else(interrupted)?;
        let Execution { cursor, memory } = &mut *execution;
        let mut read = match cursor.next_read().filter(|_| !cursor.has_rows()) {
            Some((plan, Some(span))) => {
                let read =
                    self.reader.read(plan, span, cursor.copies(), memory, self.running.tag()).await;
                if read.as_ref().is_err_and(PlanReader::is_too_new) && cursor.fall_back() {
                    return Ok(Step::Advanced(execution, None));
                }
                let Some(read) = read? else {
                    return off_thread(move || Ok(execution.give_way())).await;
                };
                Some(read)
            }
            Some((_, None)) => Some(PlanResult::default()),
            None => None,
        };
        read.iter_mut().flat_map(|read| read.work.drain(..)).for_each(|work| self.work.add(work));
        self.running.note_rows_read(self.work.rows);
        let may_read_later = cursor.has_stages() && !self.spans.is_empty();
        // A cancel and the time limit drop this future, as a client that leaves does.
        let waiting = Arc::new(());
        let caller = Arc::downgrade(&waiting);
        let step = off_thread(move || execution.step(read, &caller, convert));
        if may_read_later { self.reader.protect_during(step).await? } else { step.await }
    }

    /// Ends the statement, after its last rows.
    pub async fn summary(mut self) -> Result<SqlSummary, GatewayError> {
        let cursor = self.execution.take().ok_or_else(interrupted)?.cursor;
        let sampled = cursor.sampled();
        let is_quick = sampled.is_empty() && !cursor.has_stages();
        self.sample(sampled).await?;
        let samples = std::mem::take(&mut self.samples);
        let warnings = match is_quick {
            true => cursor.warnings(&samples),
            false => off_thread(move || Ok(cursor.warnings(&samples))).await?,
        };
        Ok(SqlSummary {
            warnings,
            rows_read: self.work.rows,
            ranges: self.work.ranges.len() as u64,
        })
    }

    /// Reads those samples that it does not have yet.
    async fn sample(&mut self, spans: Vec<KeyRange>) -> Result<(), GatewayError> {
        for span in spans {
            if self.samples.contains_key(&span) {
                continue;
            }
            let reading = Box::pin(read_sample(&self.gateway, span.clone(), &self.text.context));
            let sample = self.reader.protect_during(reading).await??;
            let before = self.samples_memory.iter().map(BytesHeld::bytes).sum();
            self.samples_memory.push(self.gateway.try_reserve(sample.size_bytes(), before)?);
            self.samples.insert(span, sample.into());
        }
        Ok(())
    }
}

async fn read_sample(
    gateway: &Gateway,
    span: KeyRange,
    context: &Context,
) -> Result<Sample, GatewayError> {
    let options = ScanOptions {
        span,
        limit: Some(Sample::ROWS_MAX),
        at: Some(context.at),
        ..ScanOptions::default()
    };
    let (mut scan, mut sample, skipped) =
        (gateway.client.scan(options), Sample::default(), context.namespace.len());
    while !sample.is_full()
        && let Some(page) = scan.next_entries().await?
    {
        let bytes = page.entries.iter().map(|(key, row)| key.len() + row.value.len());
        let _memory = gateway.try_reserve(bytes.sum(), 0)?;
        let add = move || {
            page.entries
                .iter()
                .for_each(|(key, row)| sample.add(&key[skipped..], &row.value, row.kind));
            Ok(sample)
        };
        sample = off_thread(add).await?;
    }
    Ok(sample)
}
