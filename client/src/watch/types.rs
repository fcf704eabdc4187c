//! Options and results of a watch.

use crate::Entry;
use isotherm_types::{Key, KeyRange, Timestamp};

/// What a change counts beside its key and its values, in bytes. It is more than its framing in a message.
const CHANGE_BYTES: usize = size_of::<Change>();

/// Where a watch begins.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum WatchStart {
    /// With the changes after its first message, which has none.
    #[default]
    Now,
    /// With the changes above this timestamp.
    After(Timestamp),
    /// With all current rows, and then their changes.
    Snapshot,
}

/// Options of a watch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatchOptions {
    /// Keys to watch.
    pub span: KeyRange,
    /// Where it begins.
    pub start: WatchStart,
    /// It ends when all changes up to this timestamp were returned; `None`: never.
    pub until: Option<Timestamp>,
    /// Between two resolved timestamps, return only the last change of each key, in key order.
    pub coalesce: bool,
    /// Return [`Change::previous`].
    pub with_previous: bool,
    /// Return empty values.
    pub keys_only: bool,
}

impl WatchOptions {
    /// Every change of `span` from now on.
    pub fn new(span: KeyRange) -> Self {
        Self { span, ..Self::default() }
    }

    /// Begins with [`WatchStart::After`].
    pub fn after(self, after: Timestamp) -> Self {
        Self { start: WatchStart::After(after), ..self }
    }

    /// Begins with [`WatchStart::Snapshot`].
    pub fn snapshot(self) -> Self {
        Self { start: WatchStart::Snapshot, ..self }
    }

    /// Sets [`Self::until`].
    pub fn until(self, until: Timestamp) -> Self {
        Self { until: Some(until), ..self }
    }

    /// Sets [`Self::coalesce`].
    pub fn coalesce(self) -> Self {
        Self { coalesce: true, ..self }
    }

    /// Sets [`Self::with_previous`].
    pub fn with_previous(self) -> Self {
        Self { with_previous: true, ..self }
    }

    /// Sets [`Self::keys_only`].
    pub fn keys_only(self) -> Self {
        Self { keys_only: true, ..self }
    }
}

/// What happened to a key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ChangeKind {
    /// It has a new value or deadline.
    Put,
    /// It was deleted.
    Delete,
    /// It has reached its deadline.
    Expire,
}

/// The change of one key at one timestamp. Several writes of the key at that timestamp are one change.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key.
    pub key: Key,
    /// The first timestamp at which reads see the change.
    pub ts: Timestamp,
    /// What happened.
    pub kind: ChangeKind,
    /// The new row of a put.
    pub entry: Option<Entry>,
    /// The row before, if there was one and it was asked for. In a coalesced watch, that at the last resolved timestamp.
    pub previous: Option<Entry>,
}

impl Change {
    pub(super) fn size_bytes(&self) -> usize {
        let values = self.entry.iter().chain(&self.previous).map(|entry| entry.value.len());
        CHANGE_BYTES + self.key.len() + values.sum::<usize>()
    }
}

/// One message of a watch.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Changes {
    /// In the order of their timestamps, and then of their keys. The changes of a snapshot or of a coalesced watch are in key
    /// order.
    pub changes: Vec<Change>,
    /// With this message, all changes up to this timestamp were returned, and none above it. So no transaction is incomplete,
    /// and a new watch after it continues this one. `None`: further messages complete these changes.
    pub resolved: Option<Timestamp>,
    /// Whether the changes are rows of the snapshot.
    pub is_snapshot: bool,
}
