//! Confirms the leader of a sleeping range without waking it: by a quorum whose newest vote is for this leader.
//!
//! A later leader needs the votes of a quorum. One of its voters is also in the quorum that is asked here, and its vote
//! is in its log before the candidate gets it. So if all of them still have the old vote, the later leader is elected after
//! this check began, and has acknowledged nothing before.
//!
//! Sleeping followers keep their clocks stopped and their logs unchanged. One request per node confirms all ranges that are
//! read at the same moment (`context/vote_checks.rs`), so that an aggregate over thousands of idle ranges is cheap.

use crate::context::VoteCheck;
use crate::replica::Replica;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::ReplicaDescriptor;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Usually a bare majority is asked. If one of them does not respond within this time, the others are asked, too.
const ASK_OTHERS_AFTER: Duration = Duration::from_millis(10);

/// Whether `confirmed` has a majority of each of the `configurations`: there are two while the members change.
fn has_quorum(configurations: &[BTreeSet<u64>], confirmed: &BTreeSet<u64>) -> bool {
    configurations.iter().all(|voters| voters.intersection(confirmed).count() > voters.len() / 2)
}

impl Replica {
    /// Whether the newest vote of this replica is for `leadership`. Not if it may have lost a later one.
    pub(crate) fn has_voted_for(&self, leadership: CommittedLeaderId) -> bool {
        let Some(instance) = self.instance() else { return false };
        !self.is_voting_disabled()
            && instance.log.has_voted_for(leadership)
            && self.generation.load(Ordering::Acquire) == instance.generation
    }

    /// The leadership of this replica, if its clock is stopped and a quorum confirms it. Everything that was committed when this was
    /// called is applied here. `None`: the range has to wake, or another replica leads.
    pub(crate) async fn leadership_while_asleep(self: &Arc<Self>) -> Option<CommittedLeaderId> {
        self.vote_quorum().await.map(|(leadership, _)| leadership)
    }

    /// Like [`Self::leadership_while_asleep`], with the ids of the replicas that have confirmed the leadership.
    pub(crate) async fn vote_quorum(
        self: &Arc<Self>,
    ) -> Option<(CommittedLeaderId, BTreeSet<u64>)> {
        let ensured = self.lease.ensured()?;
        let leadership = ensured.leadership;
        let leads = || {
            let instance = self.instance()?;
            (instance.leadership() == Some(leadership) && self.is_valid(&ensured))
                .then_some(instance)
        };
        if !self.hibernation.is_stopped_leader() {
            return None;
        }
        let configurations = leads()?.status().membership().get_joint_config().clone();
        let own = self.has_voted_for(leadership).then_some(self.id.get());
        let mut confirmed: BTreeSet<u64> = own.into_iter().collect();
        // Nodes that respond come first, so that usually a majority is asked, and not all.
        let descriptor = self.descriptor();
        let mut others: Vec<_> = descriptor.voters().filter(|v| v.id != self.id).collect();
        others.sort_by_key(|voter| (self.ctx.liveness.is_lost(voter.node), voter.node));
        let majority = descriptor.voters().count() / 2;
        let mut others = others.into_iter();
        let ask = |voter: &ReplicaDescriptor| {
            let (id, node) = (voter.id, voter.node);
            let check = VoteCheck { range: self.range, follower: id, leadership };
            async move { (id, self.ctx.vote_checks.ask(node, check).await) }
        };
        let mut checks: FuturesUnordered<_> = others.by_ref().take(majority).map(ask).collect();
        while !has_quorum(&configurations, &confirmed) {
            match tokio::time::timeout(ASK_OTHERS_AFTER, checks.next()).await {
                Ok(Some((id, true))) => drop(confirmed.insert(id.get())),
                // Each voter is asked once, so after the last answer the quorum is out of reach.
                Ok(None) if others.len() == 0 => return None,
                Ok(Some((_, false)) | None) | Err(_) => checks.extend(others.by_ref().map(ask)),
            }
        }
        leads().map(|_| (leadership, confirmed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_configurations_need_a_majority_while_members_change() {
        let (old, new) = (BTreeSet::from([1, 2, 3]), BTreeSet::from([1, 4, 5]));
        let joint = [old.clone(), new];
        assert!(has_quorum(&[old], &BTreeSet::from([1, 2])));
        assert!(!has_quorum(&joint, &BTreeSet::from([1, 2])));
        assert!(!has_quorum(&joint, &BTreeSet::from([1, 4, 5])));
        assert!(has_quorum(&joint, &BTreeSet::from([1, 3, 5])));
    }
}
