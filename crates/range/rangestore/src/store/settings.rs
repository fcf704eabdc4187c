//! Settings of the whole node, which change while the store runs.

use super::Store;
use crate::context::{FreeSpace, StoreError};
use isotherm_index::IndexDefinition;
use isotherm_task::PauseGate;
use isotherm_types::{ClusterVersion, Timestamp};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl Store {
    /// Sets how much disk space is left. [`FreeSpace::Little`]: writes other than deletes are refused with
    /// [`RangeError::DiskFull`](crate::RangeError::DiskFull). [`FreeSpace::None`]: deletes and entries from
    /// other leaders are refused, too. Reads are always served.
    pub fn set_free_space(&self, free_space: FreeSpace) {
        self.ctx.set_free_space(free_space);
    }

    /// The free disk space less the rows that wait for a flush, in bytes; 0 while a committed entry waits for space.
    pub fn available_disk_bytes(&self) -> u64 {
        if self.ctx.disk.is_starved() { 0 } else { self.ctx.disk.settled() }
    }

    /// While set, a quorum round confirms every read instead of a lease.
    pub fn set_read_quorum(&self, read_quorum: bool) {
        self.ctx.read_quorum.store(read_quorum, Ordering::Relaxed);
    }

    /// Sets the CPU time, in cores, beyond which the reads of one key make it hot.
    pub fn set_hot_cores(&self, cores: f64) {
        self.ctx.hot_cores.store(cores.to_bits(), Ordering::Relaxed);
    }

    pub(super) fn hot_cores(&self) -> f64 {
        f64::from_bits(self.ctx.hot_cores.load(Ordering::Relaxed))
    }

    /// No read is served while it is closed.
    pub fn pause_gate(&self) -> &PauseGate {
        &self.ctx.clock.pause_gate
    }

    /// Sets the idle time after which groups hibernate; `None`: never.
    pub fn set_hibernate_after(&self, idle: Option<Duration>) {
        self.hibernator.set_idle_time(idle);
    }

    /// Sets the indexes of the cluster. They are built in the background, once for equal definitions.
    pub fn set_indexes(&self, all: Vec<Arc<IndexDefinition>>) {
        let mut definitions = Vec::new();
        for definition in all {
            if !definitions.contains(&definition) {
                definitions.push(definition);
            }
        }
        self.indexes.send_if_modified(|known| {
            let is_new = **known != *definitions;
            if is_new {
                *known = definitions.into();
            }
            is_new
        });
    }

    /// Sets the cluster version that the meta service reported. It never decreases. A version that this
    /// software does not support is ignored; the meta service does not admit such a process in the first
    /// place.
    pub fn set_cluster_version(&self, version: ClusterVersion) {
        if version > ClusterVersion::newest() {
            tracing::error!(
                cluster_version = version.0,
                supports = ClusterVersion::newest().0,
                "the cluster uses a version that this software does not support: upgrade this node"
            );
            return;
        }
        self.ctx.cluster_version.fetch_max(version.0, Ordering::AcqRel);
    }

    /// The last cluster version that the meta service reported.
    pub fn cluster_version(&self) -> ClusterVersion {
        self.ctx.cluster_version()
    }

    /// The oldest timestamp that can be read here.
    pub fn safe_point(&self) -> Timestamp {
        self.ctx.safe_point.get()
    }

    /// Notes the setting `history.begins`, so that refused reads can name a recovery as their reason.
    pub fn note_history_beginning(&self, begins: Timestamp) {
        self.ctx.safe_point.note_beginning(begins);
    }

    /// Raises the safe point to that of the cluster; a lower value changes nothing. Synced when it returns.
    pub async fn raise_safe_point(&self, to: Timestamp) -> Result<(), StoreError> {
        if to <= self.safe_point() {
            return Ok(());
        }
        let ctx = Arc::clone(&self.ctx);
        let raised = isotherm_task::blocking(move || ctx.safe_point.raise(to)).await;
        raised.map_err(|e| StoreError::Corrupt(format!("cannot raise the safe point: {e}")))??;
        Ok(())
    }
}
