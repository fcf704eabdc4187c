//! What a front end tells a write, and what it learns.

use crate::error::GatewayError;
use crate::execute::ReadMemory;
use isotherm_pgtypes::{Column, SqlState};
use isotherm_plan::value::Value;
use isotherm_types::{Key, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;

/// The name of [`WriteOptions::in_parts`] on the PostgreSQL port.
pub const IN_PARTS_SETTING: &str = "isotherm.in_parts";

/// What a write depends on beside its text and its parameters.
#[derive(Debug, Clone, Default)]
pub struct WriteOptions {
    /// Only the tables within this prefix exist.
    pub namespace: Key,
    /// The time zone of the session; `None` for UTC.
    pub zone: Option<String>,
    /// `now()`. Without it, that is the first snapshot of the block, or else the clock of this node.
    pub began: Option<Timestamp>,
    /// The snapshot of the block, if the front end has fixed it already.
    pub at: Option<Timestamp>,
    /// Whether a scan or `COPY` outside of a block commits its rows part by part.
    pub in_parts: bool,
    /// Shows how far the write has come, and stops it.
    pub progress: Progress,
}

/// The result of a statement.
#[derive(Default)]
pub struct Written {
    /// Its first words, such as `INSERT` or `CREATE TABLE`.
    pub command: &'static str,
    /// What PostgreSQL answers, such as `INSERT 0 2`.
    pub tag: String,
    /// The number of rows that it has written or selected.
    pub count: u64,
    /// Empty if it returns no rows.
    pub columns: Vec<Column>,
    /// All rows that it returns.
    pub rows: Vec<Vec<Value>>,
    /// What its sender should know.
    pub notices: Vec<String>,
    /// The timestamp of its commit, or of that of its last part. `None` in a block, and if it has written nothing.
    pub at: Option<Timestamp>,
    /// Covers the rows.
    pub memory: Option<ReadMemory>,
}

/// How far a write has come. Its clones share that.
#[derive(Debug, Clone, Default)]
pub struct Progress(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    is_stopped: bool,
    is_committing: bool,
    /// The rows that parts have committed.
    rows: u64,
    /// Where the last part has ended, as the end of a sentence.
    place: String,
    /// Whether a declaration is being changed.
    is_defining: bool,
    has_defined: bool,
}

/// Lasts while a commit is in flight.
pub(super) struct Committing<'a>(&'a Progress);

impl Drop for Committing<'_> {
    fn drop(&mut self) {
        self.0.0.lock().is_committing = false;
    }
}

impl Progress {
    /// The progress of a write that has not begun.
    pub fn new() -> Self {
        Self::default()
    }

    /// Prepares it for the next statement.
    pub fn reset(&self) {
        *self.0.lock() = State::default();
    }

    /// Lets the write fail instead of sending another commit.
    pub fn stop(&self) {
        self.0.lock().is_stopped = true;
    }

    /// Whether a commit is in flight, so that dropping the write now would leave its outcome unknown.
    pub fn is_committing(&self) -> bool {
        self.0.lock().is_committing
    }

    /// The number of rows that parts have committed.
    pub fn rows(&self) -> u64 {
        self.0.lock().rows
    }

    /// Whether something stays although the write fails: a part, or a changed declaration.
    pub fn has_effects(&self) -> bool {
        let state = self.0.lock();
        state.rows > 0 || state.has_defined || state.is_defining
    }

    /// A sentence on what stays if the write ends now. The errors of the gateway contain it already.
    pub fn note(&self) -> Option<String> {
        match &*self.0.lock() {
            State { is_defining: true, .. } => {
                Some("the statement may have taken effect: repeat it to be sure".to_owned())
            }
            State { rows: 0, .. } => None,
            State { rows, place, .. } => {
                Some(format!("{rows} rows are written in parts and stay{place}"))
            }
        }
    }

    pub(super) fn begin_commit(&self) -> Result<Committing<'_>, GatewayError> {
        let mut state = self.0.lock();
        if state.is_stopped {
            let why = "the statement was cancelled before its commit";
            return Err(GatewayError::Statement(SqlState::QUERY_CANCELED.error(why)));
        }
        state.is_committing = true;
        Ok(Committing(self))
    }

    pub(super) fn add_part(&self, rows: u64, place: String) {
        let mut state = self.0.lock();
        (state.rows, state.place) = (state.rows + rows, place);
    }

    pub(super) fn begin_definition(&self) {
        self.0.lock().is_defining = true;
    }

    pub(super) fn end_definition(&self, has_succeeded: bool) {
        let mut state = self.0.lock();
        (state.is_defining, state.has_defined) = (false, state.has_defined || has_succeeded);
    }
}
