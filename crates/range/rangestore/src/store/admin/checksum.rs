//! Checksums of the replicas of a range at the same applied index.
//!
//! Steps: the leader proposes a checksum entry → every replica computes the checksum of its state at this
//! entry, outside of the apply path → the caller collects the checksums from the replicas.

use super::RangeAdmin;
use crate::context::RangeError;
use isotherm_storage::Checksum;
use isotherm_types::{RangeDescriptor, RangeId};

impl RangeAdmin {
    /// Proposes a checksum entry. Returns its index, which identifies the checksums.
    pub async fn order_checksum(
        &self,
        range: RangeId,
    ) -> Result<(u64, RangeDescriptor), RangeError> {
        let replica = self.replicas.find(range)?;
        let index = replica.order_checksum().await?;
        Ok((index, (*replica.descriptor()).clone()))
    }

    /// The checksum of this node's replica at `index`; `None` until it is computed.
    pub fn checksum_at(&self, range: RangeId, index: u64) -> Option<Checksum> {
        self.replicas.get(range)?.checksum_at(index)
    }
}
