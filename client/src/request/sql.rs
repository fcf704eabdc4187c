//! SQL. Any node plans and coordinates a statement, so that programs link no parser.
//!
//! If that node fails, the statement is repeated at another one, at the same timestamp. Every result has one order, so the
//! rows that were already returned can be skipped.

use super::read::{check_at, unexpected_response};
use super::sql_progress::Progress;
use super::sql_value::SqlValue;
use super::status::{error_of, is_passing};
use crate::call_error::NoResponse;
use crate::client::Client;
use crate::retry::Next;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::internal::QueryTag;
use isotherm_proto::v1;
use isotherm_proto::v1::query_response::Part;
use isotherm_proto::{QUERY_TAG_HEADER, READABLE_HEADER, TABLES_HEADER};
use isotherm_types::{NodeId, Timestamp};
use prost::Message;
use std::time::{Duration, Instant};
use tokio::time::timeout;
use tonic::Streaming;
use tonic::metadata::MetadataValue;

/// Time limit for the next message. A node sends one more often than that while it works.
pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(3);
/// Most memory of the rows of [`Client::query`].
pub(crate) const COLLECTED_BYTES_MAX: usize = 256 << 20;

/// A statement with its parameters and options.
#[derive(Debug, Clone)]
pub struct Sql(pub(crate) v1::QueryRequest);

impl Sql {
    /// `SELECT`, `EXPLAIN [ANALYZE] SELECT`, `DESCRIBE`, or `SHOW TABLES`. [`Client::execute_sql`] also takes statements that write.
    pub fn new(text: impl Into<String>) -> Self {
        Self(v1::QueryRequest { sql: text.into(), ..v1::QueryRequest::default() })
    }

    /// Adds the value of the next parameter: first `$1`, then `$2`, and so on.
    pub fn bind(mut self, value: impl Into<SqlValue>) -> Self {
        self.0.parameters.push(value.into().into_message());
        self
    }

    /// Reads at this timestamp instead of now.
    pub fn at(mut self, at: Timestamp) -> Self {
        self.0.at = Some(at.get());
        self
    }

    /// Reads the stored rows, even if something quicker has the result.
    pub fn no_index(mut self) -> Self {
        self.0.no_index = true;
        self
    }
}

impl From<&str> for Sql {
    fn from(text: &str) -> Self {
        Self::new(text)
    }
}

/// A warning about a result that is right. Whatever can make a result wrong is an error.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryWarning {
    /// A name such as `empty_table` or `sampled`. The SQL reference lists them, and more may be added.
    pub code: String,
    /// A sentence for people. It can contain any text of a row.
    pub message: String,
    /// The number of rows that it is about, or 0.
    pub count: u64,
}

/// What is known after the last row.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct QuerySummary {
    /// What a user may want to know about the result.
    pub warnings: Vec<QueryWarning>,
    /// Number of rows that were read because no index had their result.
    pub rows_read: u64,
    /// Number of ranges that answered.
    pub ranges: u64,
}

/// The whole result of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryResult {
    /// Timestamp at which the rows were read.
    pub at: Timestamp,
    /// Names of the columns.
    pub columns: Vec<String>,
    /// Each has one value for each column.
    pub rows: Vec<Vec<SqlValue>>,
    /// Warnings and statistics.
    pub summary: QuerySummary,
}

/// A running statement. Dropping it ends the work on all nodes.
pub struct QueryStream {
    client: Client,
    request: v1::QueryRequest,
    /// Without the text, which the request has.
    tag: QueryTag,
    began: Instant,
    responses: Option<(NodeId, Streaming<v1::QueryResponse>)>,
    header: Option<v1::QueryHeader>,
    progress: Progress,
    summary: Option<QuerySummary>,
}

