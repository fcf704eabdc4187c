//! One change of a range's members at a time, each step one membership entry.
//!
//! An entry is proposed with two preconditions: this replica still has the leadership under which the step was
//! checked, and the last membership entry is still the same. The second one covers `conf_ver`, which counts
//! membership entries. `version` is checked before the proposal; an entry that would change it is refused at
//! apply while the members change.

use super::{Instance, Replica};
use crate::context::{FreeSpace, RangeError};
use futures::future::join_all;
use isotherm_raft::consensus::{ChangeMembersError, Confirmation};
use isotherm_raft::types::{CommittedLeaderId, Host, LogId, Membership};
use isotherm_rangestate::state::{is_joint, uniform};
use isotherm_types::{NodeId, RangeDescriptor, ReplicaDescriptor, ReplicaId, ReplicaRole};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// The exclusive right to change the members of a range, or to keep them as they are. Released on drop.
pub struct MembersLock(Arc<Replica>);

impl Drop for MembersLock {
    fn drop(&mut self) {
        self.0.changing.store(false, Ordering::Release);
    }
}

/// The exclusive right to change the members of a range, and the leadership under which it was taken.
/// Released on drop.
pub struct MembershipChange {
    /// The leader that changes the members.
    pub replica: Arc<Replica>,
    instance: Arc<Instance>,
    leadership: CommittedLeaderId,
    _lock: MembersLock,
}

/// The members of a range, read under one lock.
pub struct CurrentMembers {
    /// The descriptor that belongs to the membership.
    pub descriptor: Arc<RangeDescriptor>,
    /// Log id of the last membership entry.
    log_id: Option<LogId>,
    membership: Membership,
}

impl Replica {
    /// Locks the members of the range; `None` while another task has the lock.
    pub(crate) fn lock_members(self: &Arc<Self>) -> Option<MembersLock> {
        let was_locked = self.changing.swap(true, Ordering::AcqRel);
        (!was_locked).then(|| MembersLock(self.clone()))
    }

    /// Whether two sets of voters vote, as in the middle of a replacement. It does not lock the state, which the install of a large
    /// snapshot holds for seconds.
    pub(crate) fn is_joint(&self) -> bool {
        let is_in_one_set = |role| matches!(role, ReplicaRole::Incoming | ReplicaRole::Outgoing);
        self.descriptor().replicas.iter().any(|replica| is_in_one_set(replica.role))
    }
}

impl MembershipChange {
    /// Begins a change. Fails unless `replica` leads and nothing else changes the members.
    pub async fn begin(replica: Arc<Replica>) -> Result<Self, RangeError> {
        let Some(instance) = replica.instance() else {
            return Err(RangeError::NotLeader { leader: None });
        };
        let leadership = instance.leadership().filter(|_| !replica.is_transferring());
        let Some(leadership) = leadership else { return Err(replica.not_leader(&instance)) };
        let Some(lock) = replica.lock_members() else {
            return Err(RangeError::condition("another change of the members is running"));
        };
        if replica.is_frozen() {
            return Err(RangeError::condition("the range is about to be merged"));
        }
        replica.touch();
        if replica.hibernation.has_lapsed() {
            replica.ensure_leadership().await?;
        }
        Ok(Self { replica, instance, leadership, _lock: lock })
    }

    /// The applied members.
    pub async fn current_members(&self) -> CurrentMembers {
        let state = self.replica.state.lock().await;
        let stored = &state.applied.membership;
        CurrentMembers {
            descriptor: state.descriptor.clone(),
            log_id: *stored.log_id(),
            membership: stored.membership().clone(),
        }
    }

    /// Adds the learner `id` on `node`. Returns the new descriptor, as all steps do.
    pub async fn add_learner(
        &self,
        current: &CurrentMembers,
        id: ReplicaId,
        node: NodeId,
    ) -> Result<Arc<RangeDescriptor>, RangeError> {
        let mut hosts = current.hosts();
        hosts.insert(id.get(), Host::from(node));
        self.propose(current, current.voter_sets(), hosts).await
    }

    /// Removes the learner `id`.
    pub async fn remove_learner(
        &self,
        current: &CurrentMembers,
        id: ReplicaId,
    ) -> Result<Arc<RangeDescriptor>, RangeError> {
        let mut hosts = current.hosts();
        hosts.remove(&id.get());
        self.propose(current, current.voter_sets(), hosts).await
    }

    /// Has the current voters vote together with those after the learner `promote` replaced the voter `drop`
    /// (0: no voter).
    pub async fn enter_joint(
        &self,
        current: &CurrentMembers,
        promote: Option<ReplicaId>,
        drop: ReplicaId,
    ) -> Result<Arc<RangeDescriptor>, RangeError> {
        let old: BTreeSet<u64> = current.membership.voter_ids().collect();
        let mut new = old.clone();
        new.remove(&drop.get());
        new.extend(promote.map(ReplicaId::get));
        self.propose(current, vec![old, new], current.hosts()).await
    }

