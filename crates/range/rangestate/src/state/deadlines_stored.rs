//! How the deadlines follow the applied entries, and their lower bound on disk.
//!
//! The bound is not a part of the replicated state. It is written whenever it changes, in the batch of the rows. A range
//! below [`ClusterVersion::EXPIRY`] has no deadlines and stores nothing. In any other range a missing bound is unknown,
//! so code that replaces the rows only has to delete it.

use super::{Deadlines, ReplicaState, Structural};
use isotherm_codec as codec;
use isotherm_storage::{DataBatch, DataEngine, LocalKey, RowBuffer, StorageError};
use isotherm_types::{ClusterVersion, Timestamp};
use serde::{Deserialize, Serialize};

/// A lower bound of the deadlines of a range. Persisted under `LocalKey::EarliestDeadline`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarliestDeadline(pub Timestamp);

impl ReplicaState {
    /// Completes a loaded state by the stored bound.
    pub(super) fn load_deadlines(&self, data: &DataEngine) -> Result<(), StorageError> {
        if self.applied.apply_version < ClusterVersion::EXPIRY {
            return Ok(());
        }
        let earliest = match data.local(&LocalKey::EarliestDeadline(self.descriptor.id))? {
            Some(bytes) => codec::decode::<EarliestDeadline, _>(&bytes)?.0,
            None => Timestamp::ZERO,
        };
        self.deadlines.reset(earliest);
        Ok(())
    }

    /// Adds the bound to `batch` if it has changed. The batch must not reach the engine before the applied rows.
    pub fn persist_deadlines_into(&self, batch: &mut DataBatch) {
        if self.applied.apply_version >= ClusterVersion::EXPIRY
            && let Some(earliest) = self.deadlines.take_unstored()
        {
            let key = LocalKey::EarliestDeadline(self.descriptor.id);
            batch.put_local(&key, &codec::encode(&EarliestDeadline(earliest)));
        }
    }

    /// Takes the deadlines that entries have changed. Readers look at intents, deadlines and indexes in this order, so
    /// call it after the indexes have the changes, and before executed intents vanish.
    pub(super) fn deliver_deadlines(&self, rows: &mut RowBuffer) {
        let (overlay, batch) = rows.parts();
        let changes = overlay.take_deadline_changes();
        if !changes.is_empty() {
            self.deadlines.apply(changes);
        }
        self.persist_deadlines_into(batch);
    }

    /// Gives the children of a split their deadlines, or takes those of the `right` neighbour. All earlier changes must
    /// be delivered, and `batch` must be that of the split or merge.
    pub(super) fn reshape_deadlines(
        &self,
        structural: &Structural,
        right: Option<&Deadlines>,
        batch: &mut DataBatch,
    ) {
        match structural {
            Structural::Split(children) => {
                let parts = children.iter().map(|(child, state)| (&child.span, &*state.deadlines));
                self.deadlines.split(&parts.collect::<Vec<_>>());
                children.iter().for_each(|(_, state)| state.persist_deadlines_into(batch));
            }
            Structural::Absorbed(_) => {
                self.deadlines.absorb(right.expect("an absorbed range has a state"));
            }
        }
        self.persist_deadlines_into(batch);
    }
}
