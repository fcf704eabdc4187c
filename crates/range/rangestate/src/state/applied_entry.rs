//! What an observer learns about each entry that a replica applies. The simulation checks its invariants with it.

use super::{ReplicaState, Step, Structural};
use crate::command::{RangeReply, WriteRequest};
use crate::locks::Table;
use isotherm_types::{Key, RangeDescriptor, RangeId, Timestamp};
use std::sync::{Arc, OnceLock};

static OBSERVER: OnceLock<fn(AppliedEntry)> = OnceLock::new();

/// Has `observer` called after each entry that a replica of this process applies, while the replica is locked. Only the
/// first call has an effect.
pub fn observe_applied_entries(observer: fn(AppliedEntry)) {
    let _ = OBSERVER.set(observer);
}

/// An entry and its effect. All replicas of the range must report equal ones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedEntry {
    /// Position in the log.
    pub index: u64,
    /// Term and replica id of the leader that proposed it.
    pub leadership: (u64, u64),
    /// The range after the entry.
    pub descriptor: Arc<RangeDescriptor>,
    /// Newest timestamp of the range after the entry.
    pub ts: Timestamp,
    /// Keys of its writes; none if the entry was refused.
    pub keys: Vec<Key>,
    /// Its requests, in the order of their replies.
    pub writes: Vec<WriteRequest>,
    /// The keys with an intent or a record afterwards. `None` unless it has applied a step: no other request changes them.
    pub locked: Option<Vec<Key>>,
    /// Ranges that it has split off.
    pub children: Vec<RangeDescriptor>,
    /// Range that it has absorbed.
    pub absorbed: Option<RangeId>,
    /// What its proposer is told.
    pub reply: RangeReply,
}

/// What is kept of a step while it is applied.
pub(super) struct Observation {
    observer: fn(AppliedEntry),
    index: u64,
    leadership: (u64, u64),
    keys: Vec<Key>,
    writes: Vec<WriteRequest>,
}

impl Observation {
    /// `None` if there is no observer.
    pub fn begin(step: &mut Step) -> Option<Self> {
        let observer = *OBSERVER.get()?;
        // Otherwise only the leader has a reply to compare.
        step.is_awaited = true;
        let keys = step.work.writes().flat_map(|write| write.keys());
        Some(Self {
            observer,
            index: step.log_id.index,
            leadership: (step.log_id.leader_id.term, step.log_id.leader_id.node_id),
            keys: keys.map(|key| Key::copy_from_slice(key)).collect(),
            writes: step.work.writes().cloned().collect(),
        })
    }

    /// Calls the observer.
    pub fn end(
        self,
        state: &ReplicaState,
        table: &Table,
        reply: &RangeReply,
        effect: Option<&Structural>,
    ) {
        let Self { observer, index, leadership, keys, writes } = self;
        let is_applied = matches!(reply, RangeReply::Writes(_));
        let has_step = is_applied && writes.iter().any(|write| write.as_step().is_some());
        let (children, absorbed) = match effect {
            Some(Structural::Split(children)) => {
                (children.iter().map(|(child, _)| child.clone()).collect(), None)
            }
            Some(Structural::Absorbed(absorbed)) => (Vec::new(), Some(absorbed.id)),
            None => (Vec::new(), None),
        };
        observer(AppliedEntry {
            index,
            leadership,
            descriptor: state.descriptor.clone(),
            ts: state.applied.last_ts,
            keys: if is_applied { keys } else { Vec::new() },
            writes,
            locked: has_step.then(|| table.locked_keys()),
            children,
            absorbed,
            reply: reply.clone(),
        });
    }
}
