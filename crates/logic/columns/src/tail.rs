//! The changes of some keys, in the order of apply.
//!
//! That is not the order of their timestamps: a transaction commits below later writes, and a row expires at its deadline,
//! whenever it is swept. Only the changes of one key ascend.

use crate::budget::{CacheBudget, Charge};
use crate::rows::Rows;
use crate::source::RowVersion;
use isotherm_types::{RowChange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A copy of a change, because the original can keep a whole message in memory.
#[derive(Clone)]
pub(crate) struct TailChange {
    /// Stored outside of `row`, because each read passes over all timestamps of a tail.
    pub ts: Timestamp,
    row: Arc<NewRow>,
}

struct NewRow {
    /// The key, and then the new value.
    bytes: Box<[u8]>,
    key_bytes: usize,
    /// `None` for a delete.
    new: Option<(ValueKind, Option<Timestamp>)>,
    _charge: Charge,
}

impl TailChange {
    /// `None` if the budget has no memory for the copy.
    pub fn copy(change: &RowChange, budget: &Arc<CacheBudget>) -> Option<Self> {
        let parts = [&change.key[..], change.new.as_deref().unwrap_or_default()];
        let charge = budget.charge(
            size_of::<NewRow>() + 3 * size_of::<Self>() + parts[0].len() + parts[1].len(),
        )?;
        let new = change.new.as_ref().map(|_| (change.new_kind, change.expires_at));
        let row = NewRow {
            bytes: parts.concat().into(),
            key_bytes: change.key.len(),
            new,
            _charge: charge,
        };
        Some(Self { ts: change.ts, row: Arc::new(row) })
    }

    pub fn key(&self) -> &[u8] {
        &self.row.bytes[..self.row.key_bytes]
    }
}

/// The changes of a span. A clone is cheap, and does not see later changes.
#[derive(Clone, Default)]
pub(crate) struct Tail {
    /// `None` while it is empty, so that a read of a quiet chunk follows no pointer.
    changes: Option<Arc<Vec<TailChange>>>,
    bytes: usize,
}

impl Tail {
    pub fn push(&mut self, change: TailChange) {
        self.bytes += change.row.bytes.len();
        Arc::make_mut(self.changes.get_or_insert_default()).push(change);
    }

    pub fn changes(&self) -> &[TailChange] {
        self.changes.as_deref().map_or(&[], Vec::as_slice)
    }

    /// The number of changes, where large ones count for several.
    pub fn weight(&self) -> usize {
        const USUAL_BYTES: usize = 512;
        self.changes().len().max(self.bytes / USUAL_BYTES)
    }

    /// The changes up to `at`.
    pub fn until(&self, at: Timestamp) -> impl Iterator<Item = &TailChange> {
        self.changes().iter().filter(move |change| change.ts <= at)
    }
}

/// The keys of `changes`, in order, and the rows that they have afterwards.
pub(crate) fn effect<'a>(changes: impl Iterator<Item = &'a TailChange>) -> (Vec<&'a [u8]>, Rows) {
    let (mut last, mut rows) = (BTreeMap::new(), Rows::default());
    for change in changes {
        last.insert(change.key(), change);
    }
    for (&key, &&TailChange { ts: written_at, ref row }) in &last {
        if let Some((kind, expires_at)) = row.new {
            rows.push(
                key,
                RowVersion { value: &row.bytes[key.len()..], kind, expires_at, written_at },
            );
        }
    }
    (last.into_keys().collect(), rows)
}

impl<'a> FromIterator<&'a TailChange> for Tail {
    fn from_iter<I: IntoIterator<Item = &'a TailChange>>(changes: I) -> Self {
        let mut tail = Self::default();
        changes.into_iter().for_each(|change| tail.push(change.clone()));
        tail
    }
}
