//! Range descriptors: key span, replicas and epoch of a range.

use crate::{KeyRange, NodeId, RangeEpoch, RangeId, ReplicaId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;
use thiserror::Error;

/// What a replica may do in its Raft group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReplicaRole {
    /// Votes and counts for the quorum.
    Voter,
    /// Receives the log, does not vote.
    Learner,
    /// Votes only in the new configuration of a membership change in progress.
    Incoming,
    /// Votes only in the old configuration of a membership change in progress.
    Outgoing,
}

impl ReplicaRole {
    /// Whether the replica votes at present.
    pub fn votes(self) -> bool {
        self != Self::Learner
    }

    /// Whether the replica may become leader: it votes, and still will after the change.
    pub fn may_lead(self) -> bool {
        matches!(self, Self::Voter | Self::Incoming)
    }
}

impl fmt::Display for ReplicaRole {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Voter => "voter",
            Self::Learner => "learner",
            Self::Incoming => "incoming",
            Self::Outgoing => "outgoing",
        })
    }
}

/// A text that is not the name of a role.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0:?} is none of voter, learner, incoming, outgoing")]
pub struct UnknownRole(pub String);

impl FromStr for ReplicaRole {
    type Err = UnknownRole;

    fn from_str(name: &str) -> Result<Self, UnknownRole> {
        let roles = [Self::Voter, Self::Learner, Self::Incoming, Self::Outgoing];
        let role = roles.into_iter().find(|role| role.to_string() == name);
        role.ok_or_else(|| UnknownRole(name.to_owned()))
    }
}

/// One replica in a descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReplicaDescriptor {
    /// Unique within the range, for ever.
    pub id: ReplicaId,
    /// Node that stores the replica.
    pub node: NodeId,
    /// Role in the Raft group.
    pub role: ReplicaRole,
}

/// Id, span, epoch and replicas of one range.
///
/// The range's own Raft group holds the authoritative descriptor; the meta service's map and all caches are
/// copies. Invariants:
/// * at one epoch there is one descriptor;
/// * no two replicas share a node;
/// * every replica id is below `next_replica_id`.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeDescriptor {
    /// Id of the range.
    pub id: RangeId,
    /// Keys of the range.
    pub span: KeyRange,
    /// Version of span and membership.
    pub epoch: RangeEpoch,
    /// All replicas, ascending by id.
    pub replicas: Vec<ReplicaDescriptor>,
    /// Id of the next replica to be added.
    pub next_replica_id: ReplicaId,
}

impl RangeDescriptor {
    /// A new range with one voter per node, replica ids from 1.
    pub fn first(id: RangeId, span: KeyRange, nodes: &[NodeId]) -> Self {
        let replicas: Vec<_> = (1..)
            .zip(nodes)
            .map(|(id, &node)| ReplicaDescriptor {
                id: ReplicaId(id),
                node,
                role: ReplicaRole::Voter,
            })
            .collect();
        let next_replica_id = ReplicaId(replicas.len() as u64 + 1);
        Self { id, span, epoch: RangeEpoch::FIRST, replicas, next_replica_id }
    }

    /// The replica on `node`.
    pub fn replica_on(&self, node: NodeId) -> Option<&ReplicaDescriptor> {
        self.replicas.iter().find(|r| r.node == node)
    }

    /// The replica `id`.
    pub fn replica(&self, id: ReplicaId) -> Option<&ReplicaDescriptor> {
        self.replicas.iter().find(|r| r.id == id)
    }

    /// The replicas that vote.
    pub fn voters(&self) -> impl Iterator<Item = &ReplicaDescriptor> {
        self.replicas.iter().filter(|r| r.role.votes())
    }

    /// Whether no membership change is in progress: every replica is a voter.
    pub fn is_stable(&self) -> bool {
        self.replicas.iter().all(|r| r.role == ReplicaRole::Voter)
    }

    /// Whether `id` belongs to a removed replica, or to one that was never added. Ids only grow, so such an
    /// id never becomes a replica again.
    pub fn has_passed(&self, id: ReplicaId) -> bool {
        id < self.next_replica_id && self.replica(id).is_none()
    }

