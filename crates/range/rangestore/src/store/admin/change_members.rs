//! Changes the members of a range: adds a learner, replaces or removes a voter, removes a learner. Each step is one
//! membership entry ([`MembershipChange`]).
//!
//! Steps to replace a voter: the learner has (nearly) all entries → the leader transfers its leadership if it
//! is the voter to be replaced → both sets of voters vote (joint configuration) → only the new set votes. If
//! the leader fails in between, the next one completes the change
//! ([`RangeAdmin::finish_joint_config`]). It never reverts it, because the old set may contain a node that no
//! longer exists.
//!
//! The only intact voter of a range has no successor before the joint configuration. It transfers its leadership in
//! that configuration, and the new voter completes the change.

use super::RangeAdmin;
use crate::context::RangeError;
use crate::replica::{CurrentMembers, MembershipChange, Replica};
use crate::store::create::request_creation;
use crate::store::wait_until::wait_until;
use isotherm_types::limits::REPLICAS_MAX;
use isotherm_types::{NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId, ReplicaRole};
use std::sync::Arc;
use std::time::Duration;

/// Most rounds for which the only voter waits until its successor has stored columns. It serves meanwhile.
const STORING_ROUNDS_MAX: u32 = 15;

/// Returns an error if `count` exceeds the limit of replicas per range.
fn check_replicas(range: RangeId, count: usize) -> Result<(), RangeError> {
    if count <= REPLICAS_MAX {
        return Ok(());
    }
    Err(RangeError::condition(format!(
        "{range} would have {count} replicas: the limit is {REPLICAS_MAX}"
    )))
}

/// Refuses to remove the voter `id` if that costs the quorum, or keeps a worse replica in its place.
fn check_removal(
    range: &RangeDescriptor,
    in_sync: &[ReplicaId],
    id: ReplicaId,
) -> Result<(), RangeError> {
    let voters = range.voters().count();
    let why = if voters == 1 {
        "it is the only one"
    } else if in_sync.len() * 2 <= voters {
        "too few replicas follow closely"
    } else if in_sync.contains(&id) && in_sync.len() < voters {
        "it follows closely, and another one does not"
    } else {
        return Ok(());
    };
    Err(RangeError::condition(format!("replica {id} of {} stays: {why}", range.id)))
}

impl RangeAdmin {
    async fn begin_change(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
    ) -> Result<(MembershipChange, CurrentMembers), RangeError> {
        let change = MembershipChange::begin(self.replicas.find(range)?).await?;
        let current = change.current_members().await;
        if current.descriptor.epoch != epoch {
            return Err(change.replica.epoch_mismatch());
        }
        Ok((change, current))
    }

    /// Adds the replica `id` on `node` to `range` as a learner and has it created there. `id` must be higher
    /// than all previous ids of the range. Does nothing if the replica is already a member.
    pub async fn add_learner(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        node: NodeId,
        id: ReplicaId,
    ) -> Result<RangeDescriptor, RangeError> {
        let (change, current) = self.begin_change(range, epoch).await?;
        let descriptor = &current.descriptor;
        if descriptor.replica(id).is_some_and(|r| r.node == node) {
            return Ok((**descriptor).clone());
        }
        if id < descriptor.next_replica_id {
            return Err(RangeError::condition(format!(
                "replica id {id} of {range} was used before"
            )));
        }
        if descriptor.replica_on(node).is_some() {
            return Err(RangeError::condition(format!("{range} already has a replica on {node}")));
        }
        if !descriptor.is_stable() {
            return Err(RangeError::condition(format!("the members of {range} are changing")));
        }
        check_replicas(range, descriptor.replicas.len() + 1)?;
        let descriptor = change.add_learner(&current, id, node).await?;
        // If this request is lost, the next round of reconciliation repeats it.
        request_creation(&change.replica, id).await;
        Ok((*descriptor).clone())
    }

    /// Makes the learner `promote` a voter, in place of the voter `drop` (0: of none). If `promote` is 0, only removes
    /// `drop`.
    pub async fn change_replicas(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        promote: ReplicaId,
        drop: ReplicaId,
    ) -> Result<RangeDescriptor, RangeError> {
        let (change, current) = self.begin_change(range, epoch).await?;
        if promote.get() == 0 {
            return self.remove_voter(&change, &current, drop).await;
        }
        let descriptor = &current.descriptor;
        let role = |id| descriptor.replica(id).map(|r| r.role);
        match (role(promote), role(drop)) {
            (Some(ReplicaRole::Voter), None) => return Ok((**descriptor).clone()),
            (Some(ReplicaRole::Incoming), Some(ReplicaRole::Outgoing)) => {
                if drop == change.replica.id {
                    return Err(self.transfer_to_staying_voter(&change, &[drop]).await);
                }
                return change.leave_joint().await;
            }
            (Some(ReplicaRole::Incoming), None) if drop.get() == 0 => {
                return change.leave_joint().await;
            }
            (Some(ReplicaRole::Learner), None) if drop.get() == 0 => {}
            (Some(ReplicaRole::Learner), Some(ReplicaRole::Voter)) => {}
            (promote_is, drop_is) => {
                return Err(RangeError::condition(format!(
                    "of {range}, replica {promote} must be a learner and {drop} a voter; they are \
                     {promote_is:?} and {drop_is:?}"
                )));
            }
        }
        if change.replica.is_lossy(promote) {
            return Err(RangeError::condition(format!(
                "replica {promote} of {range} lost log entries"
            )));
        }
        self.wait_for_learner(&change, promote).await?;
        if drop == change.replica.id {
            if change.successor(&[drop]).is_none() {
                let patience = self.ctx.tuning.round_interval() * STORING_ROUNDS_MAX;
                // A leader with a short disk has no columns, so it leaves at once.
                if change.replica.has_stored_columns()
                    && change.replica.column_peers.awaits(promote, patience)
                {
                    let why = format!("the learner {promote} is storing its columns");
                    return Err(RangeError::condition(why));
                }
                // The range needs both nodes from here on, and the learner may have ended since it caught up.
                if let Some(learner) = descriptor.replica(promote)
                    && !change.replica.can_hand_over_to(learner).await
                {
                    let why = format!("the learner {promote} cannot lead now");
                    return Err(RangeError::condition(why));
                }
                change.enter_joint(&current, Some(promote), drop).await?;
                self.ctx.faults.joint_entered().await;
            }
            return Err(self.transfer_to_staying_voter(&change, &[drop]).await);
        }
        change.enter_joint(&current, Some(promote), drop).await?;
        self.ctx.faults.joint_entered().await;
        change.leave_joint().await
    }

