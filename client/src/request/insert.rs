//! Batches of rows for a declared table. A node converts and checks them, so that programs need not know their keys.

use super::read::unexpected_response;
use super::sql::silent;
use super::sql_value::SqlValue;
use super::status::{failure_of, indeterminate, is_passing, write_error_of};
use crate::ClientError;
use crate::client::Client;
use crate::retry::Attempts;
use futures::future::BoxFuture;
use isotherm_proto::v1::insert_outcome::Kind;
use isotherm_proto::v1::{InsertOutcome, InsertRequest, InsertRow};
use isotherm_types::Timestamp;

/// Rows for [`Client::insert`].
#[derive(Debug, Clone)]
pub struct Insert(InsertRequest);

impl Insert {
    /// The `columns` include the primary key of the table. Its other columns get their defaults.
    pub fn new(
        table: impl Into<String>,
        columns: impl IntoIterator<Item = impl Into<String>>,
    ) -> Self {
        let columns = columns.into_iter().map(Into::into).collect();
        Self(InsertRequest { table: table.into(), columns, rows: Vec::new() })
    }

    /// Adds a row with one value for each column. A text converts to the type of its column.
    pub fn row(mut self, values: impl IntoIterator<Item = SqlValue>) -> Self {
        let values = values.into_iter().map(SqlValue::into_message).collect();
        self.0.rows.push(InsertRow { values, defaults: Vec::new() });
        self
    }
}

/// What has become of one row.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub enum RowOutcome {
    /// The row is stored and counted.
    Stored {
        /// The timestamp of the write.
        ts: Timestamp,
    },
    /// A row with this primary key exists, whatever its other values are. An earlier attempt of this call may have stored it.
    Duplicate,
    /// The row would take a counter beyond a bound.
    OverLimit {
        /// The name of that counter.
        counter: String,
        /// What could still be added, in decimal digits, if that is known exactly.
        remaining: Option<String>,
        /// A sentence for people.
        message: String,
    },
    /// The row does not fit its table.
    Invalid {
        /// PostgreSQL's code for the mistake.
        sqlstate: String,
        /// It names the column and the value.
        message: String,
    },
    /// The row can be sent again. It may be stored already, unless [`ClientError::is_definite`].
    Failed(ClientError),
}

impl Client {
    /// Inserts up to 5,000 rows, none of which fails because of another, and returns the outcome of each. The call is safe to
    /// repeat, because a stored row is a duplicate afterwards. If it fails as a whole, it has stored nothing.
    pub fn insert(&self, rows: Insert) -> BoxFuture<'_, Result<Vec<RowOutcome>, ClientError>> {
        Box::pin(async move {
            let (Insert(mut request), mut attempts) = (rows, self.connection.attempts());
            let mut outcomes = vec![None; request.rows.len()];
            let mut open = Vec::from_iter(0..outcomes.len());
            while !open.is_empty() {
                let answers = match self.send_rows(request.clone(), &attempts).await {
                    Ok(answers) => answers,
                    Err(error) => vec![RowOutcome::Failed(error); open.len()],
                };
                let (sent, mut cause) = (std::mem::take(&mut request.rows), None);
                for ((at, row), answer) in
                    std::mem::take(&mut open).into_iter().zip(sent).zip(answers)
                {
                    if let RowOutcome::Failed(error) = &answer
                        && (is_passing(error) || !error.is_definite())
                    {
                        cause = Some(error.clone());
                        open.push(at);
                        request.rows.push(row);
                    }
                    outcomes[at] = Some(after(outcomes[at].take(), answer));
                }
                match cause {
                    Some(error) if self.waits_after(&error, &mut attempts).await => {}
                    Some(_) => break,
                    None => attempts.note_success(),
                }
            }
            let outcomes = Vec::from_iter(outcomes.into_iter().flatten());
            let is_refused =
                |one: &RowOutcome| matches!(one, RowOutcome::Failed(error) if error.is_definite());
            match outcomes.first() {
                Some(RowOutcome::Failed(error)) if outcomes.iter().all(is_refused) => {
                    Err(error.clone())
                }
                _ => Ok(outcomes),
            }
        })
    }

    async fn send_rows(
        &self,
        request: InsertRequest,
        attempts: &Attempts<'_>,
    ) -> Result<Vec<RowOutcome>, ClientError> {
        let (node, mut rpc) = attempts.within(self.connection.any_gateway()).await?;
        let (count, mut request) = (request.rows.len(), tonic::Request::new(request));
        request.set_timeout(attempts.left());
        let response = tokio::time::timeout(attempts.left(), rpc.insert(request)).await;
        let response = response.map_err(|_| indeterminate(silent(node)))?;
        let outcomes = response.map_err(write_error_of)?.into_inner().outcomes;
        if outcomes.len() != count {
            return Err(indeterminate(unexpected_response()));
        }
        Ok(outcomes.into_iter().map(outcome_of).collect())
    }
}

/// A failure says nothing about an earlier attempt whose outcome is unknown.
fn after(earlier: Option<RowOutcome>, answer: RowOutcome) -> RowOutcome {
    match (earlier, answer) {
        (Some(RowOutcome::Failed(earlier)), RowOutcome::Failed(error))
            if !earlier.is_definite() =>
        {
            RowOutcome::Failed(indeterminate(error))
        }
        (_, answer) => answer,
    }
}

fn outcome_of(outcome: InsertOutcome) -> RowOutcome {
    match outcome.kind {
        Some(Kind::Stored(ts)) => RowOutcome::Stored { ts: Timestamp(ts) },
        Some(Kind::Duplicate(_)) => RowOutcome::Duplicate,
        Some(Kind::OverLimit(over)) => RowOutcome::OverLimit {
            counter: over.counter,
            remaining: over.remaining,
            message: over.message,
        },
        Some(Kind::Invalid(row)) => {
            RowOutcome::Invalid { sqlstate: row.sqlstate, message: row.message }
        }
        Some(Kind::Failure(failure)) => RowOutcome::Failed(failure_of(failure)),
        None => RowOutcome::Failed(indeterminate(unexpected_response())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorKind;

    #[test]
    fn refusal_after_an_unknown_outcome_leaves_it_unknown() {
        let failed = |kind| RowOutcome::Failed(ClientError::new(kind, "why"));
        let kind = |earlier| match after(Some(failed(earlier)), failed(ErrorKind::Busy)) {
            RowOutcome::Failed(error) => Some(error.kind),
            _ => None,
        };
        assert_eq!(kind(ErrorKind::Indeterminate), Some(ErrorKind::Indeterminate));
        assert_eq!(kind(ErrorKind::Unavailable), Some(ErrorKind::Busy));
    }
}
