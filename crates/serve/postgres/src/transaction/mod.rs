//! The transaction of a connection, and the settings that it can undo.
//!
//! Outside a block there is always an implicit transaction, which lasts until [`State::sync`].
//! A snapshot is only a timestamp, so an idle transaction holds nothing in the cluster.

#[cfg(test)]
pub(crate) mod tests;

use crate::command::{Command, Control};
use crate::settings::{NAME_BYTES_MAX, Settings};
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_types::Timestamp;
use pgwire::messages::response::TransactionStatus;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SAVEPOINTS_MAX: usize = 256;

const ISOLATION: &str = "transaction_isolation";

/// What a [`Control`] has done.
#[derive(Debug)]
pub(crate) struct Applied {
    pub tag: &'static str,
    pub warning: Option<PgError>,
    /// A transaction has ended, so its portals close.
    pub has_ended: bool,
}

/// The settings at one point of a transaction. Most transactions change none, and copy none.
#[derive(Debug, Clone)]
struct Values {
    visible: Arc<Settings>,
    /// The settings that a commit keeps: the visible ones without `SET LOCAL`.
    lasting: Arc<Settings>,
}

impl Values {
    fn of(settings: &Arc<Settings>) -> Self {
        Self { visible: settings.clone(), lasting: settings.clone() }
    }

    fn size_bytes(&self) -> usize {
        self.visible.size_bytes() + self.lasting.size_bytes()
    }
}

/// All that a connection remembers, apart from statements and portals.
#[derive(Debug)]
pub(crate) struct State {
    status: TransactionStatus,
    /// Kept apart from `values`, because `RESET ALL` and errors leave it alone.
    isolation: String,
    first_query: Option<Timestamp>,
    savepoints: Vec<(String, Values)>,
    values: Values,
    committed: Arc<Settings>,
    startup: Arc<Settings>,
    told: Option<Arc<Settings>>,
}

impl State {
    /// Fails if the startup message has a setting that `SET` would refuse.
    pub(crate) fn new(user: &str, startup: &BTreeMap<String, String>) -> Result<Self, PgError> {
        let startup = Arc::new(Settings::new(user, startup)?);
        Ok(Self {
            status: TransactionStatus::Idle,
            isolation: startup.get("default_transaction_isolation").to_owned(),
            first_query: None,
            savepoints: Vec::new(),
            values: Values::of(&startup),
            committed: startup.clone(),
            startup,
            told: None,
        })
    }

    /// In a failed transaction, refuses all but the ways out of it.
    pub(crate) fn admit(&self, command: &Command) -> Result<(), PgError> {
        match command {
            Command::Empty | Command::Control(Control::End { .. } | Control::RollbackTo(_)) => {
                Ok(())
            }
            _ if self.status != TransactionStatus::Error => Ok(()),
            _ => Err(SqlState::IN_FAILED_SQL_TRANSACTION.error(
                "current transaction is aborted, commands ignored until end of transaction block",
            )),
        }
    }

    /// Runs a command that was admitted.
    pub(crate) fn apply(&mut self, control: &Control) -> Result<Applied, PgError> {
        let mut warning = None;
        let tag = match control {
            Control::Begin { tag, isolation } => {
                isolation.map_or(Ok(()), |level| self.isolate(level))?;
                if self.is_in_block() {
                    warning = Some(
                        SqlState::ACTIVE_SQL_TRANSACTION
                            .error("there is already a transaction in progress"),
                    );
                }
                self.status = TransactionStatus::Transaction;
                tag
            }
            Control::End { commits, chains } => {
                let commits = *commits && self.status != TransactionStatus::Error;
                if *chains {
                    self.require_block("AND CHAIN")?;
                    let isolation = self.isolation.clone();
                    self.end(commits);
                    (self.status, self.isolation) = (TransactionStatus::Transaction, isolation);
                } else {
                    if !self.is_in_block() {
                        warning = Some(
                            SqlState::NO_ACTIVE_SQL_TRANSACTION
                                .error("there is no transaction in progress"),
                        );
                    }
                    self.end(commits);
                }
                if commits { "COMMIT" } else { "ROLLBACK" }
            }
            Control::Savepoint(name) => {
                self.require_block("SAVEPOINT")?;
                if self.savepoints.len() == SAVEPOINTS_MAX {
                    return Err(SqlState::PROGRAM_LIMIT_EXCEEDED.error(format!(
                        "a transaction has at most {SAVEPOINTS_MAX} savepoints: RELEASE some"
                    )));
                }
                self.savepoints.push((name.clone(), self.values.clone()));
                "SAVEPOINT"
            }
            Control::Release(name) => {
                self.savepoints.truncate(self.savepoint("RELEASE SAVEPOINT", name)?);
                "RELEASE"
            }
            Control::RollbackTo(name) => {
                self.savepoints.truncate(self.savepoint("ROLLBACK TO SAVEPOINT", name)? + 1);
                self.undo();
                self.status = TransactionStatus::Transaction;
                "ROLLBACK"
            }
            Control::Set { name, value, is_local } => {
                if *is_local {
                    warning = self.require_block("SET LOCAL").err();
                }
                self.set(name, value.as_deref(), *is_local)?;
                "SET"
            }
            Control::SetTransaction(isolation) => {
                warning = self.require_block("SET TRANSACTION").err();
                isolation.map_or(Ok(()), |level| self.isolate(level))?;
                "SET"
            }
            Control::Reset(name) => {
                match name {
                    Some(name) => self.set(name, None, false)?,
                    None => self.values = Values::of(&self.startup),
                }
                "RESET"
            }
            Control::Nothing(tag) => *tag,
        };
        let warning = warning.filter(|_| self.values.visible.get("client_min_messages") != "error");
        Ok(Applied { tag, warning, has_ended: matches!(control, Control::End { .. }) })
    }

