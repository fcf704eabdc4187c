//! Proposing a command: propose → append → commit → apply here → reply.

use crate::consensus::{NotLeader, ProposeError};
use crate::group::applied::StateMachine;
use crate::group::{Group, GroupError};
use crate::types::{Command, CommittedLeaderId};
use bytes::Bytes;
use isotherm_types::NodeId;
use std::time::{Duration, Instant};

/// Pause between two attempts while the lease of the leader has expired.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

impl<M: StateMachine> Group<M> {
    /// Proposes `command` and returns the reply of the state machine. With `expected_term`, the command
    /// enters the log only if this member leads in that term.
    pub async fn propose(
        &self,
        command: Bytes,
        expected_term: Option<u64>,
    ) -> Result<Vec<u8>, GroupError> {
        if !self.has_disk_space() {
            return Err(GroupError::DiskFull);
        }
        let timeout = Duration::from_millis(self.timing.election_max_ms);
        let deadline = Instant::now() + timeout;
        let node_id = self.member.get();
        let leadership = expected_term.map(|term| CommittedLeaderId { term, node_id });
        loop {
            let instance = self.running()?;
            let entry = instance.propose(Command::new(command.clone()), leadership, false).await;
            let applied = entry.map_err(|_| GroupError::Indeterminate)?.applied();
            let outcome = tokio::time::timeout(timeout * 4, applied).await;
            match outcome.map_err(|_| GroupError::Indeterminate)? {
                Ok((_, reply)) => return Ok(reply.into().unwrap_or_default()),
                Err(ProposeError::NotLeader(error)) => {
                    if !error.is_lease_expired || Instant::now() >= deadline {
                        return Err(not_leader(error));
                    }
                    // Nothing was appended, and a round of heartbeats renews the lease.
                    if !instance.send_heartbeat().await {
                        return Err(GroupError::Stopped);
                    }
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                Err(ProposeError::Indeterminate) => return Err(GroupError::Indeterminate),
            }
        }
    }
}

pub(super) fn not_leader(error: NotLeader) -> GroupError {
    GroupError::NotLeader { leader: error.leader.map(|leader| NodeId(leader.get())) }
}
