//! Confirms a leader by a quorum whose newest vote is for it. That needs no clock, no disk and no heartbeat.
//!
//! A later leader needs the votes of a quorum. One of its voters is also in the quorum that is asked here, and its vote
//! is in its log before the candidate gets it. So if all of them still have the old vote, the later leader is elected after
//! this check began, and has acknowledged nothing before. The members that the status shows can be one change behind. Each
//! change passes through a joint configuration, so a quorum of these members still meets every quorum of the next ones.
//!
//! Sleeping followers keep their clocks stopped and their logs unchanged. One request per node confirms all ranges that are
//! read at the same moment (`context/vote_checks.rs`).

use super::Ensured;
use crate::context::VoteCheck;
use crate::replica::Replica;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_raft::types::CommittedLeaderId;
use isotherm_types::{NodeId, ReplicaId};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// An answer is late after twice the usual round trip and this time. Then the other voters are asked, too.
const PATIENCE_MIN: Duration = Duration::from_millis(10);

/// Whether `confirmed` has a majority of each of the `configurations`: there are two while the members change.
fn has_quorum(configurations: &[BTreeSet<u64>], confirmed: &BTreeSet<u64>) -> bool {
    configurations.iter().all(|voters| voters.intersection(confirmed).count() > voters.len() / 2)
}

/// Another voter of the range.
#[derive(Clone, Copy)]
struct Voter {
    id: u64,
    node: NodeId,
    /// `None`: its node has lately failed to answer in time.
    round_trip: Option<Duration>,
}

impl Replica {
    /// Whether the newest vote of this replica is for `leadership`. Not if it may have lost a later one.
    pub(crate) fn has_voted_for(&self, leadership: CommittedLeaderId) -> bool {
        let Some(instance) = self.instance() else { return false };
        !self.is_voting_disabled()
            && instance.log.has_voted_for(leadership)
            && self.generation.load(Ordering::Acquire) == instance.generation
    }

    /// The leadership of this replica if a quorum confirms it, with the ids of that quorum. Everything that was acknowledged when
    /// this was called is applied here. `None`: a round of the read index has to decide.
    pub(crate) async fn vote_quorum(self: &Arc<Self>) -> Option<(Ensured, BTreeSet<u64>)> {
        let ensured = self.lease.ensured().filter(|ensured| self.still_leads(ensured))?;
        let leadership = ensured.leadership;
        let (configurations, others) = self.voters_by_speed()?;
        let own = self.has_voted_for(leadership).then_some(self.id.get());
        let mut confirmed: BTreeSet<u64> = own.into_iter().collect();
        let ask = |Voter { id, node, .. }: Voter| {
            let check = VoteCheck { range: self.range, follower: ReplicaId(id), leadership };
            async move { (id, self.ctx.vote_checks.ask(node, check).await) }
        };
        let (needed, mut spare) = others.split_at(others.len().div_ceil(2));
        let slowest = needed.iter().filter_map(|voter| voter.round_trip).max();
        let patience = PATIENCE_MIN + slowest.unwrap_or_default() * 2;
        let mut checks = FuturesUnordered::new();
        for voter in needed {
            checks.push(ask(*voter));
        }
        while !has_quorum(&configurations, &confirmed) {
            let answer = match spare {
                // Each voter is asked once, so after the last answer the quorum is out of reach.
                [] => Ok(Some(checks.next().await?)),
                _ => tokio::time::timeout(patience, checks.next()).await,
            };
            if let Ok(Some((id, true))) = answer {
                confirmed.insert(id);
                continue;
            }
            for voter in needed {
                if answer.is_err() && !confirmed.contains(&voter.id) {
                    self.ctx.vote_checks.note_late(voter.node);
                }
            }
            for voter in std::mem::take(&mut spare) {
                checks.push(ask(*voter));
            }
        }
        self.still_leads(&ensured).then_some((ensured, confirmed))
    }

    /// The sets of voters, and the other voters with the fastest first. All ranges of a node choose alike, and so share requests.
    fn voters_by_speed(&self) -> Option<(Vec<BTreeSet<u64>>, Vec<Voter>)> {
        let instance = self.instance()?;
        let status = instance.status();
        let configurations = status.membership().get_joint_config().clone();
        let mut others = Vec::new();
        for (id, host) in status.membership().nodes() {
            if *id != self.id.get() && configurations.iter().any(|voters| voters.contains(id)) {
                others.push(Voter { id: *id, node: host.node(), round_trip: None });
            }
        }
        drop(status);
        for voter in &mut others {
            if !self.ctx.vote_checks.is_late(voter.node) {
                voter.round_trip = self.ctx.detector.recent_round_trip(voter.node);
            }
        }
        others.sort_by_key(|voter| (voter.round_trip.unwrap_or(Duration::MAX), voter.node));
        Some((configurations, others))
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
