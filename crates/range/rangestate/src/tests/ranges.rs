//! Executes the commands of a script on the ranges of one data engine.

use super::parse::{self, number, option, time};
use super::{RULES, show};
use crate::command::{
    Absorb, Body, Envelope, EnvelopeError, Fence, Freeze, Split, SplitChild, Thaw, WriteEntry,
};
use crate::locks::LockSummary;
use crate::state::{ApplyRules, ReplicaState, SessionMemory, Step, Structural, Work};
use isotherm_raft::types::{LeaderId, LogId};
use isotherm_storage::{DataBatch, DataEngine, DataOptions, RowBuffer};
use isotherm_types::{
    ClusterVersion, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId, ReplicaId, RowChange,
    Timestamp,
};
use std::collections::BTreeMap;
use tempfile::TempDir;

pub struct Ranges {
    pub replicas: BTreeMap<RangeId, (ReplicaState, RowBuffer)>,
    rules: ApplyRules,
    now_ms: u64,
    last_range: u64,
    data: DataEngine,
    _directory: TempDir,
}

/// The entry that comes `ahead` positions after the last one that `state` has applied.
pub fn step(state: &ReplicaState, ahead: u64, envelope: Envelope) -> Step {
    let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, state.applied.index() + ahead);
    Step { log_id, work: Work::Envelope(envelope), is_awaited: true }
}

impl Ranges {
    /// One range with all keys, in an empty engine.
    pub fn new(mut options: Vec<&str>) -> Self {
        let version =
            option(&mut options, "version").map_or(ClusterVersion::CURRENT, ClusterVersion);
        let results_max = option(&mut options, "results_max").unwrap_or(RULES.results_max);
        assert!(options.is_empty(), "unknown options {options:?}");
        let directory = tempfile::tempdir().unwrap();
        let data = DataEngine::open(directory.path(), &DataOptions::default()).unwrap();
        let descriptor = RangeDescriptor::first(RangeId(1), KeyRange::all(), &[NodeId(1)]);
        let mut state = ReplicaState::seed(descriptor, Timestamp::ZERO, SessionMemory::default());
        state.applied.apply_version = version;
        let mut batch = DataBatch::new();
        state.persist_into(&mut batch);
        data.write(batch).unwrap();
        let replicas = BTreeMap::from([(RangeId(1), (state, RowBuffer::new(&data)))]);
        let rules = ApplyRules { results_max, ..RULES };
        Self { replicas, rules, now_ms: 0, last_range: 1, data, _directory: directory }
    }

    /// Replaces all that the ranges have in memory by what they have stored.
    pub fn restart(&mut self) {
        for (range, (state, rows)) in &mut self.replicas {
            rows.write().unwrap();
            rows.reset();
            *state = ReplicaState::load(&self.data, *range).unwrap().unwrap();
        }
    }

    /// Executes one command, and returns the lines of its output.
    pub fn run(&mut self, words: &[&str]) -> Vec<String> {
        match words {
            ["wait", ms] => {
                self.now_ms += number::<u64>(ms);
                Vec::new()
            }
            ["rows"] => self.rows(Timestamp::MAX),
            ["rows", ms] => self.rows(Timestamp::from_physical_ms(number(ms))),
            ["locks"] => {
                let mut lines = Vec::new();
                for (range, (state, _)) in &self.replicas {
                    let LockSummary { intents, records, .. } = state.locks.summary();
                    lines.push(format!("{range}: intents {intents}, records {records}"));
                }
                lines
            }
            ["describe", op @ ..] => vec![show::op(&parse::op(op))],
            ["needs", entry @ ..] => {
                vec![format!("version {}", self.body(RangeId(1), entry.to_vec()).since())]
            }
            _ => {
                let (range, envelope) = self.next_entry(words.to_vec());
                match Envelope::decode(&envelope.encode()) {
                    Ok(envelope) => self.apply(range, envelope),
                    // Its text names the newest version, which changes.
                    Err(EnvelopeError::Unknown { .. }) => vec!["error: unknown entry".to_owned()],
                    Err(error) => panic!("{error:?}"),
                }
            }
        }
    }

    fn rows(&mut self, at: Timestamp) -> Vec<String> {
        self.replicas.values_mut().for_each(|(_, rows)| rows.write().unwrap());
        let (snapshot, mut lines) = (self.data.snapshot(), Vec::new());
        for row in snapshot.scan(&KeyRange::all(), at, false, false) {
            let (key, row) = row.unwrap();
            let until = show::until(row.expires_at);
            let value = show::typed(Some(&row.value[..]), row.kind);
            lines.push(format!("{} = {value}{until}", show::bytes(&key)));
        }
        if lines.is_empty() { vec!["no rows".to_owned()] } else { lines }
    }

