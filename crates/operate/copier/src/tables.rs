//! What the commands that write many rows have to know of the declared tables (ADR 0078).
//!
//! Only an administrator may write the rows that a counter depends on. Other users learn the tables that they may write, so that
//! their commands refuse such a row before the first write.

use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_net::Role;
use isotherm_pgtypes::SqlState;
use isotherm_schema::{Table, Tables};
use isotherm_table_writer::DefineError;
use isotherm_types::{KeyRange, ValueKind};
use std::sync::Arc;

/// The declared tables, as far as a client may write them.
#[derive(Default)]
pub struct Declared {
    /// An administrator gets all tables, and the bounds of their counters.
    pub tables: Tables,
    /// The names of the tables whose rows the client may change only with SQL.
    barred: Vec<String>,
}

impl Declared {
    /// What the meta service tells `client`.
    pub async fn read(client: &Client) -> Result<Self, ClientError> {
        // The audit log would have a refusal for each command.
        let is_limited = isotherm_net::own_token().is_none()
            && isotherm_net::own_identity().is_some_and(|own| own.role == Role::Client);
        if !is_limited {
            match client.admin().declarations().await {
                Err(error) if error.kind == ErrorKind::Condition => {}
                all => return Ok(Self { tables: Tables::of_settings(&all?), barred: Vec::new() }),
            }
        }
        match client.admin().writable_declarations().await {
            Ok((settings, barred)) => Ok(Self { tables: Tables::of_settings(&settings), barred }),
            // A meta service that refuses this call is of a cluster version that checks no writes.
            Err(error) if error.kind == ErrorKind::Condition => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    /// Whether the client may change the rows of this table only with SQL.
    pub(crate) fn is_barred(&self, table: &str) -> bool {
        self.barred.iter().any(|own| own == table)
    }

    /// The parts of `span` in which [`Self::barrier`] can refuse a key.
    pub(crate) fn barred_within(&self, span: &KeyRange) -> Vec<KeyRange> {
        let tables = self.barred.iter().filter_map(|name| self.tables.get(name));
        tables.filter_map(|own| KeyRange::prefix(&own.key().prefix()).intersect(span)).collect()
    }

    /// Why the client may not change this key with a command, although its rights cover it.
    pub(crate) fn barrier(&self, key: &[u8]) -> Option<String> {
        let counter = self.tables.counter_of_key(key).map(|(table, _)| table);
        let mut names = self.tables.of_key(key).chain(counter).map(Table::name);
        let name = names.find(|name| self.is_barred(name))?;
        Some(format!(
            "a counter depends on the table {name}, so this command needs the role admin there: use COPY, INSERT, UPDATE or DELETE FROM {name}"
        ))
    }

    /// Why this row would be refused, also if it is written by table.
    pub fn refusal(
        &self,
        key: &[u8],
        value: &[u8],
        kind: ValueKind,
        expires: bool,
    ) -> Option<String> {
        if let Some(table) = counted_table(&self.tables, key).filter(|_| expires) {
            return Some(format!(
                "a counter depends on the rows of the table {table}, so they cannot expire"
            ));
        }
        let misfit = || self.tables.check(key, value, kind).err().map(|own| own.message);
        self.barrier(key).or_else(misfit)
    }
}

/// The name of the table of a row that has to be written by table.
pub(crate) fn counted_table(tables: &Tables, key: &[u8]) -> Option<Arc<str>> {
    tables.of_key(key).find(|table| feeds_counter(tables, table)).map(|table| table.name().into())
}

/// The tables that can have keys in `span`.
pub(crate) fn within<'t>(tables: &'t Tables, span: &KeyRange) -> impl Iterator<Item = &'t Table> {
    tables.iter().filter(move |table| KeyRange::prefix(&table.key().prefix()).overlaps(span))
}

/// Whether writes of `table` have to change a counter.
pub(crate) fn feeds_counter(tables: &Tables, table: &Table) -> bool {
    !tables.groupings(table.name()).is_empty()
}

/// Whether a leader has refused a plain write because a counter depends on its key.
pub(crate) fn needs_write_by_table(error: &ClientError) -> bool {
    error.last_violation().is_some_and(|rule| rule.sqlstate == SqlState::WRONG_OBJECT_TYPE.0)
}

pub(crate) fn client_error(error: DefineError) -> ClientError {
    match error {
        DefineError::Failed(error) => error,
        DefineError::Statement(error) => ClientError::new(ErrorKind::Condition, error.message),
    }
}