    /// Removes the voter `id` without a successor. Does nothing if it is not a member.
    async fn remove_voter(
        &self,
        change: &MembershipChange,
        current: &CurrentMembers,
        id: ReplicaId,
    ) -> Result<RangeDescriptor, RangeError> {
        let descriptor = &current.descriptor;
        if descriptor.replica(id).is_none() {
            return Ok((**descriptor).clone());
        }
        if !descriptor.is_stable() {
            let why = format!("the members of {} are changing", descriptor.id);
            return Err(RangeError::condition(why));
        }
        check_removal(descriptor, &change.voters_in_sync(descriptor).await, id)?;
        if id == change.replica.id {
            return Err(self.transfer_to_staying_voter(change, &[id]).await);
        }
        change.enter_joint(current, None, id).await?;
        self.ctx.faults.joint_entered().await;
        change.leave_joint().await
    }

    /// Removes the learner `id`. Does nothing if it is not a member.
    pub async fn remove_learner(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        id: ReplicaId,
    ) -> Result<RangeDescriptor, RangeError> {
        let (change, current) = self.begin_change(range, epoch).await?;
        match current.descriptor.replica(id).map(|r| r.role) {
            None => Ok((*current.descriptor).clone()),
            Some(ReplicaRole::Learner) => Ok((*change.remove_learner(&current, id).await?).clone()),
            Some(role) => Err(RangeError::condition(format!(
                "replica {id} of {range} is a voter ({role:?}), not a learner"
            ))),
        }
    }

    /// Waits for up to one election timeout until the learner is close enough to the leader to vote.
    async fn wait_for_learner(
        &self,
        change: &MembershipChange,
        learner: ReplicaId,
    ) -> Result<(), RangeError> {
        let timeout = Duration::from_millis(self.ctx.timing.election_max_ms);
        let lag_max = self.ctx.tuning.promote_lag_max;
        let close = || change.lag(learner).is_some_and(|lag| lag <= lag_max);
        if wait_until(timeout, close).await {
            return Ok(());
        }
        if let Some((sent, bytes)) = change.replica.catch_ups().progress(learner) {
            // The size is an estimate.
            let percent = (sent.saturating_mul(100) / bytes.max(1)).min(99);
            return Err(RangeError::condition(format!(
                "the learner {learner} has {percent} % of its snapshot"
            )));
        }
        Err(RangeError::condition(match change.lag(learner) {
            Some(lag) => format!("the learner {learner} is {lag} entries behind"),
            None => format!("the learner {learner} has not responded yet"),
        }))
    }

    /// Transfers the leadership to a voter that is not in `leaving`. The returned error contains the new
    /// leader, to which the caller must repeat its request.
    async fn transfer_to_staying_voter(
        &self,
        change: &MembershipChange,
        leaving: &[ReplicaId],
    ) -> RangeError {
        let Some(to) = change.successor(leaving) else {
            return RangeError::condition(
                "there is no other voter that can take over the leadership",
            );
        };
        match self.transfer_leader(change.replica.range, to).await {
            Ok(()) => RangeError::NotLeader { leader: Some(to) },
            Err(error) => error,
        }
    }

    /// Completes a replacement of a voter that an earlier leader began: the range is still in a joint
    /// configuration.
    pub(in crate::store) async fn finish_joint_config(&self, replica: &Arc<Replica>) {
        if !replica.is_joint() {
            return;
        }
        // This replica does not lead, or is changing the members itself.
        let Ok(change) = MembershipChange::begin(replica.clone()).await else { return };
        let current = change.current_members().await;
        if !current.is_joint() {
            return;
        }
        tracing::info!(range_id = %replica.range, epoch = %current.descriptor.epoch, "completing a membership change of an earlier leader");
        let role = current.descriptor.replica(replica.id).map(|r| r.role);
        let finished = if role == Some(ReplicaRole::Outgoing) {
            Err(self.transfer_to_staying_voter(&change, &[]).await)
        } else {
            change.leave_joint().await
        };
        if let Err(error) = finished {
            tracing::debug!(range_id = %replica.range, error = %error, "cannot complete a membership change yet");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_above_the_limit_is_refused() {
        assert!(check_replicas(RangeId(7), REPLICAS_MAX).is_ok());
        let refused = check_replicas(RangeId(7), REPLICAS_MAX + 1);
        assert!(refused.is_err_and(|e| e.to_string().contains("17 replicas: the limit is 16")));
    }
}
