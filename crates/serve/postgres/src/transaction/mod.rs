//! The transaction of a connection, and the settings that it can undo.
//!
//! Outside a block there is always an implicit transaction, which lasts until [`State::sync`].
//! A snapshot is only a timestamp, so an idle transaction holds nothing in the cluster. Its writes are kept by the session.

#[cfg(test)]
pub(crate) mod tests;

use crate::command::{Command, Control, Modes};
use crate::settings::{NAME_BYTES_MAX, Settings};
use isotherm_gateway::Isolation;
use isotherm_pgtypes::{PgError, SqlState, Zone};
use isotherm_types::Timestamp;
use pgwire::messages::response::TransactionStatus;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const SAVEPOINTS_MAX: usize = 256;

const ISOLATION: &str = "transaction_isolation";
const READ_ONLY: &str = "transaction_read_only";
const DEFAULT_ISOLATION: &str = "default_transaction_isolation";
const DEFAULT_READ_ONLY: &str = "default_transaction_read_only";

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

#[derive(Debug)]
struct Savepoint {
    name: String,
    values: Values,
    /// As in PostgreSQL, this mode returns also when the savepoint is released.
    is_read_only: bool,
}

/// All that a connection remembers, apart from statements, portals and writes.
#[derive(Debug)]
pub(crate) struct State {
    status: TransactionStatus,
    /// The modes are kept apart from `values`, because `RESET ALL` and errors leave them alone.
    isolation: String,
    is_read_only: bool,
    first_query: Option<Timestamp>,
    has_written: bool,
    savepoints: Vec<Savepoint>,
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
            isolation: startup.get(DEFAULT_ISOLATION).to_owned(),
            is_read_only: startup.is_on(DEFAULT_READ_ONLY),
            first_query: None,
            has_written: false,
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
            Control::Begin { tag, modes } => {
                self.set_modes(*modes)?;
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
                    self.release(0);
                    let modes = (self.isolation.clone(), self.is_read_only);
                    self.end(commits);
                    (self.isolation, self.is_read_only) = modes;
                    self.status = TransactionStatus::Transaction;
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
                let (values, is_read_only) = (self.values.clone(), self.is_read_only);
                self.savepoints.push(Savepoint { name: name.clone(), values, is_read_only });
                "SAVEPOINT"
            }
            Control::Release(name) => {
                self.release(self.savepoint("RELEASE SAVEPOINT", name)?);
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
            Control::SetTransaction(modes) => {
                warning = self.require_block("SET TRANSACTION").err();
                self.set_modes(*modes)?;
                "SET"
            }
            Control::SetDefaults { modes, is_local } => {
                if modes.isolation.is_some() {
                    self.set(DEFAULT_ISOLATION, modes.isolation, *is_local)?;
                }
                if let Some(is_read_only) = modes.is_read_only {
                    self.set(DEFAULT_READ_ONLY, Some(on_or_off(is_read_only)), *is_local)?;
                }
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

    /// Ends the transaction after its commit has failed.
    pub(crate) fn abort(&mut self) {
        self.end(false);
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
        !matches!(self.isolation(), Isolation::ReadCommitted)
    }

    pub(crate) fn isolation(&self) -> Isolation {
        match &*self.isolation {
            "repeatable read" => Isolation::RepeatableRead,
            "serializable" => Isolation::Serializable,
            _ => Isolation::ReadCommitted,
        }
    }

    pub(crate) fn is_read_only(&self) -> bool {
        self.is_read_only
    }

    /// To be called before each statement that writes.
    pub(crate) fn admit_write(&mut self) -> Result<(), PgError> {
        if self.is_read_only {
            return Err(SqlState::READ_ONLY_SQL_TRANSACTION.error(format!(
                "cannot write in a read-only transaction: leave out READ ONLY, or set {DEFAULT_READ_ONLY} to off"
            )));
        }
        self.has_written = true;
        Ok(())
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
        match name {
            ISOLATION => return self.isolate(visible.get(name)),
            READ_ONLY => return self.set_read_only(visible.is_on(name)),
            _ => {}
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
        let value = match name {
            ISOLATION => self.isolation.as_str(),
            READ_ONLY => on_or_off(self.is_read_only),
            _ => value,
        };
        Ok((name.to_owned(), value.to_owned()))
    }

    pub(crate) fn all(&self) -> Vec<(String, String)> {
        Settings::names().filter_map(|name| self.show(name).ok()).collect()
    }

    pub(crate) fn zone(&self) -> &Zone {
        self.values.visible.zone()
    }

    pub(crate) fn statement_timeout(&self) -> Option<Duration> {
        self.settings().timeout("statement_timeout")
    }

    pub(crate) fn settings(&self) -> &Settings {
        &self.values.visible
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
        let saved = self.savepoints.iter().map(|own| NAME_BYTES_MAX + own.values.size_bytes());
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
        self.savepoints.iter().rposition(|own| own.name == name).ok_or_else(|| {
            SqlState::INVALID_SAVEPOINT_SPECIFICATION
                .error(format!("savepoint \"{name}\" does not exist"))
        })
    }

    /// Keeps only the first `count` savepoints.
    fn release(&mut self, count: usize) {
        self.is_read_only =
            self.savepoints.get(count).map_or(self.is_read_only, |own| own.is_read_only);
        self.savepoints.truncate(count);
    }

    fn has_begun(&self) -> bool {
        self.first_query.is_some() || self.has_written || !self.savepoints.is_empty()
    }

    fn set_modes(&mut self, modes: Modes) -> Result<(), PgError> {
        modes.isolation.map_or(Ok(()), |level| self.isolate(level))?;
        modes.is_read_only.map_or(Ok(()), |is_read_only| self.set_read_only(is_read_only))
    }

    fn set_read_only(&mut self, is_read_only: bool) -> Result<(), PgError> {
        if self.is_read_only && !is_read_only && self.has_begun() {
            return Err(SqlState::ACTIVE_SQL_TRANSACTION
                .error("transaction read-write mode must be set before any query or savepoint"));
        }
        self.is_read_only = is_read_only;
        Ok(())
    }

    fn isolate(&mut self, level: &str) -> Result<(), PgError> {
        if level != self.isolation && self.has_begun() {
            return Err(SqlState::ACTIVE_SQL_TRANSACTION.error(
                "SET TRANSACTION ISOLATION LEVEL must be called before any query or savepoint",
            ));
        }
        level.clone_into(&mut self.isolation);
        Ok(())
    }

    /// Returns to the settings of the last savepoint, or of the start of the transaction.
    fn undo(&mut self) {
        match self.savepoints.last() {
            Some(saved) => {
                (self.values, self.is_read_only) = (saved.values.clone(), saved.is_read_only)
            }
            None => self.values = Values::of(&self.committed),
        }
    }

    fn end(&mut self, commits: bool) {
        if commits {
            self.committed = self.values.lasting.clone();
        }
        self.savepoints = Vec::new();
        self.undo();
        self.status = TransactionStatus::Idle;
        (self.first_query, self.has_written) = (None, false);
        self.committed.get(DEFAULT_ISOLATION).clone_into(&mut self.isolation);
        self.is_read_only = self.committed.is_on(DEFAULT_READ_ONLY);
    }
}

fn on_or_off(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}
