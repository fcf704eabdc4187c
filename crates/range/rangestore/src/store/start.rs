//! Adds replicas to the store and starts them.

use super::Store;
use crate::context::StoreError;
use crate::replica::{AppliedSplit, ProposalQueue, Replica};
use isotherm_rangestate::state::ReplicaState;
use isotherm_types::ReplicaId;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// If at least this many replicas start at once, they start with stopped clocks.
const MANY_STARTS: usize = 256;

/// Whether the clocks of `count` replicas that start at once may tick from the beginning. If these are very
/// many, all of them would campaign at the same time.
pub(super) fn may_tick(count: usize) -> bool {
    count < MANY_STARTS
}

impl Store {
    /// Starts the replica `id` with `state`: its consensus instance, proposer and supervision.
    pub(crate) async fn start_replica(
        self: &Arc<Self>,
        id: ReplicaId,
        state: ReplicaState,
    ) -> Result<Arc<Replica>, StoreError> {
        self.start_one_of(id, state, 1).await
    }

    /// Starts a replica that is one of `count` that start at once.
    pub(super) async fn start_one_of(
        self: &Arc<Self>,
        id: ReplicaId,
        state: ReplicaState,
        count: usize,
    ) -> Result<Arc<Replica>, StoreError> {
        self.start_hosted(self.host(id, state), count).await
    }

    /// Starts a replica that [`Self::host`] has added, or removes it again.
    pub(super) async fn start_hosted(
        &self,
        (replica, queue): (Arc<Replica>, ProposalQueue),
        count: usize,
    ) -> Result<Arc<Replica>, StoreError> {
        let started = replica.start(queue, may_tick(count)).await;
        if started.is_err() {
            self.replicas.remove(replica.range);
        }
        started.map(|()| replica)
    }

    /// Adds a replica to the store without starting it. When a store opens, it adds all replicas before it
    /// starts the first one: a started replica applies entries, and these may concern a neighbour.
    pub(super) fn host(
        self: &Arc<Self>,
        id: ReplicaId,
        state: ReplicaState,
    ) -> (Arc<Replica>, ProposalQueue) {
        let host = Arc::downgrade(self);
        let (replica, queue) = Replica::new(self.ctx.clone(), host, id, state);
        self.replicas.insert(replica.clone());
        (replica, queue)
    }

    /// Adds a damaged replica to the store. It is never started; the store reports it until it is removed.
    pub(super) fn host_damaged(
        self: &Arc<Self>,
        id: ReplicaId,
        state: ReplicaState,
    ) -> Arc<Replica> {
        let (replica, _) = self.host(id, state);
        replica.set_ended();
        replica
    }

    /// Starts this node's replicas of the children of a split that was applied on this node.
    pub(super) async fn start_children(self: &Arc<Self>, mut split: AppliedSplit) {
        let was_leader = self.replica(split.parent).is_some_and(|p| p.status().is_leader);
        for state in split.children {
            let descriptor = state.descriptor.clone();
            let range = descriptor.id;
            let Some(me) = descriptor.replica_on(self.ctx.node).map(|r| r.id) else {
                tracing::error!(range_id = %range, "a split creates no replica of its child on this node");
                continue;
            };
            // A request of the child's leader to create the replica may hold the claim. It fails soon.
            let _claim = loop {
                match self.ctx.claims.take(range) {
                    Some(claim) => break claim,
                    None => tokio::time::sleep(Duration::from_millis(5)).await,
                }
            };
            if self.replica(range).is_some() {
                continue;
            }
            let (child, queue) = self.host(me, state);
            child.inherit_changes(split.changes.clone());
            child.totals.inherit(&mut split.totals, &descriptor.span, Instant::now());
            if let Err(error) = self.start_hosted((child, queue), 1).await {
                tracing::error!(range_id = %range, error = %error, "cannot start a child of a split");
                continue;
            }
            if was_leader {
                let campaigner = self.campaigner.clone();
                self.ctx.tasks.spawn(async move { campaigner.campaign_when_ready(range).await });
            } else if let Some(child) = self.replica(range) {
                self.ctx.tasks.spawn(async move { child.until_end(child.announce_start()).await });
            }
        }
    }
}
