//! Runs SQL statements: plans them, authorizes their keys, and reads what their cursor asks for.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::explain::WorkDone;
use crate::pools::{SMALL_BYTES, wait_for};
use crate::request::{Access, Now, UsesData};
use crate::running::Running;
use isotherm_client::{ErrorKind, PlanReader, PlanResult, QueryTag, ScanOptions};
use isotherm_memory::{BytesHeld, Charge, Pool};
use isotherm_plan::value::Value;
use isotherm_sql::{
    Allowance, Context, Cursor, Mode, Planning, Sample, Samples, SqlError, Statement, Warning,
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

/// A running statement. Dropping it, or one of its futures, ends the statement on all nodes.
pub struct SqlRun {
    gateway: Gateway,
    reader: PlanReader,
    pub(crate) running: Arc<Running>,
    /// The authorized keys.
    spans: Vec<KeyRange>,
    namespace_bytes: usize,
    mode: Mode,
    is_explained: bool,
    columns: Vec<String>,
    /// `None` while another thread has it.
    cursor: Option<Cursor>,
    samples: Samples,
    work: WorkDone,
    memory: BytesHeld,
    rows_memory: Option<Charge>,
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
/// depend on the time. Returns these keys.
pub async fn authorize_statement(
    sql: String,
    at: Timestamp,
    sender: &Principal,
) -> Result<Vec<KeyRange>, GatewayError> {
    Authorized::precheck(&Now, sender)?;
    let context = Context { parameters: Vec::new(), at, namespace: Key::new() };
    let statement = off_thread(move || Statement::parse(&sql, context)).await?;
    Ok(Authorized::new(statement, sender)?.into_inner().spans())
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
        let own_bytes = STATEMENT_BYTES + parameters.iter().map(Value::heap_bytes).sum::<usize>();
        let [tree_bytes, plan_bytes] = [TREE_BYTES_PER_CHARACTER, PLAN_BYTES_PER_CHARACTER]
            .map(|each| own_bytes + each * sql.len().min(SQL_BYTES_MAX));
        let pool = &self.pools.statements[usize::from(sql.len() > SHORT_BYTES)];
        // Otherwise a long statement would wait until a small node runs no other.
        let memory = pool.acquire(tree_bytes.min(pool.bytes_max() / 2));
        let memory = wait_for(Pool::Queries, memory).await?;
        let reader =
            PlanReader::new(self.client.clone(), at, no_index, timeout, self.pools.queries.clone())
                .await?;
        let (namespace_bytes, context) =
            (namespace.len(), Context { parameters, at: reader.at(), namespace });
        let (statement, memory) =
            off_thread(move || Ok((Statement::parse(&sql, context)?, memory))).await?;
        let statement = Authorized::new(statement, sender)?.into_inner();
        let mut run = SqlRun {
            gateway: self.clone(),
            reader,
            running,
            spans: statement.spans(),
            namespace_bytes,
            mode: statement.mode(),
            is_explained: false,
            columns: vec!["topic".to_owned(), "detail".to_owned()],
            cursor: None,
            samples: Samples::default(),
            work: WorkDone::default(),
            memory,
            rows_memory: None,
        };
        let statement = Arc::new(statement);
        let cursor = loop {
            let (statement, samples) = (statement.clone(), run.samples.clone());
            match off_thread(move || statement.plan(&samples)).await? {
                Planning::Ready(cursor) => break run.cursor.insert(*cursor),
                Planning::NeedsSamples(spans) => {
                    for span in spans {
                        run.sample(span).await?;
                    }
                }
            }
        };
        if run.mode == Mode::Rows {
            run.columns = cursor.columns().to_vec();
        }
        run.memory.set(plan_bytes);
        Ok(run)
    }
}

impl SqlRun {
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
        self.rows_memory
            .as_ref()
            .is_some_and(|memory| memory.is_large() || memory.bytes() > SMALL_BYTES)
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
            work.extend(self.work.explain(returned, started.elapsed()));
        }
        let mut lines = self.cursor.as_ref().ok_or_else(interrupted)?.explain();
        lines.extend(work.into_iter().map(|(topic, text)| (topic.to_owned(), text)));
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
        loop {
            let cursor = self.cursor.as_ref().ok_or_else(interrupted)?;
            let copies = cursor.copies();
            let mut read = match cursor.next_read() {
                _ if cursor.has_rows() => None,
                Some((plan, Some(span))) => {
                    let read = self.reader.read(plan, span, copies, self.running.tag()).await;
                    if read.as_ref().is_err_and(PlanReader::is_too_new)
                        && self.cursor.as_mut().is_some_and(Cursor::fall_back)
                    {
                        continue;
                    }
                    Some(read?)
                }
                Some((_, None)) => Some(PlanResult::default()),
                None if cursor.is_done() => return Ok(None),
                None => None,
            };
            read.iter_mut()
                .flat_map(|read| read.work.drain(..))
                .for_each(|work| self.work.add(work));
            self.running.note_rows_read(self.work.rows);
            let (mut cursor, waiting) = (self.cursor.take().ok_or_else(interrupted)?, Arc::new(()));
            let caller = Arc::downgrade(&waiting);
            let mut held = self.rows_memory.take();
            let step = move || {
                let allowance =
                    Allowance { admits: &|_| caller.strong_count() > 0, ..Allowance::default() };
                cursor.begin(allowance)?;
                if let Some(PlanResult { span, partial, memory, .. }) = read {
                    held = memory;
                    cursor.accept(&span, partial, allowance)?;
                    held.iter_mut().for_each(|held| held.set(cursor.size_bytes()));
                }
                let rows = cursor.take_rows()?;
                let held = held.filter(|_| cursor.has_rows());
                Ok((cursor, held, (!rows.is_empty()).then(|| convert(rows))))
            };
            let (cursor, held, rows) = off_thread(step).await?;
            self.rows_memory = held;
            self.cursor = Some(cursor);
            if rows.is_some() {
                return Ok(rows);
            }
        }
    }

    /// Ends the statement, after its last rows.
    pub async fn summary(mut self) -> Result<SqlSummary, GatewayError> {
        let cursor = self.cursor.take().ok_or_else(interrupted)?;
        for span in cursor.sampled() {
            self.sample(span).await?;
        }
        let samples = self.samples.clone();
        let warnings = off_thread(move || Ok(cursor.warnings(&samples))).await?;
        Ok(SqlSummary {
            warnings,
            rows_read: self.work.rows,
            ranges: self.work.ranges.len() as u64,
        })
    }

    async fn sample(&mut self, span: KeyRange) -> Result<(), GatewayError> {
        if self.samples.contains_key(&span) {
            return Ok(());
        }
        let options = ScanOptions {
            span: span.clone(),
            limit: Some(Sample::ROWS_MAX),
            at: Some(self.at()),
            ..ScanOptions::default()
        };
        let (mut scan, mut sample, skipped) =
            (self.gateway.client.scan(options), Sample::default(), self.namespace_bytes);
        while !sample.is_full()
            && let Some(page) = scan.next_entries().await?
        {
            let bytes = page.entries.iter().map(|(key, row)| key.len() + row.value.len());
            let _memory = self.gateway.try_reserve(bytes.sum(), 0)?;
            let add = move || {
                page.entries
                    .iter()
                    .for_each(|(key, row)| sample.add(&key[skipped..], &row.value, row.kind));
                Ok(sample)
            };
            sample = off_thread(add).await?;
        }
        self.samples.insert(span, sample.into());
        Ok(())
    }
}
