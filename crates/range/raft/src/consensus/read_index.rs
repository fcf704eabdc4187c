//! Read index: ensures that this replica leads.

use super::error::ReadIndexError;
use super::instance::Instance;
use crate::types::CommittedLeaderId;
use futures::future::BoxFuture;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{Instant, LinearizerOption};
use std::time::Duration;

impl Instance {
    /// Whether this replica has the leadership `of` and a lease: a quorum responded to a request that is not older
    /// than `lease`. In contrast to [`Self::read_index`] this does not ask the consensus core, so it is fast, and it
    /// does not know about transfers of the leadership.
    ///
    /// The state that it reads may be some time old. That is safe: a quorum grants no vote during a lease, and the log
    /// has the newest vote of this replica before any other task gets it.
    pub fn has_lease(&self, of: CommittedLeaderId, lease: Duration) -> bool {
        let Ok(leader) = self.raft.as_leader() else { return false };
        let is_acknowledged = leader.last_quorum_acked().is_some_and(|at| at.elapsed() < lease);
        is_acknowledged && leader.to_committed_leader_id() == of && self.log.has_voted_for(of)
    }

    /// Ensures that this replica leads: by a lease, if a quorum responded to a request that is not older than
    /// `lease`, otherwise by a round of heartbeats. With a `lease` of zero there always is such a round. It may
    /// take `timeout`; `None`: as long as a leader lease.
    ///
    /// Returns the read index. A read is linearizable once this entry is applied here, if the replica then
    /// still has the leadership that it had before this call.
    pub fn read_index(
        &self,
        lease: Duration,
        timeout: Option<Duration>,
    ) -> BoxFuture<'_, Result<u64, ReadIndexError>> {
        Box::pin(async move {
            let mut option = LinearizerOption::new(Some(lease), true);
            if let Some(timeout) = timeout {
                option = option.with_wait_timeout(timeout);
            }
            match self.raft.get_read_linearizer(option).await {
                Ok(linearizer) => Ok(linearizer.read_log_id().index()),
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(to))) => {
                    Err(ReadIndexError::NotLeader(to.into()))
                }
                Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                    Err(ReadIndexError::NoQuorum)
                }
                Err(RaftError::Fatal(_)) => Err(ReadIndexError::Ended),
            }
        })
    }
}
