//! Splits a range.
//!
//! Steps: the leader checks and proposes the split (`replica/proposer/changes.rs`) → every replica applies it in one
//! batch with the rows of the children, flushes, and publishes the new descriptors (`state/apply_split.rs`,
//! `replica/publish.rs`) → each node starts its replicas of the children (`store/start.rs`) → the node
//! of the parent's leader campaigns for the children as soon as a quorum of their replicas is ready
//! (`store/campaign.rs`).

use super::RangeAdmin;
use crate::context::{RangeError, StoreMethod};
use crate::replica::{CopyState, Replica};
use isotherm_raft::SendError;
use isotherm_raft::network::Method;
use isotherm_rangestate::command::{Split, SplitChild};
use isotherm_types::limits::SPLIT_KEYS_MAX;
use isotherm_types::{Key, RangeDescriptor, RangeEpoch, RangeId, ReplicaId};

/// Whether the range that `leader` leads has no quorum without its lossy or damaged replicas. An only follower that does not
/// respond may be one of them.
async fn needs_lossy_voter(leader: &Replica) -> bool {
    for lossy in leader.lossy_members() {
        if !leader.has_quorum_without(lossy.id).await {
            return true;
        }
    }
    // A leader forgets the report of its only follower, because it cannot remove that one.
    let descriptor = leader.descriptor();
    let followers: Vec<_> = descriptor.voters().filter(|voter| voter.id != leader.id).collect();
    let [follower] = followers[..] else { return false };
    match leader.copy_state_of(follower, None).await {
        Ok(state) => state == CopyState::Unusable,
        // An older release does not know the question, and runs no log-only replica.
        Err(SendError::Refused(why)) => !is_unknown_method(&why),
        Err(SendError::Unreachable(_) | SendError::TimedOut) => true,
    }
}

/// Whether `refusal` comes from a release without [`StoreMethod::CheckCopy`].
fn is_unknown_method(refusal: &str) -> bool {
    Method::try_from(StoreMethod::CheckCopy as u32).is_err_and(|text| refusal.contains(&text))
}

impl RangeAdmin {
    /// Splits `range` at `keys`. `children` are unused range ids, one per key. Returns the new descriptors of
    /// the parent and the children.
    pub async fn split(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        keys: Vec<Key>,
        children: Vec<RangeId>,
    ) -> Result<Vec<RangeDescriptor>, RangeError> {
        let replica = self.replicas.find(range)?;
        let descriptor = replica.descriptor();
        if descriptor.epoch != epoch {
            return Err(replica.epoch_mismatch());
        }
        if keys.is_empty() || keys.len() != children.len() {
            return Err(RangeError::Invalid("a split needs one new range id per key".into()));
        }
        if keys.len() > SPLIT_KEYS_MAX {
            let why = format!("a range is cut at {SPLIT_KEYS_MAX} keys at once, at most");
            return Err(RangeError::Invalid(why));
        }
        if descriptor.span.split_at(&keys).is_none() {
            let why = "every split key must lie strictly inside the range, in ascending order";
            return Err(RangeError::Invalid(why.into()));
        }
        if let Some(used) = children.iter().find(|id| self.replicas.find(**id).is_ok()) {
            let why =
                format!("the id {used} is in use: the meta service has lost a part of its state");
            return Err(RangeError::Condition(why));
        }
        if replica.is_frozen() {
            return Err(RangeError::Condition(format!("{range} is about to be merged")));
        }
        if !descriptor.is_stable() {
            let why = format!(
                "the members of {range} are changing: split it when the change is complete"
            );
            return Err(RangeError::Condition(why));
        }
        // A damaged replica may never apply the split, and the children need a quorum to get new replicas.
        if needs_lossy_voter(&replica).await {
            let why = format!("replicas of {range} are rebuilt or do not respond: split it later");
            return Err(RangeError::Condition(why));
        }
        let replicas: Vec<_> = (1..=descriptor.replicas.len() as u64).map(ReplicaId).collect();
        let child = |range| SplitChild { range, replicas: replicas.clone() };
        let children = children.into_iter().map(child).collect();
        replica.split(Split { epoch, keys, children }).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_refusal_of_an_older_release_permits_a_split() {
        assert!(is_unknown_method("method 134 is not known here"));
        assert!(!is_unknown_method("this node does not have that replica"));
    }
}
