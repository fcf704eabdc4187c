//! Creates the first ranges of a cluster.

use super::Store;
use super::open::{ELECTION_EACH, STARTS_AT_ONCE};
use crate::context::StoreError;
use crate::replica::has_tombstone;
use futures::StreamExt;
use futures::future::BoxFuture;
use isotherm_rangestate::state::{ReplicaState, SessionMemory};
use isotherm_storage::{DataBatch, ReplicaKey};
use isotherm_types::{RangeDescriptor, RangeId, Timestamp, fault};
use std::sync::Arc;

impl Store {
    /// Creates empty ranges at the request of the meta service, when the cluster is bootstrapped. Skips
    /// ranges that exist on this node, are being created, or were removed for good: a restarted node may get
    /// the same request again.
    ///
    /// A node that has missed the bootstrap can already have the child of a split. The other ranges are then created, and
    /// [`StoreError::Overlap`] names one that was not. Boxed, as [`Store::open`].
    pub fn seed<'a>(
        self: &'a Arc<Self>,
        descriptors: &'a [RangeDescriptor],
    ) -> BoxFuture<'a, Result<(), StoreError>> {
        Box::pin(async move {
            let (mut states, mut claims, mut spans) = (Vec::new(), Vec::new(), Vec::new());
            let mut outcome = Ok(());
            for descriptor in descriptors {
                let claim = self.ctx.claims.take(descriptor.id);
                let Some(claim) = claim.filter(|_| self.replica(descriptor.id).is_none()) else {
                    continue;
                };
                let Some(me) = descriptor.replica_on(self.ctx.node).map(|r| r.id) else {
                    let why = format!("{} has no replica on this node", descriptor.id);
                    return Err(StoreError::Corrupt(why));
                };
                let key = ReplicaKey { range: descriptor.id, replica: me };
                if has_tombstone(&self.ctx, key)? && !fault!(SeedAgain) {
                    tracing::info!(range_id = %descriptor.id, replica_id = %me, "a first range was removed from this node: not creating it again");
                    continue;
                }
                match self.ctx.spans.reserve_new(descriptor.id, &descriptor.span) {
                    Ok(span) => spans.push(span),
                    Err(overlap) => {
                        outcome = Err(overlap.into());
                        continue;
                    }
                }
                claims.push(claim);
                let memory = SessionMemory::default();
                states.push((me, ReplicaState::seed(descriptor.clone(), Timestamp::ZERO, memory)));
            }
            if states.is_empty() {
                return outcome;
            }
            // From here on the ranges may be on disk, and the next start of the store starts them.
            spans.into_iter().for_each(|span| span.keep());
            let mut batch = DataBatch::new();
            states.iter().for_each(|(_, state)| state.persist_into(&mut batch));
            let ctx = self.ctx.clone();
            isotherm_task::blocking(move || {
                ctx.data.write(batch).and_then(|()| ctx.data_flushes.flush())
            })
            .await
            .map_err(|e| StoreError::Corrupt(format!("cannot seed ranges: {e}")))??;
            let ranges: Vec<RangeId> =
                states.iter().map(|(_, state)| state.descriptor.id).collect();
            let count = states.len();
            let starts = states.into_iter().map(|(id, state)| self.start_one_of(id, state, count));
            let mut starts = futures::stream::iter(starts).buffer_unordered(STARTS_AT_ONCE);
            while let Some(started) = starts.next().await {
                started?;
            }
            drop(starts);
            drop(claims);
            tracing::info!(ranges = ranges.len(), "ranges seeded");
            for range in ranges {
                // Spreads the leaders: the range id selects the replica that campaigns first.
                let campaigner = self.campaigner.clone();
                self.ctx.tasks.spawn(async move { campaigner.campaign_if_first(range).await });
            }
            // For ranges whose first candidate is not elected.
            let delay = self.ctx.timing.vote_withholding() + ELECTION_EACH * count as u32;
            self.liveness_watch.begin_elections(delay);
            outcome
        })
    }
}