impl Client {
    /// Runs a statement, and returns all its rows. Fails if they take more than 256 MiB.
    pub fn query(&self, sql: impl Into<Sql>) -> BoxFuture<'_, Result<QueryResult, ClientError>> {
        let opening = self.query_stream(sql);
        Box::pin(async move {
            let (mut stream, mut rows, mut bytes) = (opening.await?, Vec::new(), 0);
            while let Some(more) = stream.next_rows().await? {
                bytes += memory_of(&more);
                if bytes > COLLECTED_BYTES_MAX {
                    return Err(ClientError::new(
                        ErrorKind::TooLarge,
                        "the result takes more than 256 MiB: add LIMIT, or use query_stream",
                    ));
                }
                rows.extend(more);
            }
            Ok(QueryResult {
                at: stream.at(),
                columns: stream.columns().to_vec(),
                rows,
                summary: stream.summary.unwrap_or_default(),
            })
        })
    }

    /// Starts a statement, and returns when its columns are known. The timeout of the client applies to each step, so it
    /// does not end a query that makes progress.
    pub fn query_stream(
        &self,
        sql: impl Into<Sql>,
    ) -> BoxFuture<'_, Result<QueryStream, ClientError>> {
        let (client, Sql(mut request)) = (self.clone(), sql.into());
        request.timeout_ms = u64::try_from(self.timeout().as_millis()).ok();
        let mut stream = QueryStream {
            client,
            request,
            tag: self.query_tag(String::new()),
            began: Instant::now(),
            responses: None,
            header: None,
            progress: Progress::default(),
            summary: None,
        };
        Box::pin(async move {
            check_at(stream.request.at.map(Timestamp))?;
            stream.advance().await?;
            Ok(stream)
        })
    }
}

impl QueryStream {
    /// Timestamp at which the rows are read.
    pub fn at(&self) -> Timestamp {
        Timestamp(self.request.at.unwrap_or_default())
    }

    /// Names of the columns. They need not be unique.
    pub fn columns(&self) -> &[String] {
        self.header.as_ref().map_or(&[], |header| &header.columns)
    }

    /// The type of each column in SQL's spelling, if declarations, casts and functions fix it, and otherwise the empty text.
    /// The list can also be empty.
    pub fn column_types(&self) -> &[String] {
        self.header.as_ref().map_or(&[], |header| &header.types)
    }

    /// Warnings and statistics, once [`Self::next_rows`] has returned `None`.
    pub fn summary(&self) -> Option<&QuerySummary> {
        self.summary.as_ref()
    }

