//! One replica of every range, in one data engine.

use isotherm_raft::types::{LeaderId, LogId};
use isotherm_rangestate::command::{Envelope, RangeReply};
use isotherm_rangestate::state::{ApplyRules, ReplicaState, SessionMemory, Step, Structural, Work};
use isotherm_storage::{DataBatch, DataEngine, DataOptions, DataSnapshot, RowBuffer};
use isotherm_types::{ClusterVersion, KeyRange, NodeId, RangeDescriptor, RangeId, Timestamp};
use std::collections::BTreeMap;
use tempfile::TempDir;

pub struct Replicas {
    ranges: BTreeMap<RangeId, (ReplicaState, RowBuffer)>,
    data: DataEngine,
    _directory: TempDir,
}

impl Replicas {
    /// Range 1, with all keys.
    pub fn open() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let data = DataEngine::open(directory.path(), &DataOptions::default()).unwrap();
        let descriptor = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)]);
        let mut state = ReplicaState::seed(descriptor, Timestamp::ZERO, SessionMemory::default());
        state.applied.apply_version = ClusterVersion::CURRENT;
        let mut batch = DataBatch::new();
        state.persist_into(&mut batch);
        data.write(batch).unwrap();
        let ranges = BTreeMap::from([(RangeId(1), (state, RowBuffer::new(&data)))]);
        Self { ranges, data, _directory: directory }
    }

    pub fn state(&self, range: RangeId) -> &ReplicaState {
        &self.ranges[&range].0
    }

    pub fn states(&self) -> impl Iterator<Item = &ReplicaState> {
        self.ranges.values().map(|(state, _)| state)
    }

    /// Replaces all that a range has in memory by what it has stored.
    pub fn reload(&mut self, range: RangeId) {
        let (state, rows) = self.ranges.get_mut(&range).unwrap();
        rows.write().unwrap();
        rows.reset();
        *state = ReplicaState::load(&self.data, range).unwrap().unwrap();
    }

    pub fn snapshot(&mut self) -> DataSnapshot {
        self.ranges.values_mut().for_each(|(_, rows)| rows.write().unwrap());
        self.data.snapshot()
    }

    pub fn apply(&mut self, range: RangeId, envelope: Envelope, rules: ApplyRules) -> RangeReply {
        let (mut state, mut rows) = self.ranges.remove(&range).unwrap();
        let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, state.applied.index() + 1);
        let work = Work::Envelope(envelope);
        let ends_batch = work.ends_batch();
        let right = work.absorbs().and_then(|right| self.ranges.get_mut(&right));
        let right = right.map(|(state, _)| state);
        let steps = vec![Step { log_id, work, is_awaited: true }];
        let (mut replies, structural) =
            state.apply(&mut rows, steps, right, rules, 1 << 20, &mut []).unwrap();
        if ends_batch {
            rows.write_and_forget().unwrap();
        }
        self.ranges.insert(range, (state, rows));
        match structural {
            Some(Structural::Split(children)) => {
                for (child, state) in children {
                    self.ranges.insert(child.id, (state, RowBuffer::new(&self.data)));
                }
            }
            Some(Structural::Absorbed(right)) => drop(self.ranges.remove(&right.id)),
            None => {}
        }
        replies.remove(0)
    }
}
