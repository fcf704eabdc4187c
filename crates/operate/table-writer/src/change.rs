//! Changes of rows, and why they are refused.

use bytes::Bytes;
use isotherm_client::{ClientError, Entry};
use isotherm_pgtypes::{ErrorField, PgError, SqlState};
use isotherm_schema::{Table, Tables};
use isotherm_types::{Key, Timestamp, ValueKind};
use std::sync::Arc;

/// The timestamp of a commit, or why nothing was written. Of the errors, only an indeterminate one may have written.
pub type Outcome = Result<Result<Timestamp, Refusal>, ClientError>;

/// A row as it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldRow {
    /// Its value.
    pub value: Bytes,
    /// Whether that is a string or a hash.
    pub kind: ValueKind,
    /// The change holds only while this is the last write of the key.
    pub written_at: Timestamp,
    /// Its deadline, which an update keeps.
    pub expires_at: Option<Timestamp>,
}

impl From<Entry> for OldRow {
    fn from(Entry { value, kind, ts, expires_at, .. }: Entry) -> Self {
        Self { value, kind, written_at: ts, expires_at }
    }
}

/// An insert, an update or a delete of one row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RowChange {
    /// The name of its table.
    pub table: Arc<str>,
    /// Its whole key.
    pub key: Key,
    /// `None`: the key must be absent.
    pub old: Option<OldRow>,
    /// `None` deletes the row.
    pub new: Option<(Bytes, ValueKind)>,
}

/// A key that was read, and must not have changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadGuard {
    /// The key.
    pub key: Key,
    /// `None`: it was absent.
    pub written_at: Option<Timestamp>,
}

/// Changes that take effect together or not at all.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Commit {
    /// At most one for each key.
    pub changes: Vec<RowChange>,
    /// Of keys that are not changed.
    pub guards: Vec<ReadGuard>,
    /// Whether counters may pass their bounds.
    pub ignores_bounds: bool,
}

/// A counter would pass one of its bounds.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OverLimit {
    /// The name of the counter.
    pub counter: String,
    /// The distance to the bound, as a decimal number. `None`: the table of the bound has no row for the group.
    pub remaining: Option<String>,
    /// A sentence that names the group, the bound and what remains.
    pub message: String,
    /// The position of the first change of that group.
    pub change: usize,
    /// The key of that group.
    pub group: Key,
}

impl OverLimit {
    /// Leaves out all that is stored about the group: its sums, its bound, and whether it has one.
    pub fn conceal(&mut self) {
        self.remaining = None;
        self.message = format!(
            "counter \"{}\" refuses the write: its bound would be passed. Only a user who may read the group is told what remains",
            self.counter
        );
    }
}

/// Why nothing was written. Positions are those of the changes, unless a variant names the guards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// The key of this insert exists.
    Duplicate(usize),
    /// The old row of this change is no longer current.
    Changed(usize),
    /// The key of the guard at this position has changed.
    GuardChanged(usize),
    /// The changes exceed a bound.
    OverLimit(OverLimit),
    /// This change can never be written as it is.
    Invalid(usize, PgError),
    /// Other declarations are in force, by which the write has to be made anew.
    DeclarationsChanged,
}

impl Refusal {
    /// The position of the change that it is about.
    pub fn change(&self) -> Option<usize> {
        match self {
            Self::Duplicate(at) | Self::Changed(at) | Self::Invalid(at, _) => Some(*at),
            Self::OverLimit(limit) => Some(limit.change),
            Self::GuardChanged(_) | Self::DeclarationsChanged => None,
        }
    }

    /// What PostgreSQL would report for the refused `commit`.
    pub fn error(&self, tables: &Tables, commit: &Commit) -> PgError {
        let change = self.change().and_then(|at| commit.changes.get(at));
        let change = change.and_then(|change| Some((tables.get(&change.table)?, change)));
        let conflict = |cause: &str| {
            let why = format!("could not serialize access due to {cause}: repeat the transaction");
            SqlState::SERIALIZATION_FAILURE.error(why)
        };
        match (self, change) {
            (Self::Duplicate(_), Some((table, change))) => duplicate(table, change),
            (Self::OverLimit(limit), change) => {
                let error = SqlState::CHECK_VIOLATION.error(&limit.message);
                let error = error.with(ErrorField::Constraint, &limit.counter);
                change
                    .into_iter()
                    .fold(error, |all, (own, _)| all.with(ErrorField::Table, own.name()))
            }
            (Self::Invalid(_, error), _) => error.clone(),
            (Self::DeclarationsChanged, _) => conflict("a concurrent change of the tables"),
            _ => conflict("concurrent update"),
        }
    }
}

fn duplicate(table: &Table, change: &RowChange) -> PgError {
    let (row, name) =
        (table.decode_lossy(&change.key, b"{}", ValueKind::String), table.primary_key_name());
    let (mut names, mut values) = (Vec::new(), Vec::new());
    for at in table.primary_key() {
        let column = &table.declaration().columns[*at];
        let text = column.kind.spell(&row[*at]).unwrap_or_default();
        names.push(column.name.as_str());
        values.push(String::from_utf8_lossy(&text).into_owned());
    }
    let detail = format!("Key ({})=({}) already exists.", names.join(", "), values.join(", "));
    SqlState::UNIQUE_VIOLATION
        .error(format!("duplicate key value violates unique constraint \"{name}\""))
        .with(ErrorField::Detail, detail)
        .with(ErrorField::Table, table.name())
        .with(ErrorField::Constraint, name)
}
