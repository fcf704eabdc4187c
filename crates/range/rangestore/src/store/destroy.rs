//! Destroys replicas that were removed from their range.
//!
//! Only a descriptor from the meta service's map that is newer than the replica's own one proves the removal
//! ([`RangeDescriptor::is_removed_by`]): an older one may be from before the replica was added, and messages
//! of other nodes prove nothing.
//!
//! Steps: sync the tombstone → take the replica out of service → end its consensus instance → delete its
//! rows, and in the same batch its descriptor row → flush → delete its log and vote → mark the tombstone →
//! release the span. After a crash the next start continues from the tombstone, before any replica starts.
//! The descriptor row says which rows belong to the replica: the two change in one batch, so that they agree
//! after a crash.
//!
//! The tombstone is kept: the replica id is never used again, and messages to it are refused. Deduplication
//! records are not deleted with the replica, because children on the same node may need them; the next start
//! deletes those that no range needs.

use super::Store;
use crate::context::{StoreContext, StoreError, StoreEvent};
use crate::metrics as names;
use crate::replica::{
    DestroyPhase, Host, InstallMarker, Replica, Tombstone, delete_log, is_noted_lossy,
};
use isotherm_codec as codec;
use isotherm_rangestate::state::{AppliedState, Frozen};
use isotherm_storage::{DataBatch, LocalKey, ReplicaKey, StateKind, StorageError};
use isotherm_task::guarded;
use isotherm_types::{Fault, Key, RangeDescriptor, RangeId, Timestamp};
use std::collections::HashSet;
use std::sync::Arc;

impl Store {
    /// Takes descriptors from the meta service's map. Replicas on this node that they prove to be removed are
    /// destroyed in the background.
    pub fn take_newer(self: &Arc<Self>, newer: Vec<RangeDescriptor>) {
        for descriptor in newer {
            let removed = self.replica(descriptor.id).into_iter();
            let removed = removed.chain(self.superseded_by(&descriptor));
            let removed: Vec<_> =
                removed.filter(|replica| self.is_removed(replica, &descriptor)).collect();
            for replica in removed {
                let (store, descriptor) = (self.clone(), descriptor.clone());
                self.ctx.tasks.spawn(guarded("destruction of a replica", async move {
                    let range = replica.range;
                    if let Err(error) = store.destroy(range, &descriptor).await {
                        if let StoreError::Storage(error) = &error
                            && error.stops_engine()
                        {
                            store.ctx.engine_stopped(error);
                        }
                        tracing::error!(range_id = %range, error = %error, "cannot destroy a removed replica: a restart of this node tries again");
                    }
                }));
            }
        }
    }

    /// Whether `newer`, the descriptor of the same range or of the one that absorbed it, proves that the
    /// replica was removed. A frozen replica is kept while this node may still apply the merge, which needs its rows.
    fn is_removed(&self, replica: &Replica, newer: &RangeDescriptor) -> bool {
        let descriptor = replica.descriptor();
        if newer.id != replica.range {
            let is_needed = |frozen: Frozen| self.may_absorb(&frozen, descriptor.span.start());
            return descriptor.is_superseded_by(newer) && !replica.frozen().is_some_and(is_needed);
        }
        let proved = descriptor.is_removed_by(replica.id, newer);
        proved || (self.ctx.faults.is_on(Fault::TrustAnyMap) && newer.replica(replica.id).is_none())
    }

    /// Whether this node may still apply the entry that absorbs the range which begins at `start`.
    ///
    /// The absorbing range need not exist here yet: it may be the child of a split that this node has not applied. So
    /// whichever range has the keys before `start` counts as well. The version of the owner of a key only rises. Once it
    /// is above the epoch of the freeze, a snapshot has brought it there or it was fenced, and the meta service orders no
    /// other merge before the replicas on this node are frozen for the new epoch.
    fn may_absorb(&self, frozen: &Frozen, start: &Key) -> bool {
        let may_apply = |left: &Replica, descriptor: &RangeDescriptor| {
            descriptor.epoch.version <= frozen.into_epoch.version && !self.is_log_only(left)
        };
        let neighbour = self.ctx.spans.ending_at(start);
        let neighbour = neighbour.filter(|_| !self.ctx.faults.is_on(Fault::ForgetPendingSplits));
        let neighbour_may = neighbour.is_some_and(|range| {
            // Without a replica that ends there, one starts or changes right now. The meta service repeats its descriptor.
            let Some(left) = self.replica(range) else { return true };
            // One descriptor for both checks, because a split changes the end and the version together.
            let descriptor = left.descriptor();
            descriptor.span.end() != start || may_apply(&left, &descriptor)
        });
        neighbour_may
            || self.replica(frozen.into).is_some_and(|left| may_apply(&left, &left.descriptor()))
    }

    /// Destroys the replica of `range` on this node if `newer` proves that it was removed. Returns whether it
    /// did.
    pub(crate) async fn destroy(
        self: &Arc<Self>,
        range: RangeId,
        newer: &RangeDescriptor,
    ) -> Result<bool, StoreError> {
        let Some(_claim) = self.ctx.claims.take(range) else { return Ok(false) };
        let Some(replica) = self.replica(range).filter(|r| self.is_removed(r, newer)) else {
            return Ok(false);
        };
        self.destroy_claimed(replica, newer.epoch.conf_ver).await.map(|()| true)
    }

