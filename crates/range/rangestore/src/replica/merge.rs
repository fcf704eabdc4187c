//! What a merge needs to know of a replica, and finishing one that a failure interrupted.

use super::Replica;
use crate::context::{RangeError, StoreError};
use isotherm_rangestate::state::Frozen;
use isotherm_types::{RangeDescriptor, RangeEpoch, RangeId};

/// A range that is frozen to be absorbed by its left neighbour.
pub struct FrozenRange {
    /// Its descriptor. No entry after the freeze changes rows.
    pub descriptor: RangeDescriptor,
    /// The freeze.
    pub frozen: Frozen,
    /// Number of other ranges whose deduplication records it consults.
    pub origins: usize,
}

impl Replica {
    /// The frozen range, if it is frozen to be absorbed by `into` at `into_epoch`.
    pub(crate) async fn frozen_for(
        &self,
        into: RangeId,
        into_epoch: RangeEpoch,
    ) -> Option<FrozenRange> {
        let state = self.state.lock().await;
        let frozen = state.applied.frozen?;
        ((frozen.into, frozen.into_epoch) == (into, into_epoch)).then(|| FrozenRange {
            descriptor: (*state.descriptor).clone(),
            frozen,
            origins: state.applied.memory.origins.len(),
        })
    }

    /// Waits until the range is frozen at `version` on this replica.
    pub(crate) async fn wait_until_frozen(&self, version: u64) -> Result<(), RangeError> {
        let mut applied = self.applied.subscribe();
        loop {
            {
                let state = self.state.lock().await;
                let at = state.descriptor.epoch.version;
                if at == version && state.applied.frozen.is_some() && !self.is_retired() {
                    return Ok(());
                }
                if at >= version {
                    let why = format!("{} is not frozen at version {version}", self.range);
                    return Err(RangeError::Condition(why));
                }
            }
            let changed = applied.changed().await;
            changed.map_err(|_| RangeError::Unavailable("the replica was stopped".into()))?;
        }
    }

    /// The descriptor, if the range has absorbed `right`.
    pub(crate) async fn absorbed(&self, right: RangeId) -> Option<RangeDescriptor> {
        let state = self.state.lock().await;
        state.applied.absorbed.contains(&right).then(|| (*state.descriptor).clone())
    }

    /// Number of other ranges whose deduplication records this one consults.
    pub(crate) async fn origins(&self) -> usize {
        self.state.lock().await.applied.memory.origins.len()
    }

    /// Finishes merges that were applied to the data of this range before its instance failed.
    pub(super) async fn finish_merges(&self) -> Result<(), StoreError> {
        let Some(host) = self.host() else { return Ok(()) };
        let (own, absorbed) = {
            let state = self.state.lock().await;
            // A replica outside of the span was left over when a snapshot replaced the state: its rows are
            // still its own, and it is destroyed when the meta service confirms its removal.
            let is_part = |range: &RangeId| {
                let replica = host.neighbour(*range);
                replica.is_some_and(|r| r.descriptor().is_superseded_by(&state.descriptor))
            };
            let absorbed: Vec<_> = state.applied.absorbed.iter().copied().filter(is_part).collect();
            ((self.range, state.descriptor.span.clone()), absorbed)
        };
        if absorbed.is_empty() {
            return Ok(());
        }
        let ctx = self.ctx.clone();
        isotherm_task::blocking(move || ctx.data_flushes.flush())
            .await
            .map_err(|e| StoreError::Corrupt(e.to_string()))??;
        self.ctx.spans.take_over(own, &absorbed)?;
        for replica in absorbed.into_iter().filter_map(|range| host.withdraw(range)) {
            replica.retire().await;
        }
        Ok(())
    }
}
