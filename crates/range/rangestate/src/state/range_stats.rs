//! The statistics of a range: what a garbage scan would find, stored so that a restart need not read the rows.
//!
//! It is not a part of the replicated state. The garbage is an estimate, to which each batch adds its own, so that a crash cannot
//! separate the two. That values are small is exact: the batch with the first large one deletes the record. Older software would not do
//! that, so a range stores it only from [`ClusterVersion::LARGE_RANGES`] on. Code that replaces the rows has to delete it.

use super::ReplicaState;
use isotherm_codec as codec;
use isotherm_storage::{DataBatch, DataEngine, Garbage, LocalKey, RowBuffer, StorageError};
use isotherm_types::{ClusterVersion, RangeDescriptor};
use serde::{Deserialize, Serialize};

/// Persisted under `LocalKey::Stats`.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangeStats {
    /// The version of the range. A split or a merge outdates the record.
    pub version: u64,
    /// As in [`Garbage`].
    pub tombstone_bytes: u64,
    /// As in [`Garbage`].
    pub hidden_bytes: u64,
    /// Whether the range has no large value.
    pub has_small_values: bool,
}

impl RangeStats {
    /// The record of a range, unless it is missing or outdated.
    pub fn load(data: &DataEngine, range: &RangeDescriptor) -> Result<Option<Self>, StorageError> {
        let stored = data.local(&LocalKey::Stats(range.id))?;
        let stored = stored.map(|bytes| codec::decode::<Self, _>(&bytes)).transpose()?;
        Ok(stored.filter(|stored| stored.version == range.epoch.version))
    }

    fn add_garbage(encoded: &[u8], garbage: Garbage) -> Result<Vec<u8>, StorageError> {
        let mut stored: Self = codec::decode(encoded)?;
        stored.tombstone_bytes = stored.tombstone_bytes.saturating_add(garbage.tombstone_bytes);
        stored.hidden_bytes = stored.hidden_bytes.saturating_add(garbage.hidden_bytes);
        Ok(codec::encode(&stored))
    }
}

impl ReplicaState {
    /// Completes a loaded state by the stored sizes of its values.
    pub(super) fn load_value_sizes(&self, data: &DataEngine) -> Result<(), StorageError> {
        if let Some(stored) = RangeStats::load(data, &self.descriptor)? {
            self.value_sizes.load(stored.has_small_values);
        }
        Ok(())
    }

    /// Adds the record to `batch`, if the sizes of the values are known. The engine must have all applied changes, and get the batch
    /// before the state is unlocked.
    pub fn persist_stats_into(&self, garbage: Garbage, batch: &mut DataBatch) -> bool {
        let is_allowed = self.applied.apply_version >= ClusterVersion::LARGE_RANGES;
        let Some(has_small_values) = is_allowed.then(|| self.value_sizes.store()).flatten() else {
            return false;
        };
        let (Garbage { tombstone_bytes, hidden_bytes, .. }, version) =
            (garbage, self.descriptor.epoch.version);
        let stored = RangeStats { version, tombstone_bytes, hidden_bytes, has_small_values };
        batch.put_local(&LocalKey::Stats(self.descriptor.id), &codec::encode(&stored));
        true
    }

    /// Has the record follow the changes in `rows`. It is deleted if it says that values are small, and that is no longer true.
    pub(super) fn update_stats_in(&self, rows: &mut RowBuffer) {
        let key = LocalKey::Stats(self.descriptor.id);
        if self.value_sizes.take_outdated() {
            rows.delete_stats(key);
        } else {
            rows.update_stats(key, RangeStats::add_garbage);
        }
    }
}