    /// Destroys a replica whose claim the caller holds.
    pub(super) async fn destroy_claimed(
        &self,
        replica: Arc<Replica>,
        conf_ver: u64,
    ) -> Result<(), StoreError> {
        let (range, key, ctx) = (replica.range, replica.key(), &self.ctx);
        tracing::info!(range_id = %range, replica_id = %replica.id, conf_ver, "destroying a replica that was removed from its range");
        let tombstone = Tombstone { conf_ver, phase: DestroyPhase::Decided };
        tombstone.put(ctx, key).await.map_err(StorageError::from)?;
        ctx.faults.destroy_step(1).map_err(StorageError::from)?;
        self.withdraw(range);
        replica.end().await;
        let in_background = ctx.clone();
        let erase = move || {
            replica.refuse_changes();
            erase(&in_background, key, conf_ver)
        };
        isotherm_task::blocking(erase)
            .await
            .map_err(|e| StoreError::Corrupt(format!("destroying a replica failed: {e}")))??;
        ctx.spans.release(range);
        tracing::info!(range_id = %range, replica_id = %key.replica, "replica destroyed");
        ctx.events.publish(StoreEvent::ReplicaRemoved { range });
        Ok(())
    }
}

/// Deletes the data of a replica whose tombstone is synced. Blocking; repeated after a crash.
fn erase(ctx: &StoreContext, key: ReplicaKey, conf_ver: u64) -> Result<(), StorageError> {
    let range = key.range;
    let mut batch = DataBatch::new();
    if let Some(bytes) = ctx.data.local(&LocalKey::Descriptor(range))? {
        let descriptor: RangeDescriptor = codec::decode(&bytes)?;
        if is_noted_lossy(ctx, key)? {
            // Drops whole files unread: a compaction would fail on the damaged blocks.
            ctx.data.drop_files(&descriptor.span)?;
        }
        batch.delete_span(&descriptor.span);
    }
    if let Some(bytes) = ctx.log.state(key, StateKind::InstallMarker)? {
        // An interrupted install: deletes the span that it replaced and the span that it may have written.
        let marker: InstallMarker = codec::decode(&bytes)?;
        let spans = marker.old_span.iter().chain([&marker.staged.header.descriptor.span]);
        spans.for_each(|span| batch.delete_span(span));
        let _ = std::fs::remove_dir_all(&marker.staged.dir);
    }
    batch.delete_range(range);
    ctx.data.write(batch)?;
    ctx.faults.destroy_step(2)?;
    ctx.data_flushes.flush()?;
    ctx.faults.destroy_step(3)?;
    delete_log(ctx, key)?;
    ctx.faults.destroy_step(4)?;
    Tombstone { conf_ver, phase: DestroyPhase::Erased }.put_blocking(ctx, key)?;
    Ok(())
}

/// Finishes the destructions that a crash interrupted. Called before any replica starts. Blocking.
pub(super) fn finish_destructions(
    ctx: &StoreContext,
    keys: &[ReplicaKey],
) -> Result<(), StorageError> {
    let mut erased = Vec::new();
    let mut tombstones = 0_u32;
    for key in keys.iter().copied() {
        let Some(tombstone) = Tombstone::of(ctx, key)? else { continue };
        tombstones += 1;
        if tombstone.phase == DestroyPhase::Decided {
            tracing::info!(range_id = %key.range, replica_id = %key.replica, "finishing the destruction of a replica");
            erase(ctx, key, tombstone.conf_ver)?;
        }
        if tombstone.phase != DestroyPhase::Swept {
            erased.push((key, tombstone.conf_ver));
        }
    }
    // About 30 bytes each, on disk only.
    metrics::gauge!(names::TOMBSTONES).set(tombstones);
    if erased.is_empty() {
        return Ok(());
    }
    let consulted = match consulted_ranges(ctx) {
        // The state of a range is damaged: it may need any of the results.
        Err(error) if error.is_damage() => return Ok(()),
        consulted => consulted?,
    };
    let mut batch = DataBatch::new();
    for (key, _) in erased.iter().filter(|(key, _)| !consulted.contains(&key.range)) {
        batch.delete_dedup_below(key.range, Timestamp::MAX);
    }
    ctx.data.write(batch)?;
    ctx.data_flushes.flush()?;
    for (key, conf_ver) in erased.into_iter().filter(|(key, _)| !consulted.contains(&key.range)) {
        Tombstone { conf_ver, phase: DestroyPhase::Swept }.put_blocking(ctx, key)?;
    }
    Ok(())
}

/// The ranges whose deduplication records a replica on this node still consults.
fn consulted_ranges(ctx: &StoreContext) -> Result<HashSet<RangeId>, StorageError> {
    let mut consulted = HashSet::new();
    for range in ctx.data.local_ranges()? {
        consulted.insert(range);
        if let Some(bytes) = ctx.data.local(&LocalKey::Applied(range))? {
            let applied = AppliedState::decode(&bytes)?;
            consulted.extend(applied.memory.origins.iter().map(|origin| origin.range));
        }
    }
    Ok(consulted)
}
