//! Publishes what applied entries changed: descriptors, children of a split, the end of an absorbed range.

use super::Replica;
use super::host::AppliedSplit;
use super::tombstone::has_tombstone;
use crate::context::{FreeSpace, StoreContext, StoreEvent};
use arc_swap::{ArcSwap, ArcSwapOption};
use isotherm_rangestate::state::{Frozen, ReplicaState};
use isotherm_storage::{DataBatch, ReplicaKey, StorageError};
use isotherm_types::{ClusterVersion, RangeDescriptor};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Instant;

/// What requests read of the applied state without its lock.
pub struct Published {
    /// The applied descriptor, for routing. Replaced only after the change is in the data.
    descriptor: ArcSwap<RangeDescriptor>,
    /// Version of the rules that change the applied state.
    version: AtomicU16,
    /// Set while the range is frozen for a merge. Updated before the descriptor of the same change.
    frozen: ArcSwapOption<Frozen>,
}

impl Published {
    pub fn new(state: &ReplicaState) -> Self {
        Self {
            descriptor: ArcSwap::from(state.descriptor.clone()),
            version: AtomicU16::new(state.applied.apply_version.0),
            frozen: ArcSwapOption::from_pointee(state.applied.frozen),
        }
    }
}

impl Replica {
    /// The applied descriptor.
    pub fn descriptor(&self) -> Arc<RangeDescriptor> {
        self.published.descriptor.load_full()
    }

    /// Version of the rules that change the applied state.
    pub fn version(&self) -> ClusterVersion {
        ClusterVersion(self.published.version.load(Ordering::Acquire))
    }

    /// Whether the range is frozen for a merge: it takes no writes and serves no reads.
    pub(crate) fn is_frozen(&self) -> bool {
        self.published.frozen.load().is_some()
    }

    /// The freeze of the range, if it is frozen for a merge.
    pub(crate) fn frozen(&self) -> Option<Frozen> {
        self.published.frozen.load().as_deref().copied()
    }

    /// The free space of the followers that this replica needs for a quorum.
    pub(crate) fn quorum_free_space(&self) -> FreeSpace {
        self.ctx.peer_free_space.of_quorum(&self.published.descriptor.load())
    }

    /// Publishes the applied descriptor if its epoch has changed; returns whether it has. Called under the
    /// lock of `state`.
    fn publish_if_changed(&self, state: &ReplicaState) -> bool {
        self.published.version.store(state.applied.apply_version.0, Ordering::Release);
        let descriptor = &state.descriptor;
        if self.published.descriptor.load().epoch == descriptor.epoch {
            return false;
        }
        self.publish(state);
        true
    }

    /// Publishes the applied descriptor even if its epoch is unchanged.
    pub(super) fn publish(&self, state: &ReplicaState) {
        self.published.version.store(state.applied.apply_version.0, Ordering::Release);
        self.published.frozen.store(state.applied.frozen.map(Arc::new));
        self.published.descriptor.store(state.descriptor.clone());
    }
}

/// Publishes the descriptor after a change of members, a freeze, a thaw or a fence. This needs no flush: a
/// crash returns to an older epoch of the same range, and the log replays the change.
pub fn publish_own(replica: &Replica, state: &ReplicaState) {
    let descriptor = &state.descriptor;
    if !replica.publish_if_changed(state) {
        return;
    }
    let members: Vec<_> = descriptor.replicas.iter().map(|r| (r.id.get(), r.role)).collect();
    tracing::info!(
        range_id = %descriptor.id,
        replica_id = %replica.id,
        epoch = %descriptor.epoch,
        ?members,
        frozen_into = state.applied.frozen.map(|frozen| frozen.into.get()),
        "range changed"
    );
    replica.ctx.events.descriptor_changed(descriptor.clone());
}