    /// At least one further row; `None` at the end. No row is lost if the future is dropped.
    /// The result is whole only after `None`, because a later row can still make the statement fail.
    ///
    /// During an upgrade, a node that takes over may order the rows differently. Then this and all later calls fail with
    /// [`ErrorKind::Unavailable`]: discard the rows, and run the statement again.
    pub fn next_rows(&mut self) -> BoxFuture<'_, Result<Option<Vec<Vec<SqlValue>>>, ClientError>> {
        Box::pin(async move {
            let rows = if self.summary.is_some() { Vec::new() } else { self.advance().await? };
            Ok((!rows.is_empty()).then(|| rows.into_iter().map(values_of).collect()))
        })
    }

    /// [`Self::receive`], with further attempts.
    async fn advance(&mut self) -> Result<Vec<v1::QueryRow>, ClientError> {
        let (connection, started, mut attempts) =
            (self.client.connection.clone(), Instant::now(), None);
        loop {
            let error = match self.receive().await {
                Ok(rows) => return Ok(rows),
                Err(error) => error,
            };
            // A node that reports missing replicas has waited for them already. One that fails by itself may have worked until then.
            let has_worked =
                self.responses.take().is_some() && error.kind == ErrorKind::Unreachable;
            let since = if has_worked { Instant::now() } else { started };
            let attempts = attempts
                .get_or_insert_with(|| connection.attempts_until(since + connection.timeout()));
            self.progress.check()?;
            if !is_passing(&error)
                || !attempts.again(Next::AfterPause(error.retry_after.unwrap_or_default())).await
            {
                return Err(error);
            }
            // The nodes may have new addresses. If this fails, so does the next attempt, with the better message.
            let _ = timeout(attempts.left() / 4, connection.router.refresh_addresses()).await;
        }
    }

    /// Waits for something new: the first header, further rows, or the summary.
    async fn receive(&mut self) -> Result<Vec<v1::QueryRow>, ClientError> {
        self.progress.check()?;
        loop {
            let Some((node, responses)) = &mut self.responses else {
                self.open().await?;
                continue;
            };
            let message = timeout(SILENCE_MAX, responses.message())
                .await
                .map_err(|_| silent(*node))?
                .map_err(error_of)?;
            match (message.ok_or_else(|| silent(*node))?.part, &self.header) {
                (None, _) => {}
                // During an upgrade, only some nodes send types.
                (Some(Part::Header(header)), Some(first))
                    if (header.at, &header.columns) == (first.at, &first.columns) => {}
                (Some(Part::Header(header)), None) => {
                    (self.request.at, self.header) = (Some(header.at), Some(header));
                    return Ok(Vec::new());
                }
                (Some(Part::Rows(v1::QueryRows { rows })), Some(_)) => {
                    let rows = self.progress.new_rows(rows)?;
                    if !rows.is_empty() {
                        return Ok(rows);
                    }
                }
                (Some(Part::Summary(summary)), Some(_)) => {
                    self.progress.finish()?;
                    self.summary = Some(summary_of(summary));
                    // A stream that is dropped before its end is reset, and servers limit how often that may happen.
                    if let Some((_, mut responses)) = self.responses.take() {
                        let _ = timeout(SILENCE_MAX, responses.message()).await;
                    }
                    return Ok(Vec::new());
                }
                _ => return Err(unexpected_response()),
            }
        }
    }

    /// Sends the request to a node.
    async fn open(&mut self) -> Result<(), ClientError> {
        let connection = &self.client.connection;
        let (node, mut rpc) = connection.attempts().within(connection.any_gateway()).await?;
        self.tag.age_ms = self.began.elapsed().as_millis() as u64;
        let mut request = tonic::Request::new(self.request.clone());
        request
            .metadata_mut()
            .insert_bin(QUERY_TAG_HEADER, MetadataValue::from_bytes(&self.tag.encode_to_vec()));
        for prefix in self.client.readable.as_deref().unwrap_or_default() {
            request.metadata_mut().append_bin(READABLE_HEADER, MetadataValue::from_bytes(prefix));
        }
        if let Some(digest) = self.client.tables {
            request.metadata_mut().insert(TABLES_HEADER, digest.into());
        }
        match timeout(SILENCE_MAX, rpc.query(request)).await.map_err(|_| silent(node))? {
            Ok(responses) => {
                self.responses = Some((node, responses.into_inner()));
                self.progress.restart();
            }
            Err(status) => return Err(error_of(status)),
        }
        Ok(())
    }
}

pub(super) fn memory_of(rows: &[Vec<SqlValue>]) -> usize {
    let bytes = |value: &SqlValue| size_of_val(value) + value.as_bytes().map_or(0, <[u8]>::len);
    rows.iter().flatten().map(bytes).sum()
}

pub(crate) fn values_of(row: v1::QueryRow) -> Vec<SqlValue> {
    row.values.into_iter().map(SqlValue::of_message).collect()
}

pub(crate) fn summary_of(
    v1::QuerySummary { warnings, rows_read, ranges }: v1::QuerySummary,
) -> QuerySummary {
    let warning = |v1::QueryWarning { code, message, count }| QueryWarning { code, message, count };
    QuerySummary { warnings: warnings.into_iter().map(warning).collect(), rows_read, ranges }
}

pub(crate) fn silent(node: NodeId) -> ClientError {
    ClientError { kind: ErrorKind::Unreachable, ..NoResponse::timed_out(node).into() }
}
