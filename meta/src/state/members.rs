//! The members of the meta service itself (ADR 0033).

use super::reply::{Reply, refused};
use isotherm_types::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The members with their addresses, and the change that is under way. The leader makes the Raft group follow it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberTable {
    /// Number of recoveries of the service. Nodes and clients ignore members of an earlier generation.
    pub generation: u64,
    /// Grows with every change of this table. 0: the members are still those of `--join`.
    pub revision: u64,
    /// All members, including `joining` and `leaving`.
    pub addresses: BTreeMap<NodeId, String>,
    pub joining: Option<NodeId>,
    pub leaving: Option<NodeId>,
    /// Former members. Their ids are not used again, because their directories may return.
    pub removed: BTreeSet<NodeId>,
}

impl MemberTable {
    /// Whether this table, and not `--join`, says who the members are.
    pub fn is_stored(&self) -> bool {
        self.revision > 0
    }

    pub fn is_newer_than(&self, other: &Self) -> bool {
        (self.generation, self.revision) > (other.generation, other.revision)
    }

    pub fn is_changing(&self) -> bool {
        self.joining.is_some() || self.leaving.is_some()
    }

    /// Whether `id` is or was a member.
    pub fn knows(&self, id: NodeId) -> bool {
        self.addresses.contains_key(&id) || self.removed.contains(&id)
    }

    /// The voters once the change is complete.
    pub fn target(&self) -> BTreeSet<NodeId> {
        self.addresses.keys().copied().filter(|id| Some(*id) != self.leaving).collect()
    }

    /// Takes `next`, if it was derived from this revision.
    pub(super) fn replace(&mut self, next: Self) -> Reply {
        if self.revision.checked_add(1) != Some(next.revision) {
            return refused("the members have changed in the meantime: try again");
        }
        *self = next;
        Reply::Done
    }
}
