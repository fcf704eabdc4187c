//! The steps of merging two neighbouring ranges, as the meta service orders them (ADR 0011).
//!
//! Steps: the right range is frozen for one epoch of the left one → every replica of the right range has
//! persisted the freeze → the left range absorbs the right one. To cancel a merge, a fence ends the epoch of
//! the left range, and then the right range is thawed. Every step can be repeated: a step that is already
//! done returns the same result again.

use super::RangeAdmin;
use crate::context::RangeError;
use crate::replica::{FrozenRange, Replica, check_origins};
use isotherm_rangestate::command::{Absorb, Body, Fence, Freeze, Thaw};
use isotherm_types::{Fault, NodeId, RangeDescriptor, RangeEpoch, RangeId};
use std::collections::BTreeSet;
use std::sync::Arc;

impl RangeAdmin {
    /// The replica of `range` on this node, after it has ensured its leadership and applied all entries of
    /// earlier leaders.
    async fn leading_replica(&self, range: RangeId) -> Result<Arc<Replica>, RangeError> {
        let replica = self.replicas.find(range)?;
        replica.ensure_leadership().await?;
        Ok(replica)
    }

    /// Freezes `range`, so that `into` can absorb it at `into_epoch`. Returns the new descriptor.
    pub async fn freeze(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        into: RangeId,
        into_epoch: RangeEpoch,
    ) -> Result<RangeDescriptor, RangeError> {
        let replica = self.leading_replica(range).await?;
        let frozen = || async { Some(replica.frozen_for(into, into_epoch).await?.descriptor) };
        if let Some(descriptor) = frozen().await {
            return Ok(descriptor);
        }
        // Held until the freeze is decided, even if the caller stops waiting: after a change of the members,
        // the range could be absorbed although one of its replicas is not frozen.
        let Some(lock) = replica.lock_members() else {
            return Err(RangeError::Unavailable("the members of the range are changing".into()));
        };
        let descriptor = replica.descriptor();
        if descriptor.epoch != epoch {
            return Err(replica.epoch_mismatch());
        }
        if !descriptor.is_stable() {
            return Err(RangeError::Condition(format!("the members of {range} are changing")));
        }
        let to_freeze = replica.clone();
        let step = self.ctx.tasks.spawn(async move {
            let _lock = lock;
            let freeze = Body::Freeze(Freeze { epoch, into, into_epoch });
            to_freeze.until_end(to_freeze.merge(freeze)).await
        });
        let done = step.await.ok().flatten().unwrap_or(Err(RangeError::Indeterminate));
        match done {
            Ok((descriptor, _)) => Ok(descriptor),
            // An earlier attempt may have succeeded although its response was lost.
            Err(error) => frozen().await.ok_or(error),
        }
    }

    /// Waits until the replica of `range` on this node is frozen at `version`, and the freeze is durable.
    pub async fn await_frozen(&self, range: RangeId, version: u64) -> Result<(), RangeError> {
        let replica = self.replicas.find(range)?;
        if self.ctx.faults.is_on(Fault::NoFreezeWait) {
            return Ok(());
        }
        replica.wait_until_frozen(version).await?;
        self.flush_data().await
    }

    async fn flush_data(&self) -> Result<(), RangeError> {
        let ctx = self.ctx.clone();
        let flushed = isotherm_task::blocking(move || ctx.data_flushes.flush()).await;
        let internal = |e: String| RangeError::Internal(e);
        flushed.map_err(|e| internal(e.to_string()))?.map_err(|e| internal(e.to_string()))
    }

    /// Absorbs `right`, of which every replica is frozen, into `range`. Returns the new descriptor.
    pub async fn absorb(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        right: RangeId,
    ) -> Result<RangeDescriptor, RangeError> {
        let replica = self.leading_replica(range).await?;
        if let Some(descriptor) = replica.absorbed(right).await {
            return Ok(descriptor);
        }
        let descriptor = replica.descriptor();
        if descriptor.epoch != epoch {
            return Err(replica.epoch_mismatch());
        }
        let FrozenRange { descriptor: named, frozen, origins } =
            self.frozen_neighbour(&descriptor, right).await?;
        // The results that the right range consults, and its own ones.
        check_origins(replica.origins().await + origins + 1)?;
        // Flushes now, so that applying the entry has little left to flush.
        self.flush_data().await?;
        let absorb = Absorb { epoch, right: named, frozen_ts: frozen.ts };
        match replica.merge(Body::Absorb(absorb)).await {
            Ok((descriptor, _)) => Ok(descriptor),
            Err(error) => replica.absorbed(right).await.ok_or(error),
        }
    }

    /// The right neighbour on this node, frozen to be absorbed by `left`.
    async fn frozen_neighbour(
        &self,
        left: &RangeDescriptor,
        right: RangeId,
    ) -> Result<FrozenRange, RangeError> {
        let replica = self.replicas.get(right).ok_or_else(|| {
            let why = format!("{right} has no replica on the same node as {}", left.id);
            RangeError::Condition(why)
        })?;
        let frozen = replica.frozen_for(left.id, left.epoch).await.ok_or_else(|| {
            RangeError::Condition(format!("{right} is not frozen for {}", left.id))
        })?;
        let nodes = |d: &RangeDescriptor| -> BTreeSet<NodeId> {
            d.replicas.iter().map(|r| r.node).collect()
        };
        if nodes(left) != nodes(&frozen.descriptor) || !left.is_stable() {
            let why = format!("{} and {right} are not on the same nodes", left.id);
            return Err(RangeError::Condition(why));
        }
        Ok(frozen)
    }

    /// Ends `epoch` of `range`, so that the range can absorb nothing at this epoch any more. Returns the new
    /// descriptor, and whether `right` was absorbed before.
    pub async fn fence(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        right: RangeId,
    ) -> Result<(RangeDescriptor, bool), RangeError> {
        let replica = self.leading_replica(range).await?;
        if self.ctx.faults.is_on(Fault::NoFence) {
            return Ok(((*replica.descriptor()).clone(), false));
        }
        replica.merge(Body::Fence(Fence { epoch, right })).await
    }

    /// Thaws `range`, which was frozen at `epoch` for `into` at `into_epoch`. If the freeze has not arrived
    /// yet, a later one is refused. Must follow the fence. Returns the new descriptor.
    pub async fn thaw(
        &self,
        range: RangeId,
        epoch: RangeEpoch,
        into: RangeId,
        into_epoch: RangeEpoch,
    ) -> Result<RangeDescriptor, RangeError> {
        let replica = self.leading_replica(range).await?;
        let thaw = Body::Thaw(Thaw { epoch, into, into_epoch });
        replica.merge(thaw).await.map(|(descriptor, _)| descriptor)
    }
}
