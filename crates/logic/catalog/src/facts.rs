//! What the caller knows, and what it is told.

use isotherm_pgtypes::{Column, Datum, Zone};
use isotherm_types::Timestamp;
use std::collections::HashMap;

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
    /// `None` until [`Outcome::NeedsTables`] asks for them.
    pub tables: Option<Vec<String>>,
    /// Of the tables that [`Outcome::NeedsColumns`] has asked for.
    pub columns: HashMap<String, Vec<Column>>,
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

/// The rows of a statement, or what the caller adds to the facts before it runs the statement again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The caller applies the effects in their order.
    Rows(Vec<Vec<Datum>>, Vec<Effect>),
    /// [`Facts::tables`].
    NeedsTables,
    /// An entry in [`Facts::columns`] for each of these tables, even if it has no rows any more.
    NeedsColumns(Vec<String>),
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