    /// Whether `newer`, another copy of this range's descriptor, proves that the replica `id`, which knows
    /// this one, was removed. An older copy proves nothing: it may be from before the replica was added.
    pub fn is_removed_by(&self, id: ReplicaId, newer: &Self) -> bool {
        // A replica that applied its own removal has a descriptor without itself: it was a member until the
        // configuration before that one.
        let conf_ver = self.epoch.conf_ver;
        let member_until = if self.has_passed(id) { conf_ver.saturating_sub(1) } else { conf_ver };
        newer.id == self.id && newer.epoch.conf_ver > member_until && newer.has_passed(id)
    }

    /// Whether `by`, the descriptor of another range, proves that this range was absorbed and no longer
    /// exists.
    ///
    /// A range never changes its first key, and successive owners of a key have strictly increasing
    /// versions: a range with a higher version that contains this range's first key is its successor.
    pub fn is_superseded_by(&self, by: &Self) -> bool {
        by.id != self.id
            && by.span.contains(self.span.start())
            && by.epoch.version > self.epoch.version
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn descriptor(conf_ver: u64, replicas: &[u64], next: u64) -> RangeDescriptor {
        let replica = |id: &u64| ReplicaDescriptor {
            id: ReplicaId(*id),
            node: NodeId(*id),
            role: ReplicaRole::Voter,
        };
        RangeDescriptor {
            id: RangeId(1),
            span: KeyRange::all(),
            epoch: RangeEpoch { version: 1, conf_ver },
            replicas: replicas.iter().map(replica).collect(),
            next_replica_id: ReplicaId(next),
        }
    }

    #[test]
    fn names_of_roles_are_converted_and_unknown_ones_refused() {
        for (name, role) in [
            ("voter", ReplicaRole::Voter),
            ("learner", ReplicaRole::Learner),
            ("incoming", ReplicaRole::Incoming),
            ("outgoing", ReplicaRole::Outgoing),
        ] {
            assert_eq!((name.parse(), role.to_string().as_str()), (Ok(role), name));
        }
        assert_eq!("observer".parse::<ReplicaRole>(), Err(UnknownRole("observer".to_owned())));
    }

    #[test]
    fn a_replica_is_removed_only_by_a_newer_descriptor_without_it() {
        let (before, with, after) = (
            descriptor(1, &[1, 2, 3], 4),
            descriptor(4, &[1, 2, 4], 5),
            descriptor(7, &[1, 2, 5], 6),
        );
        let (old, new) = (ReplicaId(3), ReplicaId(4));
        assert!(!with.is_removed_by(new, &before), "from before it was added");
        assert!(!with.is_removed_by(new, &with));
        assert!(with.is_removed_by(new, &after));
        assert!(before.is_removed_by(old, &with));
        assert!(with.is_removed_by(old, &with), "the replica applied its own removal");
        assert!(with.is_removed_by(old, &after));
        assert!(!with.is_removed_by(old, &before));
        let of_other_range = RangeDescriptor { id: RangeId(2), ..after };
        assert!(!before.is_removed_by(old, &of_other_range));
    }

    #[test]
    fn a_range_is_superseded_by_a_later_owner_of_its_first_key_only() {
        let range = |id, start: &str, end: &str, version| {
            let span = KeyRange::new(start.to_owned(), end.to_owned()).expect("ordered");
            let epoch = RangeEpoch { version, conf_ver: 1 };
            RangeDescriptor { epoch, ..RangeDescriptor::first(RangeId(id), span, &[NodeId(1)]) }
        };
        let right = range(2, "m", "t", 4);
        assert!(right.is_superseded_by(&range(1, "a", "t", 5)));
        assert!(
            right.is_superseded_by(&range(3, "m", "o", 7)),
            "a child of the range that absorbed it"
        );
        assert!(!right.is_superseded_by(&range(1, "a", "t", 4)), "at the same version");
        assert!(
            !right.is_superseded_by(&range(1, "a", "t", 3)),
            "from before the split that created it"
        );
        assert!(!right.is_superseded_by(&range(1, "a", "m", 9)), "its left neighbour");
        assert!(!right.is_superseded_by(&range(1, "n", "t", 9)), "not over its first key");
        assert!(!right.is_superseded_by(&range(2, "m", "z", 9)), "itself");
    }
}
