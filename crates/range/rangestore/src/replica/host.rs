//! What a replica needs of the store that hosts it.

use super::Replica;
use super::feed::RecordedChanges;
use isotherm_rangestate::state::ReplicaState;
use isotherm_totals::Inheritance;
use isotherm_types::{RangeDescriptor, RangeId};
use std::sync::Arc;

/// A split that a replica on this node has applied durably.
pub struct AppliedSplit {
    /// The range that was split.
    pub parent: RangeId,
    /// States of this node's replicas of the children, which do not run yet.
    pub children: Vec<ReplicaState>,
    /// The recorded changes of the parent, so that the split costs a watch no scan.
    pub changes: RecordedChanges,
    /// The totals that the parent has not kept for itself.
    pub totals: Inheritance,
}

/// The store that hosts a replica. A replica uses it only for changes that concern other replicas on the same
/// node.
pub trait Host: Send + Sync + 'static {
    /// The replica of `range` on this node.
    fn neighbour(&self, range: RangeId) -> Option<Arc<Replica>>;

    /// The replicas on this node whose range is now a part of the range of `descriptor`.
    fn superseded_by(&self, descriptor: &RangeDescriptor) -> Vec<Arc<Replica>>;

    /// Starts the replicas of the children of a split. Returns at once.
    fn start_children_of(&self, split: AppliedSplit);

    /// Takes the replica of `range` out of service. The caller ends it.
    fn withdraw(&self, range: RangeId) -> Option<Arc<Replica>>;

    /// Has damaged replicas, and those that lost log entries, removed from the range of `replica`. Returns at
    /// once.
    fn reconcile_lossy(self: Arc<Self>, replica: &Arc<Replica>);
}
