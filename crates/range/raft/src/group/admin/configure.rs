//! Changes the members of the group, one configuration at a time.

use crate::consensus::{ChangeMembersError, Confirmation};
use crate::group::Group;
use crate::group::applied::StateMachine;
use crate::types::{CommittedLeaderId, Host, LogId, Membership};
use isotherm_types::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Who votes, and who receives the log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Configuration {
    /// One set; in a joint configuration the old and the new one.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Voters and learners.
    pub members: BTreeSet<NodeId>,
}

impl From<&Membership> for Configuration {
    fn from(membership: &Membership) -> Self {
        let sets = membership.get_joint_config().iter();
        Self {
            voters: sets.map(|set| set.iter().copied().map(NodeId).collect()).collect(),
            members: membership.nodes().map(|(id, _)| NodeId(*id)).collect(),
        }
    }
}

impl<M: StateMachine> Group<M> {
    /// The newest configuration in the log. It need not be committed, and is empty in the first moments of an instance.
    pub fn configuration(&self) -> Configuration {
        let Ok(instance) = self.running() else { return Configuration::default() };
        Configuration::from(instance.status().membership())
    }

    /// The newest configuration with the id of its entry; `None` until it is applied.
    pub fn settled_configuration(&self) -> Option<(Configuration, LogId)> {
        let (_, stored) = self.applied.last_applied();
        let (applied, entry) = (Configuration::from(stored.membership()), (*stored.log_id())?);
        (applied == self.configuration()).then_some((applied, entry))
    }

    /// Proposes `next` and waits until it is applied. It enters the log only if this member leads in `term`, and the
    /// newest configuration is still that of the entry `last`.
    pub async fn configure(
        &self,
        next: &Configuration,
        last: LogId,
        term: u64,
    ) -> Result<(), ChangeMembersError> {
        let instance = self.running().map_err(|e| ChangeMembersError::Refused(e.to_string()))?;
        let voters: Vec<BTreeSet<u64>> =
            next.voters.iter().map(|set| set.iter().map(|id| id.get()).collect()).collect();
        let hosts: BTreeMap<u64, Host> =
            next.members.iter().map(|id| (id.get(), Host::from(*id))).collect();
        let next = Membership::new(voters, hosts)
            .map_err(|e| ChangeMembersError::Refused(e.to_string()))?;
        let leadership = CommittedLeaderId { term, node_id: self.member.get() };
        let patience = Duration::from_millis(self.timing.election_max_ms);
        let confirmation = Confirmation { patience, unable: BTreeSet::new() };
        let change = instance.change_members(next, Some(last), leadership, confirmation);
        let changed = tokio::time::timeout(patience * 5, change).await;
        changed.unwrap_or(Err(ChangeMembersError::Indeterminate))
    }
}
