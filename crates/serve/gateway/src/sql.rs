//! Runs SQL statements: plans them, authorizes their keys, and reads what their cursor asks for.

use crate::authorize::Authorized;
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::explain::WorkDone;
use crate::request::{Access, Now, UsesData};
use isotherm_client::{ErrorKind, PlanReader, PlanResult, ScanOptions};
use isotherm_plan::value::Value;
use isotherm_sql::{Context, Cursor, Mode, Sample, SqlError, Statement, Warning};
use isotherm_transport::Principal;
use isotherm_types::limits::SQL_BYTES_MAX;
use isotherm_types::{Key, KeyRange, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::OwnedSemaphorePermit;

/// Memory that is reserved for every statement, which also limits their number, …
const STATEMENT_BYTES: usize = 128 << 10;
/// … and for each byte of its text, because syntax trees are large.
const BYTES_PER_CHARACTER: usize = 256;
/// Memory for a sample, and for the page of rows that it is reading.
const SAMPLE_BYTES: u32 = 2 << 20;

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
        Vec::from_iter(self.span().map(|span| (Access::Read, span.clone())))
    }
}

/// A running statement. Dropping it, or one of its futures, ends the statement on all nodes.
pub struct SqlRun {
    gateway: Gateway,
    reader: PlanReader,
    /// The authorized keys.
    span: Option<KeyRange>,
    namespace_bytes: usize,
    mode: Mode,
    is_explained: bool,
    columns: Vec<String>,
    /// `None` while another thread has it.
    cursor: Option<Cursor>,
    sample: Option<Arc<Sample>>,
    work: WorkDone,
    _memory: OwnedSemaphorePermit,
    rows_memory: Option<OwnedSemaphorePermit>,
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

impl Gateway {
    /// Plans a statement of `sender`, who needs the right to read all keys that its conditions on `_key` leave.
    pub async fn query(
        &self,
        request: SqlRequest,
        sender: &Principal,
    ) -> Result<SqlRun, GatewayError> {
        let SqlRequest { sql, parameters, at, no_index, timeout, namespace } = request;
        Authorized::precheck(&Now, sender)?;
        let memory =
            self.try_reserve(STATEMENT_BYTES + BYTES_PER_CHARACTER * sql.len().min(SQL_BYTES_MAX))?;
        let reader =
            PlanReader::new(self.client.clone(), at, no_index, timeout, self.memory.clone())
                .await?;
        let (namespace_bytes, context) =
            (namespace.len(), Context { parameters, at: reader.at(), namespace });
        let (statement, memory) =
            off_thread(move || Ok((Statement::parse(&sql, context)?, memory))).await?;
        let statement = Authorized::new(statement, sender)?.into_inner();
        let mut run = SqlRun {
            gateway: self.clone(),
            reader,
            span: statement.span().cloned(),
            namespace_bytes,
            mode: statement.mode(),
            is_explained: false,
            columns: vec!["topic".to_owned(), "detail".to_owned()],
            cursor: None,
            sample: None,
            work: WorkDone::default(),
            _memory: memory,
            rows_memory: None,
        };
        let sample = run.sample(statement.needs_sample()).await?;
        let cursor = run.cursor.insert(off_thread(move || statement.plan(&sample)).await?);
        if run.mode == Mode::Rows {
            run.columns = cursor.columns().to_vec();
        }
        Ok(run)
    }
}

impl SqlRun {
    /// The timestamp of all rows.
    pub fn at(&self) -> Timestamp {
        self.reader.at()
    }

    /// The keys that it reads, if any.
    pub(crate) fn span(&self) -> Option<&KeyRange> {
        self.span.as_ref()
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
        if self.mode == Mode::Rows {
            return self.rows(convert).await;
        }
        if self.is_explained {
            return Ok(None);
        }
        let mut lines = self.cursor.as_ref().ok_or_else(interrupted)?.explain();
        if self.mode == Mode::Analyze {
            let (started, mut returned) = (Instant::now(), 0);
            while let Some(more) = self.rows(|rows| rows.len()).await? {
                returned += more;
            }
            lines.extend(self.work.explain(returned, started.elapsed()));
        }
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
            let mut read = match cursor.next_read() {
                _ if cursor.has_rows() => None,
                Some((plan, Some(span))) => Some(self.reader.read(plan, span).await?),
                Some((_, None)) => Some(PlanResult::default()),
                None => return Ok(None),
            };
            read.iter_mut()
                .flat_map(|read| read.work.drain(..))
                .for_each(|work| self.work.add(work));
            let (mut cursor, waiting) = (self.cursor.take().ok_or_else(interrupted)?, Arc::new(()));
            let caller = Arc::downgrade(&waiting);
            let step = move || {
                let mut kept_bytes = None;
                if let Some(PlanResult { span, partial, memory: _held, .. }) = read {
                    cursor.accept(&span, partial, &|| caller.strong_count() > 0)?;
                    kept_bytes = Some(cursor.size_bytes());
                }
                let rows = cursor.take_rows()?;
                Ok((cursor, kept_bytes, (!rows.is_empty()).then(|| convert(rows))))
            };
            let (cursor, kept_bytes, rows) = off_thread(step).await?;
            if let Some(bytes) = kept_bytes {
                self.rows_memory = None;
                self.rows_memory = Some(self.gateway.try_reserve(bytes)?);
            }
            self.cursor = Some(cursor);
            if rows.is_some() {
                return Ok(rows);
            }
        }
    }

    /// Ends the statement, after its last rows.
    pub async fn summary(mut self) -> Result<SqlSummary, GatewayError> {
        let cursor = self.cursor.take().ok_or_else(interrupted)?;
        let sample = self.sample(cursor.needs_sample()).await?;
        let warnings = match cursor.needs_sample() {
            true => off_thread(move || Ok(cursor.warnings(&sample))).await?,
            false => cursor.warnings(&sample),
        };
        Ok(SqlSummary {
            warnings,
            rows_read: self.work.rows,
            ranges: self.work.ranges.len() as u64,
        })
    }

    async fn sample(&mut self, is_needed: bool) -> Result<Arc<Sample>, GatewayError> {
        let Some(span) = self.span.clone().filter(|_| is_needed && self.sample.is_none()) else {
            return Ok(self.sample.clone().unwrap_or_default());
        };
        let _memory = self.gateway.reserve(SAMPLE_BYTES).await?;
        let options = ScanOptions {
            span,
            limit: Some(Sample::ROWS_MAX),
            at: Some(self.at()),
            ..ScanOptions::default()
        };
        let (mut scan, mut sample, skipped) =
            (self.gateway.client.scan(options), Sample::default(), self.namespace_bytes);
        while !sample.is_full()
            && let Some(page) = scan.next_entries().await?
        {
            let add = move || {
                page.entries
                    .iter()
                    .for_each(|(key, row)| sample.add(&key[skipped..], &row.value, row.kind));
                Ok(sample)
            };
            sample = off_thread(add).await?;
        }
        Ok(self.sample.insert(Arc::new(sample)).clone())
    }
}
