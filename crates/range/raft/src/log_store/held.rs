//! Keeps the provisional entries of a leader off its disk until they are confirmed (ADR 0001).
//!
//! To openraft that is a slow sync. If an entry is withdrawn, the log closes and its owner replaces the instance, which is a crash
//! before that sync. The new instance leads only after an election in a new term, so it reuses no log id.

use super::state::{Append, Shared, State};
use crate::condition::all_hold;
use isotherm_storage::LogOp;
use isotherm_types::fault;
use std::sync::Arc;

impl Shared {
    /// Submits `append` as soon as its entries and all earlier ones are confirmed.
    pub(super) fn submit_confirmed(self: &Arc<Self>, state: &mut State, append: Append) {
        if state.held.is_empty() && (append.conditions.is_empty() || fault!(StoreProvisional)) {
            self.submit_committed(state);
            return self.submit_append(append);
        }
        state.held.push_back(append);
        if state.held.len() == 1 {
            isotherm_task::spawn(isotherm_task::guarded("held entries", self.clone().release()));
        }
    }

    fn submit_append(&self, Append { records, done, .. }: Append) {
        self.engine.submit(LogOp::Append { replica: self.key, records, done });
    }

    /// Runs while appends are held.
    async fn release(self: Arc<Self>) {
        loop {
            let first = self.state.lock().held.front().map(|first| first.conditions.clone());
            let is_confirmed = all_hold(&first.unwrap_or_default()).await;
            let mut state = self.state.lock();
            if is_confirmed && self.check_owner(&state).is_ok() {
                self.submit_committed(&mut state);
                if let Some(first) = state.held.pop_front() {
                    self.submit_append(first);
                }
            } else {
                state.closed = true;
                state.held.clear();
                self.withdrawn.cancel();
            }
            if state.held.is_empty() {
                return self.released.notify_waiters();
            }
        }
    }

    /// Waits until no append is held. A vote or a truncation must not overtake one, because openraft takes its sync for that of all
    /// earlier writes.
    pub(super) async fn wait_for_held(&self) {
        loop {
            let released = self.released.notified();
            if self.state.lock().held.is_empty() {
                return;
            }
            released.await;
        }
    }
}
