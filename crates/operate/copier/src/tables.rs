//! What the commands that write many rows have to know of the declared tables (ADR 0078).
//!
//! Only an administrator may read the declarations, and write the rows that a counter depends on. For other users, the leaders
//! refuse such a row when it arrives.

use isotherm_client::{Client, ClientError, ErrorKind};
use isotherm_net::Role;
use isotherm_pgtypes::SqlState;
use isotherm_schema::{Table, Tables};
use isotherm_table_writer::DefineError;
use isotherm_types::{KeyRange, ValueKind};
use std::sync::Arc;

/// The declared tables; none if `client` may not read them.
pub async fn declared(client: &Client) -> Result<Tables, ClientError> {
    // The audit log would have a refusal for each command.
    let is_limited = isotherm_net::own_token().is_none()
        && isotherm_net::own_identity().is_some_and(|own| own.role == Role::Client);
    if is_limited {
        return Ok(Tables::default());
    }
    match client.admin().declarations().await {
        Err(error) if error.kind == ErrorKind::Condition => Ok(Tables::default()),
        settings => Ok(Tables::of_settings(&settings?)),
    }
}

/// Why `tables` would refuse this row, also if it is written by table.
pub fn refusal(
    tables: &Tables,
    key: &[u8],
    value: &[u8],
    kind: ValueKind,
    expires: bool,
) -> Option<String> {
    if let Some(table) = counted_table(tables, key).filter(|_| expires) {
        return Some(format!(
            "a counter depends on the rows of the table {table}, so they cannot expire"
        ));
    }
    tables.check(key, value, kind).err().map(|violation| violation.message)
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
