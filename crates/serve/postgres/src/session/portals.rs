//! Prepared statements and portals, within their limits. A cursor is a portal that `DECLARE` has made.

use super::rows::Suspended;
use crate::command::Command;
use isotherm_gateway::PreparedWrite;
use isotherm_memory::BytesHeld;
use isotherm_pgtypes::{Column, Datum, Description, PgError, SqlState, Type, WireFormat};
use std::collections::HashMap;
use std::mem;
use std::sync::Arc;

/// Most named statements of a connection, and most named portals.
const NAMES_MAX: usize = 1000;
/// Most of those portals that may still have rows.
const UNFINISHED_MAX: usize = 16;
/// Memory of a statement or a portal, beside its texts.
const ENTRY_BYTES: usize = 384;
/// Memory that belongs to the connection itself, so an unnamed statement of this size is never refused.
const OWN_BYTES: usize = 16 << 10;
/// One connection may have the node's memory for prepared statements divided by this number.
const SHARES: usize = 4;

pub(super) struct Prepared {
    pub command: Command,
    pub text_bytes: usize,
    /// The columns are those of the query within the command.
    pub description: Description,
    /// Whether it is a simple query, which is not described in advance.
    pub is_simple: bool,
    /// The plan of a write that is not simple.
    pub write: Option<PreparedWrite>,
}

fn column_bytes(columns: &[Column]) -> usize {
    size_of_val(columns) + columns.iter().map(|column| column.name.len()).sum::<usize>()
}

impl Prepared {
    pub fn simple(command: Command, text: &str) -> Self {
        let description = Description::default();
        Self { command, text_bytes: text.len(), description, is_simple: true, write: None }
    }

    fn size_bytes(&self, name: &str) -> usize {
        let Description { parameters, columns } = &self.description;
        ENTRY_BYTES
            + name.len()
            + self.text_bytes
            + parameters.len() * size_of::<Type>()
            + column_bytes(columns)
            + self.write.as_ref().map_or(0, PreparedWrite::size_bytes)
    }
}

pub(super) struct Portal {
    pub statement: Arc<Prepared>,
    pub values: Vec<Datum>,
    /// `None` if the portal returns no rows, or if its columns are not known yet.
    pub columns: Option<Vec<Column>>,
    /// One format for all columns, or one for each.
    pub formats: Vec<WireFormat>,
    pub progress: PortalState,
    /// The tag of a write that has run, which follows its last row.
    pub tag: String,
    pub lifetime: PortalLifetime,
    /// The number of savepoints that are older than the portal.
    pub savepoints: usize,
}

pub(super) enum PortalState {
    New,
    /// The portal has started, and has these rows left.
    Running(Option<Suspended>),
    /// A `FETCH` that has returned this number of rows.
    Fetched(u64),
    /// The portal has failed, or was a command without rows.
    Spent,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PortalLifetime {
    Transaction,
    /// The cursor was declared `WITH HOLD` in the current transaction.
    IfCommitted,
    Session,
}

impl Portal {
    pub fn new(statement: Arc<Prepared>) -> Self {
        let (values, formats) = (Vec::new(), vec![WireFormat::Text]);
        Self {
            statement,
            values,
            columns: None,
            formats,
            progress: PortalState::New,
            tag: String::new(),
            lifetime: PortalLifetime::Transaction,
            savepoints: 0,
        }
    }

    /// Spends a portal that runs only once, and returns its parameters.
    pub fn begin(&mut self, name: &str) -> Result<Vec<Datum>, PgError> {
        match mem::replace(&mut self.progress, PortalState::Spent) {
            PortalState::New => Ok(mem::take(&mut self.values)),
            _ => Err(spent(name)),
        }
    }

    fn size_bytes(&self, name: &str) -> usize {
        let values = size_of_val(&self.values[..])
            + self.values.iter().map(Datum::heap_bytes).sum::<usize>();
        self.statement.size_bytes(name) + values + self.columns.as_deref().map_or(0, column_bytes)
    }
}

/// The prepared statements and portals of one connection. The unnamed ones have the empty name.
pub(super) struct Portals {
    statements: HashMap<String, Arc<Prepared>>,
    statement_bytes: usize,
    pub open: HashMap<String, Portal>,
    memory: BytesHeld,
}

/// Fails if `name` is one too many beside the `others`.
fn check_count<'a>(
    others: impl Iterator<Item = &'a String>,
    name: &str,
    max: usize,
    what: &str,
) -> Result<(), PgError> {
    if name.is_empty() || others.filter(|other| !other.is_empty()).count() < max {
        return Ok(());
    }
    Err(SqlState::PROGRAM_LIMIT_EXCEEDED
        .error(format!("a connection can have {max} {what}: close some")))
}