/// Makes a merge durable and publishes it. A crash before the flush leaves both ranges, and the log replays
/// the merge.
pub fn publish_absorbed(
    replica: &Arc<Replica>,
    state: &ReplicaState,
    absorbed: &RangeDescriptor,
) -> io::Result<()> {
    let ctx = &replica.ctx;
    ctx.faults.absorb_step(1)?;
    ctx.data_flushes.flush().map_err(|e| replica.apply_failed(e))?;
    ctx.faults.absorb_step(2)?;
    let descriptor = state.descriptor.clone();
    let own = (descriptor.id, descriptor.span.clone());
    ctx.spans.take_over(own, &[absorbed.id]).map_err(io::Error::other)?;
    let retired = replica.host().and_then(|host| host.withdraw(absorbed.id));
    replica.publish_if_changed(state);
    tracing::info!(
        range_id = %descriptor.id,
        epoch = %descriptor.epoch,
        absorbed = %absorbed.id,
        "ranges merged"
    );
    ctx.faults.absorb_step(3)?;
    ctx.events.descriptor_changed(descriptor);
    if let Some(retired) = retired {
        ctx.tasks.spawn(retired.retire());
    }
    Ok(())
}

/// Makes a split durable, publishes it and has the children started. A crash before the flush leaves the
/// parent as it was, and the log replays the split.
pub fn publish_split(
    replica: &Arc<Replica>,
    state: &ReplicaState,
    split_children: Vec<(RangeDescriptor, ReplicaState)>,
) -> io::Result<()> {
    let ctx = &replica.ctx;
    ctx.faults.before_split_flush();
    ctx.faults.split_step(1)?;
    let children: Vec<_> = split_children.iter().map(|(d, _)| d.clone()).collect();
    let remaining = without_destroyed(ctx, split_children).map_err(io::Error::other)?;
    ctx.data_flushes.flush().map_err(|e| replica.apply_failed(e))?;
    ctx.faults.split_step(2)?;
    let parent = state.descriptor.clone();
    let mut owners = vec![(parent.id, parent.span.clone())];
    owners
        .extend(remaining.iter().map(|state| (state.descriptor.id, state.descriptor.span.clone())));
    ctx.spans.replace(&owners).map_err(io::Error::other)?;
    // Before the new bounds are known, by which the totals of the children would be dropped.
    let mut totals = replica.totals.bequeath();
    replica.totals.inherit(&mut totals, &parent.span, Instant::now());
    replica.publish_if_changed(state);
    ctx.faults.split_step(3)?;
    tracing::info!(
        range_id = %parent.id,
        epoch = %parent.epoch,
        children = children.len(),
        "range split applied"
    );
    let split = AppliedSplit {
        parent: parent.id,
        children: remaining,
        changes: replica.recorded_changes(),
        totals,
    };
    ctx.events
        .publish(StoreEvent::DescriptorChanged { descriptor: parent, split_children: children });
    if let Some(host) = replica.host() {
        host.start_children_of(split);
    }
    Ok(())
}

/// Returns the children that start here. If a child's replica on this node was destroyed before this node
/// applied the split, its rows are deleted at once.
fn without_destroyed(
    ctx: &StoreContext,
    split_children: Vec<(RangeDescriptor, ReplicaState)>,
) -> Result<Vec<ReplicaState>, StorageError> {
    let mut remaining = Vec::with_capacity(split_children.len());
    for (descriptor, state) in split_children {
        let range = descriptor.id;
        let me = descriptor.replica_on(ctx.node).map(|r| r.id);
        let key = me.map(|replica| ReplicaKey { range, replica });
        if key.map(|key| has_tombstone(ctx, key)).transpose()? != Some(true) {
            remaining.push(state);
            continue;
        }
        tracing::info!(range_id = %range, "a child of a split was already removed from this node");
        let mut batch = DataBatch::new();
        batch.delete_span(&descriptor.span);
        batch.delete_range(range);
        ctx.data.write(batch)?;
    }
    Ok(remaining)
}
