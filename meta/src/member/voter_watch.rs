//! Which members take part in the decisions of the group.
//!
//! A member that can be reached need not: it may wait for its readmission, have a full disk, or be of another cluster.

use super::meta::Meta;
use isotherm_types::NodeId;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Time that a member has to respond, and to store an entry.
const PATIENCE: Duration = Duration::from_secs(2);

/// Compares the logs of the other members with that of the leader.
pub(crate) struct VoterWatch {
    meta: Arc<Meta>,
    /// An entry that every member has had time to store.
    due: AtomicU64,
}

impl VoterWatch {
    pub(crate) fn new(meta: Arc<Meta>) -> Self {
        Self { meta, due: AtomicU64::new(0) }
    }

    /// Follows the log while this member leads, until dropped.
    pub(crate) async fn run(&self) {
        self.due.store(0, Ordering::Release);
        loop {
            let last = self.meta.last_log_index();
            tokio::time::sleep(PATIENCE).await;
            self.due.store(last, Ordering::Release);
        }
    }

    pub(crate) fn not_voting(&self) -> Vec<NodeId> {
        self.meta.members_behind(self.due.load(Ordering::Acquire), PATIENCE)
    }

    /// How many more members may fail, if `not_voting` members do not vote.
    pub(crate) fn tolerated_failures(&self, not_voting: usize) -> u64 {
        self.meta.minority().saturating_sub(not_voting) as u64
    }
}
