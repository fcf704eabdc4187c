//! Entries that merge two neighbours (ADR 0011).
//!
//! An entry of the right range's log freezes it, for one epoch of the left range. After all of its replicas
//! have applied that durably, an entry of the left range's log absorbs it. The rows stay where they are:
//! whenever a node applies that entry, the right replica's state there is exactly that of the freeze. A fence
//! ends the epoch that the freeze was for; after it a thaw is safe.

use super::{Frozen, ReplicaState, refused};
use crate::command::{Absorb, Fence, Freeze, RangeReply, Thaw};
use isotherm_storage::{DataBatch, StorageError};
use isotherm_types::{ClusterVersion, KeyRange, RangeDescriptor, RangeEpoch, Timestamp};
use std::sync::Arc;

/// What is corrupt if the range to absorb is not frozen.
const MERGE: &str = "merge";

/// Whether `error` says that an entry absorbs a range of which this node has no frozen replica.
pub fn lacks_frozen_range(error: &StorageError) -> bool {
    matches!(error, StorageError::Corrupt { what: MERGE, .. })
}

impl ReplicaState {
    fn set_version(&mut self, version: u64, batch: &mut DataBatch) {
        let epoch = RangeEpoch { version, ..self.descriptor.epoch };
        self.descriptor = Arc::new(RangeDescriptor { epoch, ..(*self.descriptor).clone() });
        self.persist_descriptor_into(batch);
    }

    fn next_version(&mut self, batch: &mut DataBatch) {
        self.set_version(self.descriptor.epoch.version + 1, batch);
    }

    fn merge_reply(&self, absorbed: bool) -> RangeReply {
        RangeReply::Merge { descriptor: (*self.descriptor).clone(), absorbed }
    }

    pub(super) fn apply_freeze(
        &mut self,
        freeze: Freeze,
        ts: Timestamp,
        batch: &mut DataBatch,
    ) -> RangeReply {
        if freeze.epoch != self.descriptor.epoch {
            return refused("the range's epoch has changed");
        }
        if !self.descriptor.is_stable() {
            return refused("the members of the range are changing");
        }
        if self.applied.frozen.is_some() {
            return refused("the range is already frozen for a merge");
        }
        let Freeze { into, into_epoch, .. } = freeze;
        self.applied.frozen = Some(Frozen { into, into_epoch, ts });
        self.next_version(batch);
        self.merge_reply(false)
    }

    /// Unfreezes the range. If the freeze was not applied yet, ends the epoch that it is for.
    pub(super) fn apply_thaw(&mut self, thaw: Thaw, batch: &mut DataBatch) -> RangeReply {
        let frozen = self.applied.frozen.map(|frozen| (frozen.into, frozen.into_epoch));
        if frozen == Some((thaw.into, thaw.into_epoch)) {
            self.applied.frozen = None;
            self.next_version(batch);
        } else if frozen.is_none() && self.descriptor.epoch == thaw.epoch {
            self.next_version(batch);
        }
        self.merge_reply(false)
    }

    /// Ends the epoch that the right neighbour was frozen for. Clients are not disturbed: they learn the new
    /// version.
    pub(super) fn apply_fence(&mut self, fence: Fence, batch: &mut DataBatch) -> RangeReply {
        if self.descriptor.epoch == fence.epoch {
            self.next_version(batch);
        }
        self.merge_reply(self.applied.absorbed.contains(&fence.right))
    }

    /// Absorbs `right`, the state of the local replica of the right neighbour. Whether the entry takes effect
    /// depends on this range alone; the leader has checked that all replicas of the right one are frozen
    /// before it proposed the entry.
    pub(super) fn apply_absorb(
        &mut self,
        absorb: Absorb,
        ts: Timestamp,
        right: Option<&mut ReplicaState>,
        batch: &mut DataBatch,
    ) -> Result<(RangeReply, Option<RangeDescriptor>), StorageError> {
        let refuse = |why| Ok((refused(why), None));
        let Absorb { epoch, right: named, frozen_ts } = absorb;
        if epoch != self.descriptor.epoch {
            return refuse("the range's epoch has changed");
        }
        if self.applied.frozen.is_some() {
            return refuse("the range is itself frozen for a merge");
        }
        let is_next = self.descriptor.span.end() == named.span.start();
        if !is_next || named.span.start().is_empty() || ts <= frozen_ts {
            return refuse(
                "the range to absorb is not the right neighbour, or was not frozen before",
            );
        }
        let is_frozen = |right: &&mut ReplicaState| {
            let frozen = right.applied.frozen;
            right.descriptor.id == named.id
                && frozen
                    == Some(Frozen { into: self.descriptor.id, into_epoch: epoch, ts: frozen_ts })
        };
        let Some(right) = right.filter(is_frozen) else {
            let why =
                format!("{} is not frozen to be absorbed by {}", named.id, self.descriptor.id);
            return Err(StorageError::corrupt(MERGE, why));
        };
        if right.applied.apply_version >= ClusterVersion::TRANSACTIONS {
            // It may have intents and deadlines, which need steps. Older software keeps the left version.
            self.applied.apply_version =
                self.applied.apply_version.max(right.applied.apply_version);
        }
        self.applied.memory.absorb(&right.applied.memory, named.id, frozen_ts);
        self.sessions.absorb(std::mem::take(&mut right.sessions));
        self.value_sizes.include(&right.value_sizes);
        self.applied.note_absorbed(named.id);
        let span = KeyRange::new(self.descriptor.span.start().clone(), named.span.end().clone())
            .expect("a neighbour's end lies behind its start");
        self.descriptor = Arc::new(RangeDescriptor { span, ..(*self.descriptor).clone() });
        let version = self.descriptor.epoch.version.max(named.epoch.version) + 1;
        self.set_version(version, batch);
        batch.delete_range(named.id);
        Ok((self.merge_reply(true), Some(named)))
    }
}
