//! Derives a range's descriptor from its membership, and the first membership from its descriptor.
//!
//! A membership entry contains everything that the descriptor says about replicas: the voters of each set,
//! and the node of every member. So the new descriptor is a function of the old one and the entry, the same
//! on every replica. `conf_ver` counts membership entries, so each `conf_ver` identifies exactly one of them.
//! The version half does not change: entries that change it are refused while the members change
//! ([`super::ReplicaState`]).

use isotherm_raft::types::{Host, Membership};
use isotherm_types::{RangeDescriptor, ReplicaDescriptor, ReplicaId, ReplicaRole};
use std::collections::{BTreeMap, BTreeSet};

/// The membership of a descriptor whose replicas are all voters.
pub fn membership_of(descriptor: &RangeDescriptor) -> Membership {
    let voters: BTreeSet<u64> = descriptor.voters().map(|r| r.id.get()).collect();
    let hosts: BTreeMap<u64, Host> =
        descriptor.replicas.iter().map(|r| (r.id.get(), Host(r.node.get()))).collect();
    Membership::new(vec![voters], hosts).expect("a descriptor has voters, each with its node")
}

/// Returns the descriptor after `membership` was applied to the range that `before` describes.
pub fn descriptor_after(before: &RangeDescriptor, membership: &Membership) -> RangeDescriptor {
    let sets = membership.get_joint_config();
    let role = |id: &u64| {
        let is_in = |set: Option<&BTreeSet<u64>>| set.is_some_and(|set| set.contains(id));
        match (is_in(sets.first()), is_in(sets.last())) {
            (true, true) => ReplicaRole::Voter,
            (true, false) => ReplicaRole::Outgoing,
            (false, true) => ReplicaRole::Incoming,
            (false, false) => ReplicaRole::Learner,
        }
    };
    let replicas: Vec<_> = membership
        .nodes()
        .map(|(id, host)| ReplicaDescriptor {
            id: ReplicaId(*id),
            node: host.node(),
            role: role(id),
        })
        .collect();
    let newest = replicas.iter().map(|r| r.id.get()).max().unwrap_or(0);
    RangeDescriptor {
        epoch: before.epoch.next_conf_ver(),
        replicas,
        next_replica_id: before.next_replica_id.max(ReplicaId(newest + 1)),
        id: before.id,
        span: before.span.clone(),
    }
}

/// The uniform membership that a joint one leads to; a uniform one is returned unchanged.
pub fn uniform(membership: &Membership) -> Membership {
    let sets = membership.get_joint_config();
    let Some(last) = sets.last() else { return membership.clone() };
    let leaves = |id: &u64| !last.contains(id) && sets.iter().any(|set| set.contains(id));
    let stay = membership.nodes().filter(|(id, _)| !leaves(id)).map(|(id, host)| (*id, *host));
    let stay: BTreeMap<_, _> = stay.collect();
    Membership::new(vec![last.clone()], stay).expect("every voter of the last set stays")
}

/// Whether the membership is joint: two sets vote.
pub fn is_joint(membership: &Membership) -> bool {
    membership.get_joint_config().len() > 1
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::{KeyRange, NodeId, RangeEpoch, RangeId};

    fn membership(sets: &[&[u64]], all: &[u64]) -> Membership {
        let sets = sets.iter().map(|set| set.iter().copied().collect::<BTreeSet<_>>()).collect();
        let hosts: BTreeMap<_, _> = all.iter().map(|id| (*id, Host(id + 10))).collect();
        Membership::new(sets, hosts).unwrap()
    }

    #[test]
    fn descriptor_follows_each_step_of_a_move() {
        let nodes = [NodeId(11), NodeId(12), NodeId(13)];
        let first = RangeDescriptor::first(RangeId(1), KeyRange::all(), &nodes);
        let roles = |d: &RangeDescriptor| d.replicas.iter().map(|r| r.role).collect::<Vec<_>>();
        use ReplicaRole::{Incoming, Learner, Outgoing, Voter};
        let with_learner = descriptor_after(&first, &membership(&[&[1, 2, 3]], &[1, 2, 3, 7]));
        assert_eq!(with_learner.epoch, RangeEpoch { version: 1, conf_ver: 2 });
        assert_eq!(roles(&with_learner), [Voter, Voter, Voter, Learner]);
        assert_eq!(with_learner.next_replica_id, ReplicaId(8));
        assert_eq!(with_learner.replica(ReplicaId(7)).unwrap().node, NodeId(17));
        let joint = membership(&[&[1, 2, 3], &[1, 2, 7]], &[1, 2, 3, 7]);
        let both = descriptor_after(&with_learner, &joint);
        assert_eq!(roles(&both), [Voter, Voter, Outgoing, Incoming]);
        let after = descriptor_after(&both, &uniform(&joint));
        assert_eq!(roles(&after), [Voter, Voter, Voter]);
        assert!(after.has_passed(ReplicaId(3)) && after.is_stable());
        assert_eq!(after.next_replica_id, ReplicaId(8), "a replica id was reused");
    }

    #[test]
    fn uniform_membership_keeps_the_learners_of_a_joint_one() {
        let joint = membership(&[&[1, 2], &[2, 3]], &[1, 2, 3, 9]);
        let after = uniform(&joint);
        assert_eq!(after.voter_ids().collect::<Vec<_>>(), [2, 3]);
        assert_eq!(after.non_write_voter_ids().collect::<Vec<_>>(), [9]);
        assert_eq!(uniform(&after), after);
    }
}
