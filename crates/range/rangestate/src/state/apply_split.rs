//! Entries that split the range.

use super::{Origin, ReplicaState, refused};
use crate::command::{RangeReply, Split};
use isotherm_storage::DataBatch;
use isotherm_types::{RangeDescriptor, RangeEpoch, ReplicaDescriptor, ReplicaId, Timestamp};
use std::sync::Arc;

impl ReplicaState {
    /// Narrows the range and creates the state of each child. A refused split changes nothing.
    pub(super) fn apply_split(
        &mut self,
        split: Split,
        ts: Timestamp,
        batch: &mut DataBatch,
    ) -> (RangeReply, Option<Vec<(RangeDescriptor, ReplicaState)>>) {
        let refuse = |why: &str| (refused(why), None);
        if self.applied.frozen.is_some() {
            return refuse("the range is about to be merged");
        }
        let parent = &*self.descriptor;
        if split.epoch != parent.epoch {
            return refuse("the range's epoch has changed");
        }
        let Some(spans) = parent.span.split_at(&split.keys) else {
            return refuse(
                "a split key is not strictly inside the range, or they are not ascending",
            );
        };
        if !parent.is_stable() {
            return refuse("the members of the range are changing");
        }
        if split.children.len() != split.keys.len()
            || split.children.iter().any(|c| c.replicas.len() != parent.replicas.len())
        {
            return refuse("the split does not name a replica of every child on every node");
        }
        let mut spans = spans.into_iter();
        let narrowed = RangeDescriptor {
            span: spans.next().expect("a split leaves the parent its first piece"),
            epoch: parent.epoch.next_version(),
            ..parent.clone()
        };
        // A garbage scan finds out which parts have the large values. Writes in flight have no effect after the split.
        let are_small = self.value_sizes.are_small();
        self.value_sizes.reset(are_small);
        let mut children = Vec::with_capacity(split.children.len());
        for (child, span) in split.children.iter().zip(spans) {
            let place =
                |(id, r): (&ReplicaId, &ReplicaDescriptor)| ReplicaDescriptor { id: *id, ..*r };
            let newest = child.replicas.iter().max().map_or(0, |id| id.get());
            let descriptor = RangeDescriptor {
                id: child.range,
                span,
                epoch: RangeEpoch { version: narrowed.epoch.version, ..RangeEpoch::FIRST },
                replicas: child.replicas.iter().zip(&parent.replicas).map(place).collect(),
                next_replica_id: ReplicaId(newest + 1),
            };
            let mut memory = self.applied.memory.clone();
            memory.origins.push(Origin { range: parent.id, upto: ts });
            let mut state = ReplicaState::seed(descriptor.clone(), ts, memory);
            state.applied.apply_version = self.applied.apply_version;
            state.sessions = self.sessions.fork();
            state.value_sizes.reset(are_small);
            state.persist_into(batch);
            children.push((descriptor, state));
        }
        self.descriptor = Arc::new(narrowed);
        self.persist_into(batch);
        let all = std::iter::once(&*self.descriptor).chain(children.iter().map(|(d, _)| d));
        let reply = RangeReply::Split(all.cloned().collect());
        (reply, Some(children))
    }
}