pub(super) fn spent(name: &str) -> PgError {
    SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE
        .error(format!("portal \"{name:.100}\" has ended or failed: run its statement again"))
}

fn no_portal(name: &str) -> PgError {
    SqlState::INVALID_CURSOR_NAME.error(format!("cursor \"{name:.100}\" does not exist"))
}

impl Portals {
    pub fn new(memory: BytesHeld) -> Self {
        Self { statements: HashMap::new(), statement_bytes: 0, open: HashMap::new(), memory }
    }

    fn charged_bytes(&self, more: usize) -> usize {
        let portals: usize = self.open.iter().map(|(name, portal)| portal.size_bytes(name)).sum();
        (self.statement_bytes + portals + more).saturating_sub(OWN_BYTES)
    }

    /// Records the memory that the session holds now, including `other` bytes.
    pub fn settle(&mut self, other: usize) {
        self.memory.set(self.charged_bytes(other));
    }

    fn reserve(&mut self, name: &str, more: usize) -> Result<(), PgError> {
        let bytes = self.charged_bytes(more);
        let lacking = bytes.saturating_sub(self.memory.bytes());
        if lacking == 0
            || name.is_empty() && more <= OWN_BYTES
            || bytes <= self.memory.budget().bytes_max() / SHARES && self.memory.try_grow(lacking)
        {
            return Ok(());
        }
        Err(SqlState::OUT_OF_MEMORY.error("prepared statements and portals take too much memory: close some, for example with DEALLOCATE ALL, or give the node more memory"))
    }

    pub fn statement(&self, name: &str) -> Result<Arc<Prepared>, PgError> {
        let unknown = || {
            SqlState::INVALID_SQL_STATEMENT_NAME
                .error(format!("prepared statement \"{name:.100}\" does not exist"))
        };
        self.statements.get(name).cloned().ok_or_else(unknown)
    }

    pub fn prepare(&mut self, name: String, statement: Prepared) -> Result<(), PgError> {
        if self.statements.contains_key(&name) {
            return Err(SqlState::DUPLICATE_PREPARED_STATEMENT
                .error(format!("prepared statement \"{name:.100}\" already exists")));
        }
        check_count(self.statements.keys(), &name, NAMES_MAX, "prepared statements")?;
        let bytes = statement.size_bytes(&name);
        self.reserve(&name, bytes)?;
        self.statement_bytes += bytes;
        self.statements.insert(name, statement.into());
        Ok(())
    }

    pub fn deallocate(&mut self, name: &str) {
        self.statement_bytes -= self.statements.remove(name).map_or(0, |own| own.size_bytes(name));
    }

    /// Drops all prepared statements but the unnamed one.
    pub fn deallocate_all(&mut self) {
        self.statements = HashMap::from_iter(self.statements.remove_entry(""));
        self.statement_bytes = self.statements.get("").map_or(0, |own| own.size_bytes(""));
    }

    pub fn portal(&self, name: &str) -> Result<&Portal, PgError> {
        self.open.get(name).ok_or_else(|| no_portal(name))
    }

    pub fn portal_mut(&mut self, name: &str) -> Result<&mut Portal, PgError> {
        self.open.get_mut(name).ok_or_else(|| no_portal(name))
    }

    /// Adds a portal. Only the unnamed one can be replaced.
    pub fn add(&mut self, name: String, portal: Portal) -> Result<(), PgError> {
        if name.is_empty() {
            self.open.remove("");
        } else if self.open.contains_key(&name) {
            return Err(
                SqlState::DUPLICATE_CURSOR.error(format!("cursor \"{name:.100}\" already exists"))
            );
        }
        let unfinished = self.open.iter().filter(|(_, own)| {
            matches!(own.progress, PortalState::New | PortalState::Running(Some(_)))
        });
        check_count(
            unfinished.map(|(name, _)| name),
            &name,
            UNFINISHED_MAX,
            "cursors and portals with unread rows",
        )?;
        check_count(self.open.keys(), &name, NAMES_MAX, "cursors and portals")?;
        self.reserve(&name, portal.size_bytes(&name))?;
        self.open.insert(name, portal);
        Ok(())
    }

    /// Called when the number of savepoints has dropped to `savepoints`. A rollback closes the portals that are younger than
    /// the last of them.
    pub fn keep_savepoints(&mut self, savepoints: usize, is_rollback: bool) {
        self.open.retain(|_, portal| {
            portal.savepoints = portal.savepoints.min(savepoints);
            !is_rollback || portal.savepoints < savepoints
        });
    }

    pub fn end_transaction(&mut self, is_committed: bool) {
        self.open.retain(|_, portal| {
            if is_committed && portal.lifetime == PortalLifetime::IfCommitted {
                portal.lifetime = PortalLifetime::Session;
            }
            portal.lifetime == PortalLifetime::Session
        });
    }
}