    /// Has only the new set of voters vote.
    pub async fn leave_joint(&self) -> Result<RangeDescriptor, RangeError> {
        let current = self.current_members().await;
        let descriptor = self.propose_membership(&current, uniform(&current.membership)).await?;
        Ok((*descriptor).clone())
    }

    async fn propose(
        &self,
        current: &CurrentMembers,
        voters: Vec<BTreeSet<u64>>,
        hosts: BTreeMap<u64, Host>,
    ) -> Result<Arc<RangeDescriptor>, RangeError> {
        let next = Membership::new(voters, hosts);
        let next = next.map_err(|e| RangeError::Internal(format!("invalid membership: {e}")))?;
        self.propose_membership(current, next).await
    }

    /// Proposes the membership `next` if `current` is still the last one.
    async fn propose_membership(
        &self,
        current: &CurrentMembers,
        next: Membership,
    ) -> Result<Arc<RangeDescriptor>, RangeError> {
        let ctx = &self.replica.ctx;
        let full =
            next.nodes().filter(|(_, host)| ctx.peer_free_space.of(host.node()) == FreeSpace::None);
        let confirmation = Confirmation {
            patience: Duration::from_millis(ctx.timing.election_max_ms),
            unable: full.map(|(id, _)| *id).collect(),
        };
        match self
            .instance
            .change_members(next, current.log_id, self.leadership, confirmation)
            .await
        {
            Ok(()) => Ok(self.replica.descriptor()),
            Err(ChangeMembersError::NotLeader(_)) => Err(self.replica.not_leader(&self.instance)),
            Err(ChangeMembersError::Outdated) => Err(self.replica.epoch_mismatch()),
            Err(ChangeMembersError::Refused(why)) => {
                Err(RangeError::condition(format!("the members cannot be changed now: {why}")))
            }
            Err(ChangeMembersError::Indeterminate) => Err(RangeError::Indeterminate),
        }
    }

    /// Number of entries that `follower` is behind; `None` if it never responded.
    pub fn lag(&self, follower: ReplicaId) -> Option<u64> {
        self.instance.lag(follower)
    }

    /// The voter that can take over the leadership soonest; none of those in `leaving`.
    pub fn successor(&self, leaving: &[ReplicaId]) -> Option<NodeId> {
        let stays = |voter: &ReplicaDescriptor| !leaving.contains(&voter.id);
        self.replica.successor(&self.instance, stays).map(|voter| voter.node)
    }

    /// The voters that are intact and follow closely. Each is asked, because in an idle range the lag does not show
    /// that a node has failed.
    pub async fn voters_in_sync(&self, descriptor: &RangeDescriptor) -> Vec<ReplicaId> {
        let mut checks = Vec::new();
        for voter in descriptor.voters() {
            checks.push(self.is_in_sync(voter));
        }
        let results = join_all(checks).await;
        descriptor.voters().zip(results).filter(|(_, is)| *is).map(|(voter, _)| voter.id).collect()
    }

    async fn is_in_sync(&self, voter: &ReplicaDescriptor) -> bool {
        if voter.id == self.replica.id {
            return self.replica.may_lead();
        }
        let lag_max = self.replica.ctx.tuning.promote_lag_max;
        self.replica.can_hand_over_to(voter).await
            && !self.replica.is_lossy(voter.id)
            && self.lag(voter.id).is_some_and(|lag| lag <= lag_max)
    }

    /// Checks that all voters except `lossy` follow closely: during the change both sets vote, and afterwards
    /// only the smaller one.
    pub fn check_others(&self, lossy: ReplicaId) -> Result<(), RangeError> {
        let (status, lag_max) = (self.replica.status(), self.replica.ctx.tuning.promote_lag_max);
        let follows = |id: ReplicaId| {
            let is_close = self.lag(id).is_some_and(|lag| lag <= lag_max);
            id == self.replica.id || (status.live_replicas.contains(&id) && is_close)
        };
        let mut others = status.descriptor.voters().filter(|v| v.id != lossy);
        match others.find(|v| !follows(v.id)) {
            Some(other) => {
                let why = format!("replica {} does not follow closely", other.id);
                Err(RangeError::Condition(why))
            }
            None => Ok(()),
        }
    }
}

impl CurrentMembers {
    /// Whether two sets of voters vote.
    pub fn is_joint(&self) -> bool {
        is_joint(&self.membership)
    }

    fn voter_sets(&self) -> Vec<BTreeSet<u64>> {
        self.membership.get_joint_config().clone()
    }

    fn hosts(&self) -> BTreeMap<u64, Host> {
        self.membership.nodes().map(|(id, host)| (*id, *host)).collect()
    }
}
