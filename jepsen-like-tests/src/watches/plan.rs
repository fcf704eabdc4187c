//! What the checks of watches know about their run, and what they have counted.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The default of the setting `history.retention`.
pub const USUAL_RETENTION: Duration = Duration::from_secs(600);
/// The event that counts resolved changes, without the rows of snapshots. A run without any proves nothing.
pub const CHANGE: &str = "watch: change";

/// What the watchers must know about their run. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// Decides when they pause and crash.
    pub seed: u64,
    /// The least value of `history.retention`.
    pub retention: Duration,
    /// Whether a recovery may drop writes.
    pub loses_writes: bool,
    /// What they have compared.
    pub counts: Arc<Mutex<BTreeMap<String, u64>>>,
}

impl Plan {
    pub(super) fn count(&self, event: &str, number: usize) {
        *self.counts.lock().entry(event.to_owned()).or_default() += number as u64;
    }
}
