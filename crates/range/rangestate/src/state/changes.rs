//! The rows that apply has changed, for the indexes and for any other consumer.

use super::ReplicaState;
use isotherm_storage::Overlay;
use isotherm_types::RowChange;

/// Receives the changes of rows from [`ReplicaState::apply`].
///
/// It gets each change once, in the order of the operations. Retries, refused operations and removals of absent keys
/// change nothing, and neither do splits and merges. Rows that arrive in a snapshot do not pass through apply. The
/// changes are committed but not flushed: entries that are replayed after a crash or an error deliver them again.
pub trait ChangeConsumer {
    /// Takes the changes of one or more whole entries. A long apply calls it several times, which bounds the memory of
    /// the changes. The replica is locked meanwhile, so this must not wait.
    fn consume(&mut self, changes: &[RowChange]);
}

impl ChangeConsumer for Vec<RowChange> {
    fn consume(&mut self, changes: &[RowChange]) {
        self.extend_from_slice(changes);
    }
}

impl ReplicaState {
    /// Has `overlay` record changes only if there is an index or another consumer: recording slows every write.
    pub(super) fn record_changes(&self, overlay: &mut Overlay, has_consumers: bool) {
        overlay.record_changes(
            has_consumers || !self.indexes.lock().is_empty() || !self.columns.is_empty(),
        );
    }

    /// Passes the recorded changes to `consumers`, to the cached columns and to the indexes.
    pub(super) fn deliver_changes(
        &self,
        overlay: &mut Overlay,
        consumers: &mut [&mut dyn ChangeConsumer],
    ) {
        let changes = overlay.take_changes();
        if changes.is_empty() {
            return;
        }
        for consumer in consumers {
            consumer.consume(&changes);
        }
        self.columns.apply(&changes);
        self.indexes.lock().apply(changes);
    }
}
