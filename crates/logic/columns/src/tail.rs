//! The changes of some keys, in the order of apply.
//!
//! That is not the order of their timestamps: a transaction commits below later writes, and a row expires at its deadline,
//! whenever it is swept. Only the changes of one key ascend.

use crate::budget::{Budget, Charge};
use crate::rows::Rows;
use crate::source::Version;
use isotherm_types::{RowChange, Timestamp, ValueKind};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A copy of a change, because the original can keep a whole message in memory.
pub(crate) struct Change {
    pub ts: Timestamp,
    /// The key, and then the new value.
    bytes: Box<[u8]>,
    key_bytes: usize,
    /// `None` for a delete.
    new: Option<(ValueKind, Option<Timestamp>)>,
    _charge: Charge,
}

impl Change {
    /// `None` without memory.
    pub fn copy(change: &RowChange, budget: &Arc<Budget>) -> Option<Arc<Self>> {
        let parts = [&change.key[..], change.new.as_deref().unwrap_or_default()];
        let charge = budget
            .charge(size_of::<Self>() + 4 * size_of::<usize>() + parts[0].len() + parts[1].len())?;
        let new = change.new.as_ref().map(|_| (change.new_kind, change.expires_at));
        Some(Arc::new(Self {
            ts: change.ts,
            bytes: parts.concat().into(),
            key_bytes: change.key.len(),
            new,
            _charge: charge,
        }))
    }

    pub fn key(&self) -> &[u8] {
        &self.bytes[..self.key_bytes]
    }
}

/// A copy is cheap, and does not see later changes.
#[derive(Clone, Default)]
pub(crate) struct Tail {
    changes: Arc<Vec<Arc<Change>>>,
    bytes: usize,
}

impl Tail {
    pub fn push(&mut self, change: Arc<Change>) {
        self.bytes += change.bytes.len();
        Arc::make_mut(&mut self.changes).push(change);
    }

    pub fn changes(&self) -> &[Arc<Change>] {
        &self.changes
    }

    /// The number of changes, where large ones count for several.
    pub fn weight(&self) -> usize {
        const USUAL_BYTES: usize = 512;
        self.changes.len().max(self.bytes / USUAL_BYTES)
    }

    /// The keys that have changed up to `at`, in order, and the rows that they have then.
    pub fn until(&self, at: Timestamp) -> (Vec<&[u8]>, Rows) {
        let (mut last, mut rows) = (BTreeMap::new(), Rows::default());
        for change in self.changes.iter().filter(|change| change.ts <= at) {
            last.insert(change.key(), change);
        }
        for (key, change) in &last {
            if let Some((kind, expires_at)) = change.new {
                rows.push(key, Version { value: &change.bytes[key.len()..], kind, expires_at });
            }
        }
        (last.into_keys().collect(), rows)
    }
}

impl<'a> FromIterator<&'a Arc<Change>> for Tail {
    fn from_iter<I: IntoIterator<Item = &'a Arc<Change>>>(changes: I) -> Self {
        let mut tail = Self::default();
        changes.into_iter().for_each(|change| tail.push(change.clone()));
        tail
    }
}
