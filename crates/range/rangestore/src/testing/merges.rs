//! Merges ranges in the same steps as the meta service.

use super::Cluster;
use crate::context::RangeError;
use crate::store::Store;
use isotherm_types::{RangeDescriptor, RangeEpoch, RangeId};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A planned merge of two neighbours, with their epochs.
#[derive(Debug, Clone, Copy)]
pub struct Merge {
    pub left: RangeId,
    pub right: RangeId,
    pub left_epoch: RangeEpoch,
    pub right_epoch: RangeEpoch,
}

impl Cluster {
    /// Sends a request to the leader of `range`, with retries. A changed epoch or a failed condition is
    /// returned at once.
    async fn request<T>(
        &self,
        range: RangeId,
        request: impl AsyncFn(&Arc<Store>) -> Result<T, RangeError>,
    ) -> Result<T, RangeError> {
        let deadline = Instant::now() + Duration::from_secs(30);
        loop {
            let store = self.store(self.leader(range).await);
            match request(store).await {
                Err(error @ (RangeError::EpochMismatch { .. } | RangeError::Condition(_))) => {
                    return Err(error);
                }
                Err(error) => assert!(Instant::now() < deadline, "{error}"),
                done => return done,
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Plans a merge of the range that contains `key` with its right neighbour.
    pub fn plan_merge(&self, key: &str) -> Merge {
        let left = self.locate(key.as_bytes());
        let right = self.locate(left.span.end());
        Merge { left: left.id, right: right.id, left_epoch: left.epoch, right_epoch: right.epoch }
    }

    pub async fn freeze(&self, m: &Merge) -> Result<RangeDescriptor, RangeError> {
        self.request(m.right, async |store| {
            store.admin().freeze(m.right, m.right_epoch, m.left, m.left_epoch).await
        })
        .await
    }

    /// Waits until the replicas on `nodes` are frozen. Returns `false` if one of them is not frozen within
    /// `wait`.
    pub async fn await_frozen(
        &self,
        nodes: &[u64],
        frozen: &RangeDescriptor,
        wait: Duration,
    ) -> bool {
        for node in nodes {
            let is_frozen = async {
                loop {
                    match self
                        .store(*node)
                        .admin()
                        .await_frozen(frozen.id, frozen.epoch.version)
                        .await
                    {
                        // The node has not applied the split yet that creates the range.
                        Err(RangeError::RangeNotFound(_)) => {
                            tokio::time::sleep(Duration::from_millis(10)).await;
                        }
                        result => return result.is_ok(),
                    }
                }
            };
            if !matches!(tokio::time::timeout(wait, is_frozen).await, Ok(true)) {
                return false;
            }
        }
        true
    }

    pub async fn absorb(&self, m: &Merge) -> Result<RangeDescriptor, RangeError> {
        self.request(m.left, async |store| {
            store.admin().absorb(m.left, m.left_epoch, m.right).await
        })
        .await
    }

    pub async fn fence(&self, m: &Merge) -> bool {
        let fenced = self.request(m.left, async |store| {
            store.admin().fence(m.left, m.left_epoch, m.right).await
        });
        fenced.await.unwrap().1
    }

    pub async fn thaw(&self, m: &Merge) -> RangeDescriptor {
        let thawed = self.request(m.right, async |store| {
            store.admin().thaw(m.right, m.right_epoch, m.left, m.left_epoch).await
        });
        thawed.await.unwrap()
    }

    /// Freezes the right range and waits until all its replicas are frozen.
    pub async fn freeze_everywhere(&self, m: &Merge) {
        let frozen = self.freeze(m).await.unwrap();
        let nodes: Vec<u64> = frozen.replicas.iter().map(|r| r.node.get()).collect();
        assert!(self.await_frozen(&nodes, &frozen, Duration::from_secs(20)).await);
    }

    /// Merges the range that contains `key` with its right neighbour.
    pub async fn merge(&self, key: &str) -> RangeDescriptor {
        let m = self.plan_merge(key);
        self.freeze_everywhere(&m).await;
        self.absorb(&m).await.unwrap()
    }
}
