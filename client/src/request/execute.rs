//! SQL statements that write. A statement has no request id, so it is sent again only if a node says that it applied nothing.

use super::read::unexpected_response;
use super::sql::{COLLECTED_BYTES_MAX, SILENCE_MAX, Sql, memory_of, silent, values_of};
use super::sql_value::SqlValue;
use super::status::{indeterminate, is_passing, write_error_of};
use crate::client::Client;
use crate::retry::{Attempts, Next};
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::v1::execute_response::Part;
use isotherm_proto::v1::{ExecuteRequest, ExecuteStatement};
use std::time::Duration;
use tokio::time::timeout;

/// What a statement has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Executed {
    /// As in the tags of PostgreSQL, without numbers: `INSERT`, `CREATE TABLE` and so on.
    pub command: String,
    /// The number of rows that it has written, or that a query has returned.
    pub count: u64,
    /// Names of the columns of a query or of `RETURNING`. Other statements have none.
    pub columns: Vec<String>,
    /// As [`QueryStream::column_types`](crate::QueryStream::column_types).
    pub column_types: Vec<String>,
    /// Each has one value for each column.
    pub rows: Vec<Vec<SqlValue>>,
}

type Progress<'a> = &'a mut (dyn FnMut(u64) + Send);

impl Client {
    /// Runs a statement that may write. A text without parameters can have several, and the result is then that of the last.
    ///
    /// After [`ErrorKind::Indeterminate`] it may have been applied, and calling again runs it a second time. The timeout of the
    /// client applies to each step, so it does not end a statement on which a node is working.
    pub fn execute_sql(&self, sql: impl Into<Sql>) -> BoxFuture<'_, Result<Executed, ClientError>> {
        let running = self.execute_sql_block(vec![sql.into()]);
        Box::pin(async move { running.await?.pop().ok_or_else(unexpected_response) })
    }

    /// Runs statements as one transaction, and returns the result of each. Errors are those of [`Self::execute_sql`].
    pub fn execute_sql_block(
        &self,
        statements: Vec<Sql>,
    ) -> BoxFuture<'_, Result<Vec<Executed>, ClientError>> {
        Box::pin(async move { self.run_statements(request(statements, false)?, &mut |_| {}).await })
    }

    /// Runs a statement of any number of rows, in parts that are committed one by one. `progress` gets the number of rows that
    /// are committed so far. If it fails after a part, the error is [`ErrorKind::Indeterminate`].
    pub fn execute_sql_in_parts<'a>(
        &'a self,
        sql: impl Into<Sql>,
        mut progress: impl FnMut(u64) + Send + 'a,
    ) -> BoxFuture<'a, Result<Executed, ClientError>> {
        let request = request(vec![sql.into()], true);
        Box::pin(async move {
            let mut results = self.run_statements(request?, &mut progress).await?;
            results.pop().ok_or_else(unexpected_response)
        })
    }

    async fn run_statements(
        &self,
        request: ExecuteRequest,
        progress: Progress<'_>,
    ) -> Result<Vec<Executed>, ClientError> {
        let mut attempts = self.connection.attempts();
        loop {
            match self.send_statements(request.clone(), &attempts, progress).await {
                Ok(results) => {
                    attempts.note_success();
                    return Ok(results);
                }
                Err(error)
                    if is_passing(&error) && self.waits_after(&error, &mut attempts).await => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits for the next attempt of a write through the public API; `false` if there is no time for one.
    pub(super) async fn waits_after(
        &self,
        error: &ClientError,
        attempts: &mut Attempts<'_>,
    ) -> bool {
        let pause = error.retry_after.unwrap_or_default();
        if error.kind == ErrorKind::Busy {
            return attempts.again(Next::WithBudget(pause)).await;
        }
        // The nodes may have new addresses. If this fails, so does the next attempt, with the better message.
        let _ = timeout(attempts.left() / 4, self.connection.router.refresh_addresses()).await;
        attempts.again(Next::AfterPause(pause)).await
    }

    async fn send_statements(
        &self,
        request: ExecuteRequest,
        attempts: &Attempts<'_>,
        progress: Progress<'_>,
    ) -> Result<Vec<Executed>, ClientError> {
        let (node, mut rpc) = attempts.within(self.connection.any_gateway()).await?;
        let (patience, lost) = (self.timeout().max(SILENCE_MAX), || indeterminate(silent(node)));
        let opened = timeout(patience, rpc.execute(request)).await.map_err(|_| lost())?;
        let mut responses = opened.map_err(write_error_of)?.into_inner();
        let (mut results, mut current, mut bytes) = (Vec::new(), Executed::default(), 0);
        loop {
            let message = timeout(patience, responses.message()).await.map_err(|_| lost())?;
            match message.map_err(write_error_of)?.ok_or_else(lost)?.part {
                None => {}
                Some(Part::Progress(rows)) => progress(rows),
                Some(Part::Header(header)) => {
                    (current.columns, current.column_types) = (header.columns, header.types);
                }
                Some(Part::Rows(page)) => {
                    let rows = Vec::from_iter(page.rows.into_iter().map(values_of));
                    bytes += memory_of(&rows);
                    if bytes > COLLECTED_BYTES_MAX {
                        let why = "its result takes more than 256 MiB";
                        return Err(indeterminate(ClientError::new(ErrorKind::TooLarge, why)));
                    }
                    current.rows.extend(rows);
                }
                Some(Part::Done(done)) => {
                    (current.command, current.count) = (done.command, done.count);
                    results.push(std::mem::take(&mut current));
                }
                Some(Part::Committed(_)) => {
                    // A stream that is dropped before its end is reset, and servers limit how often that may happen.
                    let _ = timeout(Duration::from_secs(1), responses.message()).await;
                    return Ok(results);
                }
            }
        }
    }
}

fn request(statements: Vec<Sql>, in_parts: bool) -> Result<ExecuteRequest, ClientError> {
    let statement = |Sql(query): Sql| match query.at {
        None => Ok(ExecuteStatement { sql: query.sql, parameters: query.parameters }),
        Some(_) => {
            let why = "a statement that may write runs now: use query to read at a timestamp";
            Err(ClientError::new(ErrorKind::Invalid, why))
        }
    };
    let statements = statements.into_iter().map(statement).collect::<Result<_, _>>()?;
    Ok(ExecuteRequest { statements, in_parts })
}
