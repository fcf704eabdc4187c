//! Confirms the leader by a quorum whose newest vote is for it.
//!
//! A later leader needs the votes of a quorum. One of its voters is also in the quorum that is asked here, and its vote is in its
//! log before the candidate gets it. So if all of them still have the old vote, the later leader is elected after the check began.
//!
//! A round of openraft asks every member, and waits for the heartbeat before it. These checks do neither.

use super::configure::Configuration;
use crate::consensus::Instance;
use crate::group::applied::StateMachine;
use crate::group::method::GroupMethod;
use crate::group::{Group, GroupError};
use crate::types::CommittedLeaderId;
use bytes::Bytes;
use futures::future::{Either, select, try_join_all};
use isotherm_types::{NodeId, ReplicaId};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// A member is late after twice its usual round trip and this time.
const LATE_MARGIN: Duration = Duration::from_millis(10);

impl<M: StateMachine> Group<M> {
    /// The term in which this member leads, confirmed by a quorum after this call began. It costs less than
    /// [`Self::ensure_leadership`], but entries of earlier leaders may not be applied yet. After a success, the lease of this
    /// member is from a heartbeat that was sent at most `age_max` before this call.
    pub async fn confirm_term(&self, age_max: Duration) -> Result<u64, GroupError> {
        let instance = self.running()?;
        let leased = instance.leadership().filter(|of| instance.has_lease(*of, age_max));
        let (Some(leadership), Some((members, round_trip))) =
            (leased, self.nearest_quorum(&instance))
        else {
            return self.ensure_leadership().await;
        };
        let mut checked = pin!(self.check_votes(&instance, leadership, members));
        match tokio::time::timeout(round_trip * 2 + LATE_MARGIN, checked.as_mut()).await {
            Ok(true) => Ok(leadership.term),
            // Members of older versions refuse the check, too.
            Ok(false) => self.ensure_leadership().await,
            Err(_) => {
                let round = pin!(self.ensure_leadership());
                match select(checked, round).await {
                    Either::Left((true, _)) => Ok(leadership.term),
                    Either::Left((false, round)) => round.await,
                    Either::Right((ensured, _)) => ensured,
                }
            }
        }
    }

    /// The term and the member of the newest vote of this member. `None` if it may have lost a later one.
    pub fn newest_vote(&self) -> Option<(u64, NodeId)> {
        let instance = self.running().ok()?;
        let vote = instance.log.voted_for().filter(|vote| self.has_voted_for(&instance, *vote))?;
        Some((vote.term, NodeId(vote.node_id)))
    }

    /// The other voters, if the newest vote of this member is for itself in `term`. Anyone who then finds the same vote at enough of
    /// them for a quorum knows that no later leader was elected before this call. `None` also while the members change.
    pub fn other_voters(&self, term: u64) -> Option<Vec<NodeId>> {
        let Configuration { voters, .. } = self.configuration();
        let [voters] = &voters[..] else { return None };
        let others = voters.iter().copied().filter(|id| *id != self.member);
        let is_own = self.newest_vote() == Some((term, self.member));
        (is_own && voters.contains(&self.member)).then(|| others.collect())
    }

    /// The fewest other voters that form a quorum with this leader, and the longest of their round trips. `None` while the
    /// leadership is in doubt or the members change.
    fn nearest_quorum(&self, instance: &Instance) -> Option<(Vec<u64>, Duration)> {
        self.leased_term()?;
        let (silences, voters) = {
            let status = instance.status();
            let [voters] = &status.membership().get_joint_config()[..] else { return None };
            let silences = status.silences().filter(|(id, _)| voters.contains(&id.get()));
            (silences.collect::<Vec<_>>(), voters.len())
        };
        let heartbeat = Duration::from_millis(self.timing.heartbeat_ms);
        let mut others = Vec::new();
        for (id, silence) in silences.into_iter().filter(|(id, _)| id.get() != self.member.get()) {
            let round_trip = self.detector.recent_round_trip(NodeId(id.get()));
            let silence_max = (heartbeat + round_trip.unwrap_or_default()) * 2;
            let is_silent = silence.is_none_or(|silence| silence > silence_max);
            others.push((is_silent, round_trip, id.get()));
        }
        others.sort_by_key(|(is_silent, trip, id)| (*is_silent, trip.is_none(), *trip, *id));
        let asked = others.get(..voters / 2)?;
        let round_trip = asked.iter().filter_map(|(_, round_trip, _)| *round_trip).max();
        Some((asked.iter().map(|(_, _, id)| *id).collect(), round_trip.unwrap_or_default()))
    }

    /// Whether this member and all `members` still have their vote for `leadership`.
    async fn check_votes(
        &self,
        instance: &Instance,
        leadership: CommittedLeaderId,
        members: Vec<u64>,
    ) -> bool {
        let timeout = Duration::from_millis(self.timing.election_max_ms);
        let term = Bytes::copy_from_slice(&leadership.term.to_be_bytes());
        let mut checks = Vec::new();
        for member in members {
            checks.push(self.call_member(member, GroupMethod::CheckVote, term.clone(), timeout));
        }
        try_join_all(checks).await.is_ok()
            && self.has_voted_for(instance, leadership)
            && self.pause_gate().is_open()
    }

    /// Answers the check of `leader`, whose `payload` is its term. An error is the reason of a refusal.
    pub(in crate::group) fn answer_vote_check(
        &self,
        instance: &Instance,
        leader: ReplicaId,
        payload: &[u8],
    ) -> Result<Bytes, String> {
        let term: [u8; 8] = payload.try_into().map_err(|_| "a term has 8 bytes".to_owned())?;
        let leadership =
            CommittedLeaderId { term: u64::from_be_bytes(term), node_id: leader.get() };
        match self.has_voted_for(instance, leadership) {
            true => Ok(Bytes::new()),
            false => Err("this member does not follow that leader".to_owned()),
        }
    }

    /// A member that does not vote may have lost a later vote, and a replaced instance does not see one.
    fn has_voted_for(&self, instance: &Instance, leadership: CommittedLeaderId) -> bool {
        self.votes()
            && instance.log.has_voted_for(leadership)
            && self.generation.load(Ordering::Acquire) == instance.generation
    }
}
