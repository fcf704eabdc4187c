//! The input of the interpreter, and its output.

use isotherm_pgtypes::{Column, Datum, TableRules, Zone};
use isotherm_types::Timestamp;
use std::collections::BTreeMap;

/// What the catalog is built from. It holds only what the user may see.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The only role, which owns everything.
    pub user: String,
    /// The only database.
    pub database: String,
    /// The process id of this connection.
    pub pid: i32,
    /// The value of `now()`.
    pub now: Timestamp,
    /// The time zone of the session.
    pub zone: Zone,
    /// Names and values, as `SHOW ALL` has them.
    pub settings: Vec<(String, String)>,
    /// The connections of the same user at this node, including this one.
    pub backends: Vec<Backend>,
    /// The columns of each table.
    pub tables: BTreeMap<String, Vec<Column>>,
    /// The rules of those tables.
    pub rules: BTreeMap<String, TableRules>,
}

/// A row of `pg_stat_activity`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// Its process id.
    pub pid: i32,
    /// The user who has logged in.
    pub user: String,
    /// The database, as the client has named it.
    pub database: String,
}

/// The result of a statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// The rows of the result.
    pub rows: Vec<Vec<Datum>>,
    /// The effects of its functions, which the caller applies in order.
    pub effects: Vec<Effect>,
}

/// What a function does beside returning a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// `set_config`.
    Set {
        /// The name of the setting.
        name: String,
        /// The new value; `None` resets the setting.
        value: Option<String>,
        /// Whether the change ends with the transaction.
        is_local: bool,
    },
    /// `pg_cancel_backend`. The caller fails the statement unless it reaches a connection of the same user.
    Cancel(i32),
    /// `pg_terminate_backend`, which the caller treats like `Cancel`.
    Terminate(i32),
}
