//! Has new ranges elect a leader soon.

use super::replica_table::ReplicaTable;
use crate::context::{StoreContext, StoreMethod};
use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt};
use isotherm_types::{Backoff, RangeId};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Pauses between the checks whether a new range is ready.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(500));
/// New ranges that campaign concurrently.
const CAMPAIGNS_AT_ONCE: usize = 64;

/// Campaigns for new ranges.
pub struct Campaigner {
    ctx: Arc<StoreContext>,
    replicas: Arc<ReplicaTable>,
    /// New ranges that may campaign concurrently.
    permits: Semaphore,
}

impl Campaigner {
    /// Campaigns for ranges that `replicas` contains.
    pub fn new(ctx: &Arc<StoreContext>, replicas: &Arc<ReplicaTable>) -> Self {
        let permits = Semaphore::new(CAMPAIGNS_AT_ONCE);
        Self { ctx: ctx.clone(), replicas: replicas.clone(), permits }
    }

    /// Campaigns for a new range if the range id selects this replica.
    pub async fn campaign_if_first(&self, range: RangeId) {
        let Some(replica) = self.replicas.get(range) else { return };
        let descriptor = replica.descriptor();
        let position = (range.get() % descriptor.replicas.len() as u64) as usize;
        if descriptor.replicas[position].node == self.ctx.node {
            self.campaign_when_ready(range).await;
        }
    }

    /// Campaigns as soon as a quorum hosts the range: an earlier election would fail and only raise the term.
    pub async fn campaign_when_ready(&self, range: RangeId) {
        let Some(replica) = self.replicas.get(range) else { return };
        let descriptor = replica.descriptor();
        let quorum = descriptor.voters().count() / 2 + 1;
        let timeout = Duration::from_millis(self.ctx.timing.election_max_ms * 4);
        let campaign = async {
            // Limits the concurrent campaigns of thousands of new ranges.
            let Ok(_permit) = self.permits.acquire().await else { return };
            let (deadline, mut backoff) = (Instant::now() + timeout, BACKOFF);
            while Instant::now() < deadline {
                // Concurrent requests, so that an unreachable replica does not delay the election.
                let (mut ready, mut responses) = (1, FuturesUnordered::new());
                for other in descriptor.voters().filter(|v| v.id != replica.id) {
                    responses.push(replica.request(other, StoreMethod::Ready, Bytes::new()));
                }
                while ready < quorum
                    && let Some(response) = responses.next().await
                {
                    ready += usize::from(response.is_ok());
                }
                if replica.instance().and_then(|instance| instance.leader()).is_some() {
                    return;
                }
                if ready >= quorum && replica.campaign().await.is_ok() {
                    return;
                }
                tokio::time::sleep(backoff.next_pause()).await;
            }
        };
        replica.until_end(campaign).await;
    }
}
