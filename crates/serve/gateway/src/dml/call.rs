//! What all kinds of writes share: their commits, and what happens between their attempts.

use super::options::{Progress, WriteOptions};
use crate::contention::{Conflict, Contention};
use crate::error::GatewayError;
use crate::execute::Gateway;
use crate::row_queues::Slot;
use isotherm_client::ErrorKind;
use isotherm_pgtypes::{PgError, SqlState};
use isotherm_schema::Tables;
use isotherm_table_writer::{Commit, Refusal};
use isotherm_transport::Principal;
use isotherm_types::{Key, Timestamp};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// A request of a front end.
#[derive(Clone, Copy)]
pub(super) struct Call<'a> {
    pub gateway: &'a Gateway,
    pub options: &'a WriteOptions,
    pub sender: &'a Principal,
}

/// Why an attempt has not committed.
pub(super) enum Setback {
    Failed(GatewayError),
    /// The declarations that this node knows refuse it, and newer ones may not.
    Refused(PgError),
    /// Other declarations are in force.
    Outdated,
    /// This row has changed since it was read.
    Conflict {
        key: Key,
        is_written: bool,
    },
}

impl From<GatewayError> for Setback {
    fn from(error: GatewayError) -> Self {
        Self::Failed(error)
    }
}

impl From<isotherm_client::ClientError> for Setback {
    fn from(error: isotherm_client::ClientError) -> Self {
        Self::Failed(error.into())
    }
}

impl From<PgError> for Setback {
    fn from(error: PgError) -> Self {
        Self::Refused(error)
    }
}

impl From<Setback> for GatewayError {
    fn from(setback: Setback) -> Self {
        let cause = match setback {
            Setback::Failed(error) => return error,
            Setback::Refused(error) => return Self::Statement(error),
            Setback::Outdated => "a concurrent change of the tables",
            Setback::Conflict { .. } => "concurrent update",
        };
        let why = format!("could not serialize access due to {cause}: repeat the transaction");
        Self::Statement(SqlState::SERIALIZATION_FAILURE.error(why))
    }
}

pub(super) fn fail<T>(state: SqlState, why: impl Into<String>) -> Result<T, GatewayError> {
    Err(GatewayError::Statement(state.error(why)))
}

/// Appends a sentence to the message of an error.
pub(super) fn with_note(mut error: GatewayError, note: Option<String>) -> GatewayError {
    let message = match &mut error {
        GatewayError::Denied(message) | GatewayError::NotRead(message) => message,
        GatewayError::Statement(error) => &mut error.message,
        GatewayError::Failed(error) => &mut error.message,
    };
    note.into_iter().for_each(|note| message.extend(["; ", &note]));
    error
}

/// The error of a statement that may have committed parts. After one it is no 40001, which makes frameworks repeat all of it.
pub(super) fn after_parts(setback: Setback, progress: &Progress) -> GatewayError {
    let error = match GatewayError::from(setback) {
        GatewayError::Statement(error)
            if error.state == SqlState::SERIALIZATION_FAILURE && progress.rows() > 0 =>
        {
            let why = error.message.trim_end_matches(": repeat the transaction");
            GatewayError::Statement(SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE.error(why))
        }
        other => other,
    };
    with_note(error, progress.note())
}

/// Whether the rows of a table that were made by the `old` declarations mean the same by the `new` ones. A leader tests their
/// constraints itself, and their counters are added at the commit.
pub(super) fn has_same_rows(table: &str, old: &Tables, new: &Tables) -> bool {
    let [old, new] = [old, new].map(|all| all.get(table).map(|own| own.declaration()));
    old.zip(new).is_some_and(|(old, new)| old.key == new.key && old.columns == new.columns)
}

impl Gateway {
    /// Sends a commit, unless the write has been stopped.
    pub(super) async fn send_commit(
        &self,
        (tables, commit): (&Tables, &Commit),
        progress: &Progress,
        sender: &Principal,
    ) -> Result<Result<Timestamp, Refusal>, GatewayError> {
        let _committing = progress.begin_commit()?;
        match self.commit_rows(tables, commit, sender).await {
            Err(GatewayError::Failed(error)) if error.kind == ErrorKind::Indeterminate => fail(
                SqlState::STATEMENT_COMPLETION_UNKNOWN,
                format!("it is unknown whether the commit has succeeded: {}", error.message),
            ),
            outcome => outcome,
        }
    }
}

/// The attempts of one transaction.
pub(super) struct Attempts {
    /// No attempt begins later.
    deadline: Instant,
    began: Instant,
    contention: Contention,
    slot: Option<Slot>,
}

impl Attempts {
    pub fn new(gateway: &Gateway) -> Self {
        let began = Instant::now();
        let deadline = began + gateway.client.timeout().min(Duration::from_secs(3600));
        Self { deadline, began, contention: Contention::default(), slot: None }
    }

    /// Waits for the other statements of this node that read and change a row. All but one of them would have a conflict.
    pub async fn queue_for(&mut self, gateway: &Gateway, key: &Key) -> Result<(), GatewayError> {
        if self.slot.as_ref().is_none_or(|own| own.key() != key) {
            // With one slot at a time, no two statements wait for each other.
            self.slot = None;
            let slot = timeout_at(self.deadline, gateway.row_queues.take(key)).await;
            let why =
                "too many statements wait for the same row, and nothing was written: try again";
            self.slot = Some(slot.map_err(|_| GatewayError::busy(why))?);
            self.began = Instant::now();
        }
        Ok(())
    }

    /// Waits until the next attempt should begin after a `setback`. Fails with that if there is none.
    pub async fn again(&mut self, gateway: &Gateway, setback: Setback) -> Result<(), GatewayError> {
        match setback {
            _ if Instant::now() >= self.deadline => return Err(setback.into()),
            Setback::Conflict { key, is_written } => {
                let took = self.began.elapsed();
                if is_written {
                    self.queue_for(gateway, &key).await?;
                }
                let conflict = Conflict { row: key, is_written, took };
                self.contention.resolve(gateway, is_written, conflict).await;
            }
            Setback::Outdated => drop(gateway.newest_tables().await?),
            other => return Err(other.into()),
        }
        self.began = Instant::now();
        Ok(())
    }
}