    /// To be called after any error.
    pub(crate) fn fail(&mut self) {
        if self.is_in_block() {
            self.undo();
            self.status = TransactionStatus::Error;
        } else {
            self.end(false);
        }
    }

    /// Commits the implicit transaction, at the end of a simple query and at Sync.
    pub(crate) fn sync(&mut self) {
        if !self.is_in_block() {
            self.end(true);
        }
    }

    pub(crate) fn status(&self) -> TransactionStatus {
        self.status
    }

    /// Returns to the state of a new connection.
    pub(crate) fn discard_all(&mut self) -> Result<(), PgError> {
        if self.is_in_block() {
            return Err(SqlState::ACTIVE_SQL_TRANSACTION
                .error("DISCARD ALL cannot run inside a transaction block"));
        }
        self.values = Values::of(&self.startup);
        self.end(true);
        Ok(())
    }

    /// The timestamp at which the next query must read. Without one, the query takes a new timestamp.
    pub(crate) fn snapshot(&self) -> Option<Timestamp> {
        self.first_query.filter(|_| self.keeps_snapshot())
    }

    pub(crate) fn keeps_snapshot(&self) -> bool {
        matches!(&*self.isolation, "repeatable read" | "serializable")
    }

    pub(crate) fn savepoints(&self) -> usize {
        self.savepoints.len()
    }

    /// The timestamp of the transaction's first query, which `now()` keeps returning.
    pub(crate) fn began(&self) -> Option<Timestamp> {
        self.first_query
    }

    pub(crate) fn note_query(&mut self, at: Timestamp) {
        self.first_query.get_or_insert(at);
    }

    /// Does what `set_config` does. Without a value, the setting returns to that of the startup message.
    pub(crate) fn set(
        &mut self,
        name: &str,
        value: Option<&str>,
        is_local: bool,
    ) -> Result<(), PgError> {
        let (name, first) = self.startup.show(name)?;
        let mut visible = Settings::clone(&self.values.visible);
        visible.set(name, value.unwrap_or(first))?;
        if name == ISOLATION {
            return self.isolate(visible.get(name));
        }
        if !is_local {
            Arc::make_mut(&mut self.values.lasting).set(name, visible.get(name))?;
        }
        self.values.visible = Arc::new(visible);
        Ok(())
    }

    /// The name of the column of `SHOW`, and the value.
    pub(crate) fn show(&self, name: &str) -> Result<(String, String), PgError> {
        let (name, value) = self.values.visible.show(name)?;
        Ok((name.to_owned(), if name == ISOLATION { &self.isolation } else { value }.to_owned()))
    }

    pub(crate) fn all(&self) -> Vec<(String, String)> {
        Settings::names().filter_map(|name| self.show(name).ok()).collect()
    }

    pub(crate) fn zone(&self) -> &Zone {
        self.values.visible.zone()
    }

    pub(crate) fn statement_timeout(&self) -> Option<Duration> {
        self.values.visible.statement_timeout()
    }

    /// The messages ParameterStatus that are due: all at first, and then those of changed values.
    pub(crate) fn take_reports(&mut self) -> Vec<(String, String)> {
        match self.told.replace(self.values.visible.clone()) {
            Some(told) if Arc::ptr_eq(&told, &self.values.visible) => Vec::new(),
            told => self.values.visible.reports(told.as_deref()),
        }
    }

    /// The memory that it would take if no settings were shared.
    pub(crate) fn size_bytes(&self) -> usize {
        let saved = self.savepoints.iter().map(|(_, values)| NAME_BYTES_MAX + values.size_bytes());
        saved.sum::<usize>()
            + self.values.size_bytes()
            + self.committed.size_bytes()
            + self.startup.size_bytes()
    }

    fn is_in_block(&self) -> bool {
        self.status != TransactionStatus::Idle
    }

    fn require_block(&self, what: &str) -> Result<(), PgError> {
        if self.is_in_block() {
            return Ok(());
        }
        Err(SqlState::NO_ACTIVE_SQL_TRANSACTION
            .error(format!("{what} can only be used in transaction blocks")))
    }

    fn savepoint(&self, command: &str, name: &str) -> Result<usize, PgError> {
        self.require_block(command)?;
        self.savepoints.iter().rposition(|(saved, _)| saved == name).ok_or_else(|| {
            SqlState::INVALID_SAVEPOINT_SPECIFICATION
                .error(format!("savepoint \"{name}\" does not exist"))
        })
    }

    fn isolate(&mut self, level: &str) -> Result<(), PgError> {
        if level != self.isolation && (self.first_query.is_some() || !self.savepoints.is_empty()) {
            return Err(SqlState::ACTIVE_SQL_TRANSACTION.error(
                "SET TRANSACTION ISOLATION LEVEL must be called before any query or savepoint",
            ));
        }
        level.clone_into(&mut self.isolation);
        Ok(())
    }

    /// Returns to the settings of the last savepoint, or of the start of the transaction.
    fn undo(&mut self) {
        let saved = self.savepoints.last().map(|(_, values)| values.clone());
        self.values = saved.unwrap_or_else(|| Values::of(&self.committed));
    }

    fn end(&mut self, commits: bool) {
        if commits {
            self.committed = self.values.lasting.clone();
        }
        self.savepoints = Vec::new();
        self.undo();
        self.status = TransactionStatus::Idle;
        self.first_query = None;
        self.committed.get("default_transaction_isolation").clone_into(&mut self.isolation);
    }
}