    fn state(&self, range: RangeId) -> &ReplicaState {
        &self.replicas[&range].0
    }

    /// The epoch of a range, now or at another `version`.
    fn epoch(&self, range: RangeId, version: Option<u64>) -> RangeEpoch {
        let epoch = self.state(range).descriptor.epoch;
        RangeEpoch { version: version.unwrap_or(epoch.version), ..epoch }
    }

    /// Advances the clock, and returns the entry that `words` describe, with its range.
    pub fn next_entry(&mut self, mut words: Vec<&str>) -> (RangeId, Envelope) {
        self.now_ms += 1;
        let range = RangeId(option(&mut words, "range").unwrap_or(1));
        let ts = time(&mut words, "ts").unwrap_or(Timestamp::from_physical_ms(self.now_ms));
        let range_version = self.epoch(range, option(&mut words, "proposed_at")).version;
        let flags = option(&mut words, "flags").unwrap_or(0);
        let body = self.body(range, words);
        let apply_version = body.since().max(self.state(range).applied.apply_version);
        let closed_ts = Timestamp::ZERO;
        (range, Envelope { apply_version, range_version, ts, closed_ts, flags, body })
    }

    fn body(&self, range: RangeId, mut words: Vec<&str>) -> Body {
        let epoch = self.epoch(range, option(&mut words, "epoch"));
        let into_version = option(&mut words, "into_epoch");
        match words.as_slice() {
            ["write", requests @ ..] => {
                let now = Timestamp::from_physical_ms(self.now_ms);
                Body::Writes(WriteEntry { writes: parse::requests(requests, now) })
            }
            ["split", keys @ ..] => {
                let child = |id| SplitChild { range: RangeId(id), replicas: vec![ReplicaId(1)] };
                let children = (self.last_range + 1..).take(keys.len()).map(child).collect();
                let keys = keys.iter().copied().map(parse::bytes).collect();
                Body::Split(Split { epoch, keys, children })
            }
            ["freeze", "into", left] => {
                let into = RangeId(number(left));
                Body::Freeze(Freeze { epoch, into, into_epoch: self.epoch(into, into_version) })
            }
            ["thaw", "into", left] => {
                let into = RangeId(number(left));
                Body::Thaw(Thaw { epoch, into, into_epoch: self.epoch(into, into_version) })
            }
            ["absorb", right] => {
                let right = self.state(RangeId(number(right)));
                let frozen_ts = right.applied.frozen.map_or(Timestamp::ZERO, |frozen| frozen.ts);
                Body::Absorb(Absorb { epoch, right: (*right.descriptor).clone(), frozen_ts })
            }
            ["fence", right] => Body::Fence(Fence { epoch, right: RangeId(number(right)) }),
            ["raise", version] => Body::Raise(ClusterVersion(number(version))),
            ["checksum"] => Body::Checksum,
            _ => panic!("unknown command {words:?}"),
        }
    }

    fn apply(&mut self, range: RangeId, envelope: Envelope) -> Vec<String> {
        let (mut state, mut rows) = self.replicas.remove(&range).unwrap();
        let step = step(&state, 1, envelope);
        let ends_batch = step.work.ends_batch();
        let right = step.work.absorbs().and_then(|right| self.replicas.get_mut(&right));
        let right = right.map(|(state, _)| state);
        let mut changes: Vec<RowChange> = Vec::new();
        let applied =
            state.apply(&mut rows, vec![step], right, self.rules, 1 << 20, &mut [&mut changes]);
        let (replies, structural) = match applied {
            Ok(applied) => applied,
            Err(error) => return vec![format!("error: {error}")],
        };
        if ends_batch {
            rows.write_and_forget().unwrap();
        }
        self.replicas.insert(range, (state, rows));
        match structural {
            Some(Structural::Split(children)) => {
                for (child, state) in children {
                    self.last_range = child.id.get();
                    self.replicas.insert(child.id, (state, RowBuffer::new(&self.data)));
                }
            }
            Some(Structural::Absorbed(right)) => drop(self.replicas.remove(&right.id)),
            None => {}
        }
        replies.iter().flat_map(show::reply).chain(changes.iter().map(show::change)).collect()
    }
}
