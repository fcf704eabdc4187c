//! Tells a watch that it need not read a sleeping range again until that wakes (`context/wakes.rs`).

use crate::replica::Replica;
use isotherm_types::{KeyRange, NodeId, Timestamp, fault};
use std::sync::Arc;

/// The keys of a page have no further change below `deadline`, unless one of `nodes` notes a wake after the read has begun.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Quiet {
    /// The nodes of the leader, and of a quorum that has confirmed it.
    pub nodes: Vec<NodeId>,
    /// A row may expire at this timestamp.
    pub deadline: Timestamp,
}

impl Replica {
    /// `None` unless `span` is quiet above `after`. The caller has seen this replica sleep as the leader, and has read `span` since.
    pub(super) async fn quiet(
        self: &Arc<Self>,
        span: &KeyRange,
        after: Timestamp,
    ) -> Option<Quiet> {
        if !self.may_lead() || self.feed.recent.lock().newest() > after {
            return None;
        }
        let deadline = self.next_deadline(span, after)?;
        let deadline = if fault!(WatchSkipsDeadlines) { Timestamp::MAX } else { deadline };
        if !self.hibernation.is_stopped_leader() {
            return None;
        }
        let (_, mut confirmed) = self.vote_quorum().await?;
        if fault!(WatchAsksOnlyLeader) {
            confirmed.clear();
        }
        confirmed.insert(self.id.get());
        let descriptor = self.descriptor();
        let node = |id: u64| {
            descriptor.voters().find(|voter| voter.id.get() == id).map(|voter| voter.node)
        };
        Some(Quiet { nodes: confirmed.into_iter().map(node).collect::<Option<_>>()?, deadline })
    }
}
