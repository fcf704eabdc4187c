//! Operations that were submitted but not written yet, so that their entries are readable at once.

use super::engine::{LogOp, LogRecord, ReplicaKey};
use bytes::Bytes;
use std::collections::{BTreeMap, HashMap};

/// Number of a submitted operation, ascending.
pub(super) type Seq = u64;

/// The difference between the logs as submitted and as written, per replica.
///
/// Invariant: for every replica, take the database after the operations up to any `Seq` that was not
/// removed yet, and apply its `truncations` and `rows`: the result is its log after everything submitted.
/// So a reader gets the right log from a view and a database snapshot that are taken together, wherever the
/// writer is.
#[derive(Debug, Default)]
pub(super) struct Pending {
    views: HashMap<ReplicaKey, View>,
    seq: Seq,
}

/// The pending changes of one replica.
#[derive(Debug, Default)]
pub(super) struct View {
    rows: BTreeMap<u64, (Seq, Bytes)>,
    /// Entries in the database from these indexes on were removed, or are about to be replaced.
    truncations: Vec<(Seq, u64)>,
    /// Entries below this index are purged. Kept after the purge is written, because it saves readers from
    /// iterating over deleted entries.
    first: u64,
}

/// The part of a view that a reader needs.
#[derive(Debug, Default)]
pub(super) struct Overlay {
    /// Entries that replace those of the database.
    pub rows: BTreeMap<u64, Bytes>,
    /// Database entries from this index on are ignored.
    pub db_end: u64,
    /// All entries below this index are ignored.
    pub first: u64,
}

impl Pending {
    /// Records an operation and returns its number.
    pub fn submit(&mut self, op: &LogOp) -> Seq {
        self.seq += 1;
        let seq = self.seq;
        match op {
            LogOp::Append { replica, records, .. } => {
                let view = self.views.entry(*replica).or_default();
                for LogRecord { index, bytes } in records {
                    view.rows.insert(*index, (seq, bytes.clone()));
                }
            }
            LogOp::TruncateAfter { replica, index, .. } => {
                let view = self.views.entry(*replica).or_default();
                if let Some(from) = index.checked_add(1) {
                    view.rows.split_off(&from);
                    view.truncations.push((seq, from));
                }
            }
            LogOp::Purge { replica, upto, .. } => {
                let view = self.views.entry(*replica).or_default();
                view.first = view.first.max(upto.saturating_add(1));
                view.rows = view.rows.split_off(&view.first);
            }
            LogOp::DeleteReplica { replica, .. } => {
                let view = self.views.entry(*replica).or_default();
                view.rows.clear();
                view.truncations.push((seq, 0));
                view.first = 0;
            }
            LogOp::Vote { .. }
            | LogOp::Committed { .. }
            | LogOp::PutState { .. }
            | LogOp::DeleteState { .. }
            | LogOp::Barrier { .. } => {}
        }
        seq
    }

    /// Removes the pending changes of the operation `seq`, which was written.
    pub fn written(&mut self, seq: Seq, op: &LogOp) {
        let Some(replica) = op.replica() else { return };
        let Some(view) = self.views.get_mut(&replica) else { return };
        if let LogOp::Append { records, .. } = op {
            for LogRecord { index, .. } in records {
                if view.rows.get(index).is_some_and(|(of, _)| *of == seq) {
                    view.rows.remove(index);
                }
            }
        }
        view.truncations.retain(|(of, _)| *of != seq);
        if view.rows.is_empty() && view.truncations.is_empty() && view.first == 0 {
            self.views.remove(&replica);
        }
    }

    /// The pending changes in `[from, to)`.
    pub fn overlay(&self, replica: ReplicaKey, from: u64, to: u64) -> Overlay {
        let Some(view) = self.views.get(&replica) else {
            return Overlay { db_end: u64::MAX, ..Overlay::default() };
        };
        let rows = view.rows.range(from..to).map(|(index, (_, bytes))| (*index, bytes.clone()));
        let db_end = view.truncations.iter().map(|(_, from)| *from).min().unwrap_or(u64::MAX);
        Overlay { rows: rows.collect(), db_end, first: view.first }
    }

    /// The last pending entry, and the bounds within which the database may have a later one.
    pub fn last(&self, replica: ReplicaKey) -> (Option<LogRecord>, Overlay) {
        let bounds = self.overlay(replica, 0, 0);
        let last = self.views.get(&replica).and_then(|view| view.rows.last_key_value());
        (last.map(|(&index, (_, bytes))| LogRecord { index, bytes: bytes.clone() }), bounds)
    }

    /// The first pending entry, and the bounds within which the database may have an earlier one.
    pub fn first(&self, replica: ReplicaKey) -> (Option<u64>, Overlay) {
        let bounds = self.overlay(replica, 0, 0);
        let first = self.views.get(&replica).and_then(|view| view.rows.first_key_value());
        (first.map(|(&index, _)| index), bounds)
    }
}
