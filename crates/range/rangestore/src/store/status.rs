//! What the process reports about the replicas of a store.

use super::Store;
use crate::context::Repairs;
use crate::replica::{ReplicaStatus, StatusVersion};
use isotherm_index::IndexStatus;
use isotherm_types::load::{HotKey, KeySample};
use isotherm_types::{ClusterVersion, Key, KeyRange, RangeId};
use std::sync::Arc;
use tokio::sync::watch;

/// A snapshot of the replicas of a store.
#[derive(Debug, Clone)]
pub struct StoreSnapshot {
    /// Number of replicas.
    pub replicas: u64,
    /// Number of replicas that lead their range.
    pub leaders: u64,
    /// Replicas whose status may have changed. The version is `None` while the replica is awake.
    pub seen: Vec<(Option<StatusVersion>, ReplicaStatus)>,
}

impl Store {
    /// A snapshot of the replicas. Leaves out sleeping replicas whose status version `is_known`: their status
    /// has not changed since.
    pub fn status_snapshot(
        &self,
        is_known: impl Fn(RangeId, StatusVersion) -> bool,
    ) -> StoreSnapshot {
        let mut snapshot = StoreSnapshot { replicas: 0, leaders: 0, seen: Vec::new() };
        for replica in self.replicas.read().values() {
            snapshot.replicas += 1;
            // Read before the status, so that a change in between is reported the next time.
            let version = replica.status_version();
            if let Some(version) = version.filter(|version| is_known(replica.range, *version)) {
                snapshot.leaders += u64::from(version.is_leader());
                continue;
            }
            let status = replica.status();
            snapshot.leaders += u64::from(status.is_leader);
            snapshot.seen.push((version, status));
        }
        snapshot
    }

    /// The current status of all replicas.
    pub fn replicas(&self) -> Vec<ReplicaStatus> {
        self.all().iter().map(|r| r.status()).collect()
    }

    /// What the indexes of a range have and need on this node.
    pub fn index_status(&self, range: RangeId) -> Vec<IndexStatus> {
        self.replica(range).map(|replica| replica.index_status()).unwrap_or_default()
    }

    /// How many rows of a range this node has counted so far; `None` once it knows their number.
    pub fn count_progress(&self, range: RangeId) -> Option<u64> {
        self.replica(range)?.rows().count_progress()
    }

    /// The current status of the replicas whose range overlaps `span`.
    pub fn replicas_in(&self, span: &KeyRange) -> Vec<ReplicaStatus> {
        let all = self.all();
        all.iter().filter(|r| r.descriptor().span.overlaps(span)).map(|r| r.status()).collect()
    }

    /// Number of replicas on this node whose version is older than the cluster version.
    pub fn replicas_behind(&self) -> u64 {
        let to = self.cluster_version();
        if to == ClusterVersion::FIRST {
            return 0;
        }
        self.replicas.read().values().filter(|replica| replica.version() < to).count() as u64
    }

    /// The ranges with a damaged replica on this node.
    pub fn damaged_ranges(&self) -> Vec<RangeId> {
        let mut damaged: Vec<_> =
            self.all().iter().filter(|r| r.is_damaged()).map(|r| r.range).collect();
        damaged.sort();
        damaged
    }

    /// Why this node cannot write any more, for example because it cannot read its list of files. The
    /// process must then end and must not be restarted on this data.
    pub fn damage(&self) -> watch::Receiver<Option<String>> {
        self.ctx.damage.subscribe()
    }

    /// The state of the repairs of damaged files.
    pub fn repairs(&self) -> Repairs {
        self.ctx.repairs.lock().clone()
    }

    /// Approximate size of a span in bytes, including data that is still in memory.
    pub fn approximate_size(&self, span: &KeyRange) -> u64 {
        self.ctx.data.approximate_size_with_memory(span)
    }

    /// Approximate size on disk of the older versions in a span, in bytes.
    pub fn history_size(&self, span: &KeyRange) -> u64 {
        self.ctx.data.history_size(span)
    }

    /// A sample of the keys of `range` that were used in the last seconds, weighted by cost.
    pub fn sampled_keys(&self, range: RangeId) -> Vec<KeySample> {
        self.replica(range).map(|replica| replica.load().sampler.sample()).unwrap_or_default()
    }

    /// Counts answered `requests` for keys of `range`, each with the number of its readers. Returns the hot keys of the range.
    pub fn note_demand<'a>(
        &self,
        range: RangeId,
        requests: impl Iterator<Item = (&'a Key, u32)>,
    ) -> Arc<Vec<HotKey>> {
        let Some(replica) = self.replica(range) else { return Arc::default() };
        replica.load().demand.note(requests);
        replica.load().demand.hot_keys()
    }
}
