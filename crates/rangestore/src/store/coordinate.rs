//! Whether this node is the one to coordinate a transaction.

use super::Store;
use crate::context::RangeError;
use isotherm_types::{ClusterVersion, RangeId};

impl Store {
    /// Redirects a transaction like a write, unless this node leads its home `range` at `version`. Any node could
    /// coordinate it correctly, but its client would keep the wrong route.
    pub fn check_coordinator(&self, range: RangeId, version: u64) -> Result<(), RangeError> {
        let replica = self.replicas.find(range)?;
        let instance = replica.instance().ok_or(RangeError::NotLeader { leader: None })?;
        if instance.leadership().is_none() {
            return Err(replica.not_leader(&instance));
        }
        if replica.descriptor().epoch.version != version {
            return Err(self.with_neighbours(replica.epoch_mismatch()));
        }
        let needed = ClusterVersion::TRANSACTIONS;
        let current = self.cluster_version().max(replica.version());
        if current < needed {
            return Err(RangeError::Condition(format!(
                "a transaction needs cluster version {needed}, and the cluster is at {current}: finish the \
                 upgrade with `isotherm upgrade finalize`"
            )));
        }
        Ok(())
    }
}
