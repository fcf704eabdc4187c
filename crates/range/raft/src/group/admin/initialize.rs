//! Initializes a new group.

use crate::group::applied::StateMachine;
use crate::group::{Group, GroupError};
use crate::types::Host;
use isotherm_types::NodeId;
use openraft::errors::{InitializeError, RaftError};
use std::collections::BTreeMap;

impl<M: StateMachine> Group<M> {
    /// Sets the first members of the group. Does nothing if the group already has members. Every member may
    /// call it, with the same members.
    pub async fn initialize(&self, members: &[NodeId]) -> Result<(), GroupError> {
        let instance = self.running()?;
        let hosts: BTreeMap<u64, Host> =
            members.iter().map(|node| (node.get(), Host::from(*node))).collect();
        match instance.initialize(hosts).await {
            Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => Ok(()),
            Err(RaftError::APIError(error)) => {
                tracing::error!(error = %error, "group cannot be initialized");
                Err(GroupError::NotLeader { leader: None })
            }
            Err(RaftError::Fatal(_)) => Err(GroupError::Stopped),
        }
    }
}
