//! The replicas of a node.

use crate::context::RangeError;
use crate::replica::Replica;
use isotherm_types::RangeId;
use parking_lot::{RwLock, RwLockReadGuard};
use std::collections::HashMap;
use std::sync::Arc;

type ByRange = HashMap<RangeId, Arc<Replica>>;

/// The replicas of a node. Only the store adds and removes them.
#[derive(Default)]
pub struct ReplicaTable(RwLock<ByRange>);

impl ReplicaTable {
    /// The replica of `range`.
    pub fn get(&self, range: RangeId) -> Option<Arc<Replica>> {
        self.0.read().get(&range).cloned()
    }

    /// The replica for a request, which fails if this node has none.
    pub fn find(&self, range: RangeId) -> Result<Arc<Replica>, RangeError> {
        self.get(range).ok_or(RangeError::RangeNotFound(range))
    }

    /// All replicas.
    pub fn all(&self) -> Vec<Arc<Replica>> {
        self.0.read().values().cloned().collect()
    }

    /// The replicas for which `is_selected` returns true.
    pub fn select(&self, is_selected: impl Fn(&Replica) -> bool) -> Vec<Arc<Replica>> {
        self.0.read().values().filter(|replica| is_selected(replica)).cloned().collect()
    }

    /// Locks the table to look at many replicas without copying the list. Drop it before any `await`.
    pub fn read(&self) -> RwLockReadGuard<'_, ByRange> {
        self.0.read()
    }

    pub(super) fn insert(&self, replica: Arc<Replica>) {
        self.0.write().insert(replica.range, replica);
    }

    pub(super) fn remove(&self, range: RangeId) -> Option<Arc<Replica>> {
        self.0.write().remove(&range)
    }
}
