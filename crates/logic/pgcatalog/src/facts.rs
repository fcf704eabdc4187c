//! What the caller knows, and what it is told.

use isotherm_pgtypes::{Column, Datum, Zone};
use isotherm_types::Timestamp;
use std::collections::BTreeMap;

/// What the catalog is built from. It holds only what the user may see.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    /// The only role, which owns everything.
    pub user: String,
    /// The only database.
    pub database: String,
    /// Of this connection.
    pub pid: i32,
    /// For `now()`.
    pub now: Timestamp,
    /// Of the session.
    pub zone: Zone,
    /// Names and values, as `SHOW ALL` has them.
    pub settings: Vec<(String, String)>,
    /// The connections of the same user at this node, including this one.
    pub backends: Vec<Backend>,
    /// The columns of each table.
    pub tables: BTreeMap<String, Vec<Column>>,
}

/// A row of `pg_stat_activity`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backend {
    /// Its process id.
    pub pid: i32,
    /// Who has logged in.
    pub user: String,
    /// As the client has named it.
    pub database: String,
}

/// What a statement gives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outcome {
    /// Its result.
    pub rows: Vec<Vec<Datum>>,
    /// The caller applies them in their order.
    pub effects: Vec<Effect>,
}

/// What a function does beside returning a value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// `set_config`.
    Set {
        /// Of the setting.
        name: String,
        /// `None` resets it.
        value: Option<String>,
        /// It ends with the transaction.
        is_local: bool,
    },
    /// `pg_cancel_backend`. The caller fails the statement unless it reaches a connection of the same user.
    Cancel(i32),
    /// `pg_terminate_backend`, likewise.
    Terminate(i32),
}
