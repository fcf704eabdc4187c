//! The number of rows of a range, as it is stored.
//!
//! It is not a part of the replicated state: a replica that does not know it counts its rows.

use super::ReplicaState;
use isotherm_codec as codec;
use isotherm_raft::types::LogId;
use isotherm_storage::{LocalKey, RowBuffer, RowCount, StorageError};
use serde::{Deserialize, Serialize};

/// Persisted under `LocalKey::RowCount`, in the same write batch as the rows.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedRows {
    /// The last applied entry. If it is another one, the number is outdated.
    pub applied: Option<LogId>,
    /// Number of rows that are not deleted.
    pub rows: u64,
}

impl ReplicaState {
    /// Ensures that `rows` count the changes from now on, beginning with the stored number of rows, if there is one.
    pub fn load_row_count(&self, rows: &mut RowBuffer) -> Result<(), StorageError> {
        if rows.parts().0.count_mut().is_some() {
            return Ok(());
        }
        let count = RowCount::new(self.stored_row_count(rows)?, self.applied.last_ts);
        *rows.parts().0.count_mut() = Some(count);
        Ok(())
    }

    /// The number of rows that was stored with the current progress, if there is one. The engine must have all changes.
    pub(super) fn stored_row_count(&self, rows: &RowBuffer) -> Result<Option<u64>, StorageError> {
        let stored = rows.local(&LocalKey::RowCount(self.descriptor.id))?;
        let stored = stored.map(|bytes| codec::decode::<CountedRows, _>(&bytes)).transpose()?;
        let current = stored.filter(|stored| stored.applied == self.applied.log_id);
        Ok(current.map(|stored| stored.rows))
    }

    /// The row that stores the number of rows, if it is known.
    pub fn row_count_row(&self, rows: &RowBuffer) -> Option<(LocalKey, Vec<u8>)> {
        let counted = CountedRows { applied: self.applied.log_id, rows: rows.row_count()? };
        Some((LocalKey::RowCount(self.descriptor.id), codec::encode(&counted)))
    }
}
