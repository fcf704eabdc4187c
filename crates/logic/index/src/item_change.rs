//! Changes of rows, as far as an index is concerned.

use isotherm_aggregate::{Item, Query};
use isotherm_types::{Key, RowChange, Timestamp};

/// What an index uses of a [`RowChange`].
#[derive(Debug, Clone)]
pub struct ItemChange {
    pub key: Key,
    pub ts: Timestamp,
    pub old: Option<Item>,
    pub new: Option<Item>,
}

impl ItemChange {
    /// `None` if the change does not concern the index, such as an overwrite if it only counts rows.
    pub fn of(change: &RowChange, query: &Query) -> Option<Self> {
        // A new deadline keeps the buffer of the value. One small request can have thousands of those for a large row.
        if let (Some(old), Some(new)) = (&change.old, &change.new)
            && std::ptr::eq(&old[..], &new[..])
            && change.old_kind == change.new_kind
        {
            return None;
        }
        let item = |value: &Option<Key>, kind| {
            value.as_ref().map(|v| query.item_typed(&change.key, v, kind))
        };
        let (old, new) = (item(&change.old, change.old_kind), item(&change.new, change.new_kind));
        (old != new).then(|| Self { key: change.key.clone(), ts: change.ts, old, new })
    }

    /// The same with a key of its own, which keeps no larger message in memory.
    pub fn detached(self) -> Self {
        Self { key: Key::copy_from_slice(&self.key), ..self }
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let item = |item: &Option<Item>| item.as_ref().map_or(0, Item::size_bytes);
        size_of::<Self>() + self.key.len() + item(&self.old) + item(&self.new)
    }
}
