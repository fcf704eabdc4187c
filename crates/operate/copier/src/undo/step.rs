//! Decides what becomes of one key.

use crate::tables::{Declared, counted_table};
use isotherm_client::values::{Stored, ValueOp};
use isotherm_client::{Action, Change, Entry};
use isotherm_schema::Tables;
use isotherm_table_writer::{OldRow, RowChange};
use isotherm_types::{Key, Timestamp, ValueKind};

/// What a key needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Verdict {
    /// Nothing: the key has its old row.
    Done,
    /// The key was written after the change, and stays.
    Changed,
    Restore,
    Delete,
    /// The key is [renewed](UndoStep::is_renewed), and the caller wants it to stay.
    Spared,
}

/// A change, compared with the present row of its key.
pub(super) struct UndoStep {
    pub change: Change,
    pub verdict: Verdict,
    /// Whether the deadline of the old row has passed.
    pub has_expired: bool,
    /// Whether the key has its old row only because of a later write.
    pub is_reverted: bool,
    /// The timestamp of the present row, if there is one.
    pub version: Option<Timestamp>,
}

impl UndoStep {
    /// `present` is the row of the key at `now`.
    pub fn new(change: Change, present: Option<&Entry>, now: Timestamp) -> Self {
        let is_over = |row: &Entry| row.expires_at.is_some_and(|deadline| deadline <= now);
        let (old, new) = (change.previous.as_ref(), change.entry.as_ref());
        let has_expired = old.is_some_and(is_over);
        let wanted = old.filter(|_| !has_expired);
        let version = present.map(|row| row.ts);
        // A new row that has expired since was not written by anyone.
        let expected = new.filter(|row| !is_over(row)).map(|row| row.ts);
        let verdict = if content(present) == content(wanted) || content(old) == content(new) {
            Verdict::Done
        } else if version != expected {
            Verdict::Changed
        } else if wanted.is_some() {
            Verdict::Restore
        } else {
            Verdict::Delete
        };
        let is_reverted =
            verdict == Verdict::Done && content(old) != content(new) && version != expected;
        Self { change, verdict, has_expired, is_reverted, version }
    }

    pub fn key(&self) -> &Key {
        &self.change.key
    }

    pub fn is_write(&self) -> bool {
        matches!(self.verdict, Verdict::Restore | Verdict::Delete)
    }

    /// Whether the key is alive only because of the change: without that it would have expired by now.
    pub fn is_renewed(&self) -> bool {
        self.has_expired && matches!(self.verdict, Verdict::Delete | Verdict::Spared)
    }

    /// The row that a step which needs a write puts back; `None` if it deletes its key.
    fn old_row(&self) -> Option<&Entry> {
        self.change.previous.as_ref().filter(|_| !self.has_expired)
    }

    /// Why the tables refuse the old row of a step that needs a write.
    pub fn refusal(&self, declared: &Declared) -> Option<String> {
        let old = self.old_row()?;
        declared.refusal(self.key(), &old.value, old.kind, old.expires_at.is_some())
    }

    /// A step that needs a write as a write by table, if a counter depends on its row.
    pub fn by_table(&self, tables: &Tables) -> Option<RowChange> {
        let table = counted_table(tables, self.key())?;
        // The present row is that of the change, or else the key would stay.
        let old = self.change.entry.clone().filter(|_| self.version.is_some()).map(OldRow::from);
        let new = self.old_row().map(|row| (row.value.clone(), row.kind));
        Some(RowChange { table, key: self.key().clone(), old, new })
    }

    /// The guard and the write of a step that needs a write.
    pub fn actions(&self) -> [Action; 2] {
        let key = self.key().clone();
        let guard = match self.version {
            Some(ts) => Action::check_written_at(key.clone(), ts),
            None => Action::check_absent(key.clone()),
        };
        let Some(old) = self.old_row() else {
            return [guard, Action::delete(key)];
        };
        let value = old.value.clone();
        let write = match (old.kind, old.expires_at) {
            (ValueKind::String, None) => Action::put(key, value),
            (ValueKind::String, Some(deadline)) => Action::put(key, value).expires_at(deadline),
            (kind, expires_at) => {
                Action::value_op(key, ValueOp::Replace(Stored { value, kind, expires_at }))
            }
        };
        [guard, write]
    }
}

/// A row without its timestamp.
fn content(row: Option<&Entry>) -> Option<(&[u8], ValueKind, Option<Timestamp>)> {
    row.map(|row| (&row.value[..], row.kind, row.expires_at))
}
