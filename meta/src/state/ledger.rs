//! The operations of one kind, by id.

use super::operation::{OperationState, Tracked, Undo};
use super::reply::{Reply, refused};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum operations of one kind that have ended and are still listed.
pub(super) const ENDED_MAX: usize = 1000;

/// All running operations of one kind, and the last [`ENDED_MAX`] that have ended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OperationList<T>(BTreeMap<u64, T>);

impl<T> Default for OperationList<T> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<T: Tracked> OperationList<T> {
    /// All operations, by id.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.values()
    }

    pub fn running(&self) -> impl Iterator<Item = &T> {
        self.iter().filter(|operation| !operation.progress().state.has_ended())
    }

    pub fn get(&self, id: u64) -> Option<&T> {
        self.0.get(&id)
    }

    pub(super) fn start(&mut self, operation: T) -> Reply {
        let id = operation.progress().id;
        self.0.insert(id, operation);
        Reply::Operation { id }
    }

    /// Starts to undo an operation. No change if that has started already.
    pub(super) fn undo(&mut self, id: u64, why: Undo) -> Reply {
        let Some(operation) = self.0.get_mut(&id) else {
            return refused(format!("there is no operation {id}"));
        };
        let (state, _) = operation.progress_mut();
        if state.has_ended() {
            return refused(format!("operation {id} has ended"));
        }
        if *state == OperationState::Running {
            *state = OperationState::Undoing(why);
        }
        Reply::Operation { id }
    }

    /// Notes that an operation has ended. Returns whether it was running.
    pub(super) fn end(&mut self, id: u64, state: OperationState, now_ms: u64) -> bool {
        let Some(operation) = self.0.get_mut(&id) else { return false };
        let (current, ended_ms) = operation.progress_mut();
        if current.has_ended() {
            return false;
        }
        (*current, *ended_ms) = (state, now_ms);
        self.prune_ended();
        true
    }

    fn prune_ended(&mut self) {
        let ended = || self.iter().map(Tracked::progress).filter(|p| p.state.has_ended());
        let excess = ended().count().saturating_sub(ENDED_MAX);
        let oldest: Vec<u64> = ended().take(excess).map(|p| p.id).collect();
        for id in oldest {
            self.0.remove(&id);
        }
    }
}
