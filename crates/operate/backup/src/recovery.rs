//! What backups and segments record about a recovery of ranges.

use isotherm_types::Timestamp;
use serde::{Deserialize, Serialize};

/// The last recovery before some rows were copied. It is in the files, because a prune has no cluster to ask, and a restore
/// may have another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recovery {
    /// Its timestamp; 0 if the version of the cluster has noted none.
    pub at: u64,
    /// The timestamp at which an operator acknowledged its possible loss.
    pub acknowledged: Option<u64>,
}

impl Recovery {
    /// Whether the loss was still unacknowledged at `at`, so that rows may be missing which earlier backups have.
    pub fn is_open_at(self, at: Timestamp) -> bool {
        self.acknowledged.is_none_or(|acknowledged| at.get() < acknowledged)
    }
}
