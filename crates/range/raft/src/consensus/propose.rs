//! Proposing an entry: propose → append → commit → apply here → reply.

use super::error::ProposeError;
use super::instance::Instance;
use crate::types::{
    Command, CommittedLeaderId, LogId, ProgressResponder, Reply, TypeConfig, WriteResult,
};
use futures::future::BoxFuture;
use openraft::alias::OneshotReceiverOf;

/// Receives the id of an entry when it is committed. An error: that did not happen under this leadership.
pub type CommitReceiver = OneshotReceiverOf<TypeConfig, LogId>;

/// An entry that was passed to consensus.
pub struct ProposedEntry {
    /// Present if the proposer asked for it.
    pub committed: Option<CommitReceiver>,
    outcome: OneshotReceiverOf<TypeConfig, WriteResult>,
}

impl ProposedEntry {
    /// Waits until the entry is applied here. Returns its index and the reply of the state machine.
    pub async fn applied(self) -> Result<(u64, Reply), ProposeError> {
        match self.outcome.await {
            Ok(Ok(done)) => Ok((done.log_id.index, done.data)),
            Ok(Err(error)) => Err(error.into()),
            // The instance ended.
            Err(_) => Err(ProposeError::Indeterminate),
        }
    }
}

impl Instance {
    /// Proposes `command`. With `leadership`, it enters the log only if this replica leads under that one. An
    /// error is always [`ProposeError::Indeterminate`]: the instance has failed, before or after it took the
    /// command. Refusals are the result of [`ProposedEntry::applied`].
    pub fn propose(
        &self,
        command: Command,
        leadership: Option<CommittedLeaderId>,
        reports_commit: bool,
    ) -> BoxFuture<'_, Result<ProposedEntry, ProposeError>> {
        Box::pin(async move {
            let (responder, committed, outcome) = if reports_commit {
                let (responder, committed, outcome) = ProgressResponder::<WriteResult>::new();
                (responder, Some(committed), outcome)
            } else {
                let (responder, outcome) = ProgressResponder::<WriteResult>::complete_only();
                (responder, None, outcome)
            };
            let mut write = self.raft.write(command).responder(responder);
            if let Some(leadership) = leadership {
                write = write.with_leader(leadership);
            }
            write.await.map_err(|_| ProposeError::Indeterminate)?;
            Ok(ProposedEntry { committed, outcome })
        })
    }
}
