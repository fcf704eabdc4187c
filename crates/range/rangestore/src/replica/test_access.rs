//! What the tests of the store do to a replica and its consensus instance.

use super::apply::apply_plain;
use super::state_lock::StateGuard;
use super::{Instance, Replica};
use isotherm_rangestate::command::RangeReply;
use isotherm_rangestate::state::{ReplicaState, Step, Work};
use isotherm_types::{Key, RowChange, ValueKind};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Replica {
    /// Locks the applied state, as applying an entry does.
    pub fn lock_state(&self) -> StateGuard<'_, ReplicaState> {
        self.state.blocking_lock()
    }

    /// Number of the newest consensus instance, or of the attempt to build one.
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::Acquire)
    }

    /// Raises the generation, as the supervision does before it replaces a failed instance.
    pub fn raise_generation(&self) {
        self.generation.fetch_add(1, Ordering::AcqRel);
    }

    /// Has the indexes count a row twice.
    pub fn miscount_index(&self, key: &'static str) {
        let (key, row) = (Key::from_static(key.as_bytes()), Some(Key::from_static(b"1")));
        let ts = self.state.blocking_lock().applied.last_ts;
        let (old_kind, new_kind) = (ValueKind::String, ValueKind::String);
        self.indexes().apply(vec![RowChange {
            expires_at: None,
            key,
            ts,
            old: None,
            new: row,
            old_kind,
            new_kind,
        }]);
    }

    /// Applies another entry without content, as the newest consensus instance would.
    pub fn apply_blank(self: &Arc<Self>) -> io::Result<Vec<RangeReply>> {
        let (generation, mut log_id) = {
            let state = self.state.blocking_lock();
            (state.generation, state.applied.log_id.expect("entries were applied"))
        };
        log_id.index += 1;
        apply_plain(
            self,
            self.lock_state(),
            generation,
            vec![Step { log_id, work: Work::Blank, is_awaited: true }],
        )
    }
}

/// Has `instance` campaign at once, also during a lease.
pub async fn elect(instance: &Instance) {
    // Fails if the instance is ending.
    let _ = instance.campaign_at_once().await;
}
