//! In random histories, the indexes of every replica have the totals of a scan.
//!
//! Three nodes apply the same entries to databases of their own, at different times and in different batches. Each of
//! them builds, repairs and evicts indexes, restarts and receives snapshots at its own moments. Any of them is read, as
//! after a change of the leader.
#![allow(clippy::unwrap_used)]

use super::{ReplicaState, SessionMemory, Step, Structural, Work};
use crate::command::{
    Absorb, Body, Envelope, Freeze, Split, SplitChild, WriteEntry, WriteOp, WriteRequest,
};
use crate::tests::RULES;
use fastrand::Rng;
use isotherm_aggregate::{Fold, Query, QueryText};
use isotherm_index::{IndexBuilder, IndexDefinition, RangeIndexes};
use isotherm_raft::types::{LeaderId, LogId};
use isotherm_storage::{DataBatch, DataEngine, DataOptions, RowBuffer};
use isotherm_types::request::Write;
use isotherm_types::{
    Fault, Key, KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId, SessionId, Timestamp,
    WriteId,
};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

const HISTORIES: u64 = 10_000;
/// Histories after which the databases are replaced, so that they stay small.
const HISTORIES_PER_DATABASE: u64 = 500;
const ACTIONS: usize = 120;
const KEYS: u8 = 60;
const FUNCTIONS: &str = "count,sum,avg,min,max,stddev";
/// Values that are no integers: no number, too many digits, and special doubles.
const UNUSUAL: [&str; 7] = ["x", "", "1e40", "0.25", "-0", "NaN", "inf"];

/// The end of a build or a repair whose rows were read.
type Finish = Box<dyn FnOnce(&mut RangeIndexes)>;

struct Replica {
    state: ReplicaState,
    rows: RowBuffer,
    running: Option<Finish>,
}

impl Replica {
    fn new(state: ReplicaState, data: &DataEngine) -> Self {
        Self { state, rows: RowBuffer::new(data), running: None }
    }

    fn scan(&mut self, data: &DataEngine, span: &KeyRange, at: Timestamp) -> Vec<(Key, Key)> {
        self.rows.write().unwrap();
        let snapshot = data.snapshot();
        let rows = snapshot.scan(span, at, false, false).map(Result::unwrap);
        rows.map(|(key, row)| (key, row.value)).collect()
    }

    /// Ends the running build or repair, and begins the next one.
    fn work(&mut self, data: &DataEngine, leaf_rows: u64) {
        let (indexes, at) = (self.state.indexes.clone(), self.state.applied.last_ts);
        let mut indexes = indexes.lock();
        if let Some(finish) = self.running.take() {
            finish(&mut indexes);
        }
        let mut built = Vec::new();
        for build in indexes.next_builds(None) {
            let mut builder = IndexBuilder::new(build.clone(), at).with_leaf_rows(leaf_rows);
            assert!(
                self.scan(data, &build.span, at).iter().all(|(key, value)| builder.add(key, value))
            );
            built.push((build.number, builder));
        }
        if !built.is_empty() {
            self.running = Some(Box::new(move |indexes| {
                for (number, builder) in built {
                    indexes.finish_build(number, Some(builder.finish()));
                }
            }));
        } else if let Some(repair) = indexes.next_repair() {
            let mut aggregate = repair.begin();
            for (key, value) in self.scan(data, &repair.span, at) {
                repair.add(&mut aggregate, &key, &value);
            }
            self.running = Some(Box::new(move |indexes| {
                indexes.finish_repair(&repair, aggregate, at);
            }));
        }
    }

    /// Compares the answer of the indexes with the rows. Returns the number of rows that they knew.
    fn compare(
        &mut self,
        data: &DataEngine,
        span: &KeyRange,
        at: Timestamp,
        query: &Query,
    ) -> Result<u64, String> {
        let Ok(answer) = self.state.indexes.lock().read(span, at, query).unwrap() else {
            return Ok(0);
        };
        let (mut spans, mut rows) = (answer.unknown, 0);
        for (span, total) in answer.known {
            let mut fold = Fold::new(query);
            self.scan(data, &span, at)
                .iter()
                .for_each(|(key, value)| fold.add(key, value).unwrap());
            let (indexed, scanned) = (total.finish(query), fold.finish().finish(query));
            if indexed != scanned {
                return Err(format!(
                    "{span:?} at {at}: the index has {indexed:?}, a scan {scanned:?}"
                ));
            }
            rows += indexed.rows;
            spans.push(span);
        }
        spans.sort_by(|a, b| a.start().cmp(b.start()));
        let cuts: Vec<_> = spans[1..].iter().map(|span| span.start().clone()).collect();
        let tiles = if cuts.is_empty() { Some(vec![span.clone()]) } else { span.split_at(&cuts) };
        assert_eq!(Some(spans), tiles, "the answer does not cover every key once");
        Ok(rows)
    }
}

/// The encoded entries of all ranges, in the order of their timestamps.
type Log = Vec<(RangeId, Key)>;

struct Node<'d> {
    data: &'d DataEngine,
    replicas: BTreeMap<RangeId, Replica>,
    /// Number of applied entries of the log.
    applied: usize,
}

impl Node<'_> {
    /// Applies the rest of the log, neighbouring entries of one range in one batch.
    fn catch_up(&mut self, log: &Log) {
        while let Some((range, _)) = log.get(self.applied) {
            let (mut steps, mut index) =
                (Vec::<Step>::new(), self.replicas[range].state.applied.index());
            while let Some((_, entry)) = log.get(self.applied).filter(|(of, _)| of == range)
                && !steps.last().is_some_and(|step| step.work.ends_batch())
            {
                (self.applied, index) = (self.applied + 1, index + 1);
                let log_id = LogId::new(LeaderId { term: 1, node_id: 1 }, index);
                let work = Work::Envelope(Envelope::decode(entry).unwrap());
                steps.push(Step { log_id, work, is_awaited: false });
            }
            self.apply(*range, steps);
        }
    }

    fn apply(&mut self, range: RangeId, steps: Vec<Step>) {
        let last = &steps.last().unwrap().work;
        let ends_batch = last.ends_batch();
        let mut right = last.absorbs().map(|right| self.replicas.remove(&right).unwrap().state);
        let Replica { state, rows, .. } = self.replicas.get_mut(&range).unwrap();
        let (_, structural) =
            state.apply(rows, steps, right.as_mut(), RULES, 1 << 20, &mut []).unwrap();
        if ends_batch {
            rows.write_and_forget().unwrap();
        }
        if let Some(Structural::Split(children)) = structural {
            let children = children
                .into_iter()
                .map(|(child, state)| (child.id, Replica::new(state, self.data)));
            self.replicas.extend(children);
        }
    }

    /// Loads a replica from disk, as after a restart or at the end of a move. Returns the one that it replaces.
    fn restart(&mut self, range: RangeId) -> Replica {
        self.replicas.get_mut(&range).unwrap().rows.write().unwrap();
        let state = ReplicaState::load(self.data, range).unwrap().unwrap();
        self.replicas.insert(range, Replica::new(state, self.data)).unwrap()
    }

    /// Replaces the state of a replica by the newest one. Its indexes do not see the entries in between.
    fn install_snapshot(&mut self, range: RangeId, log: &Log) {
        let Replica { mut state, running, .. } = self.restart(range);
        self.catch_up(log);
        if let Some(newest) = self.replicas.remove(&range) {
            state.replace(newest.state);
            self.replicas.insert(range, Replica { state, rows: newest.rows, running });
        }
    }
}

struct History<'d> {
    rng: Rng,
    /// The first one applies every entry at once.
    nodes: Vec<Node<'d>>,
    log: Log,
    /// The timestamps of all entries.
    times: Vec<Timestamp>,
    definitions: Vec<Arc<IndexDefinition>>,
    prefix: String,
    last_range: u64,
    fault: Option<Fault>,
}

impl<'d> History<'d> {
    fn new(databases: &'d [DataEngine], seed: u64, fault: Option<Fault>) -> Self {
        let (prefix, last_range, mut rng) =
            (format!("{seed:08}/"), (seed + 1) << 16, Rng::with_seed(seed));
        let (all, now) =
            (KeyRange::prefix(prefix.as_bytes()), Timestamp::from_physical_ms(1_000_000));
        let first = RangeDescriptor::first(RangeId(last_range), all.clone(), &[NodeId(1)]);
        let node = |data: &'d DataEngine| {
            let (state, mut batch) = (
                ReplicaState::seed(first.clone(), now, SessionMemory::default()),
                DataBatch::new(),
            );
            state.persist_into(&mut batch);
            data.write(batch).unwrap();
            Node {
                data,
                replicas: BTreeMap::from([(first.id, Replica::new(state, data))]),
                applied: 0,
            }
        };
        let middle = KeyRange::new(format!("{prefix}15"), format!("{prefix}45")).unwrap();
        let others =
            [(middle, "i64", ""), (all.clone(), "text", "prefix:10"), (all.clone(), "f64", "")];
        let definitions = [(all, "text", ""), rng.choice(others).unwrap()];
        let define = |(span, value, group_by)| {
            Arc::new(IndexDefinition::new(span, FUNCTIONS, value, group_by).unwrap())
        };
        let (nodes, definitions) =
            (databases.iter().map(node).collect(), definitions.map(define).into());
        Self {
            rng,
            nodes,
            log: Log::new(),
            times: vec![now],
            definitions,
            prefix,
            last_range,
            fault,
        }
    }

    fn key(&mut self) -> Key {
        format!("{}{:02}", self.prefix, self.rng.u8(..KEYS)).into()
    }

    fn range_of(&self, key: &[u8]) -> Option<Arc<RangeDescriptor>> {
        let mut ranges = self.nodes[0].replicas.values().map(|replica| &replica.state.descriptor);
        ranges.find(|range| range.span.contains(key)).cloned()
    }

    fn now(&self) -> Timestamp {
        *self.times.last().unwrap()
    }

    fn propose(&mut self, range: &RangeDescriptor, body: Body) {
        // So far apart that old changes are forgotten.
        let ts = Timestamp::from_physical_ms(self.now().physical_ms() + self.rng.u64(1..600));
        let (apply_version, range_version) = (body.since(), range.epoch.version);
        let envelope = Envelope {
            apply_version,
            range_version,
            ts,
            closed_ts: Timestamp::ZERO,
            flags: 0,
            body,
        };
        self.times.push(ts);
        self.log.push((range.id, envelope.encode()));
        self.nodes[0].catch_up(&self.log);
    }

    /// Proposes a batch of random writes.
    fn write(&mut self, range: &RangeDescriptor) {
        let mut ops = Vec::new();
        for _ in 0..self.rng.u8(1..12) {
            let key = self.key();
            let value: Key = match self.rng.u8(..20) {
                0 => self.rng.choice(UNUSUAL).unwrap().into(),
                _ => self.rng.i8(-5..9).to_string().into(),
            };
            let write = match self.rng.u8(..8) {
                0 | 1 => Write::Delete { key },
                2 => Write::Incr { key, by: self.rng.i64(-9..9) },
                3 => Write::Cas { key, expected: self.rng.bool().then(|| "1".into()), value },
                _ => Write::Put { key, value },
            };
            ops.extend(range.span.contains(write.key()).then_some(WriteOp::from(write)));
        }
        let (session, seq) = (SessionId { issuer: 1, number: 1 }, self.times.len() as u64);
        let id = WriteId { session, seq, lowest_outstanding_seq: seq, issued_at: self.now() };
        self.propose(range, Body::Writes(WriteEntry { writes: vec![WriteRequest::new(id, ops)] }));
    }

    /// Proposes a split into two or three ranges. It is refused if the keys do not fit.
    fn split(&mut self, range: &RangeDescriptor, key: Key) {
        let second = Some(self.key()).filter(|second| *second > key && self.rng.bool());
        let keys: Vec<_> = [key].into_iter().chain(second).collect();
        let child = |_| {
            self.last_range += 1;
            SplitChild { range: RangeId(self.last_range), replicas: vec![ReplicaId(1)] }
        };
        let children = keys.iter().map(child).collect();
        self.propose(range, Body::Split(Split { epoch: range.epoch, keys, children }));
    }

    fn merge(&mut self, left: &RangeDescriptor) {
        let Some(right) = self.range_of(left.span.end()) else { return };
        self.propose(
            &right,
            Body::Freeze(Freeze { epoch: right.epoch, into: left.id, into_epoch: left.epoch }),
        );
        let right = (*self.range_of(left.span.end()).unwrap()).clone();
        self.propose(
            left,
            Body::Absorb(Absorb { epoch: left.epoch, right, frozen_ts: self.now() }),
        );
    }

    /// Does something to one replica, however far it has applied the log.
    fn maintain(&mut self) {
        let number = self.rng.usize(..self.nodes.len());
        let node = &mut self.nodes[number];
        let (&range, replica) = self.rng.choice(&mut node.replicas).unwrap();
        let definition = self.rng.choice(&self.definitions).unwrap();
        match self.rng.u8(..60) {
            0 => drop(node.restart(range)),
            1 => node.install_snapshot(range, &self.log),
            2 => replica.state.indexes.lock().set_definitions(std::slice::from_ref(definition)),
            3 => replica.state.indexes.lock().evict(definition),
            4 => replica.state.indexes.lock().rebuild(definition),
            5 | 6 => replica.state.indexes.lock().forget_idle_changes(),
            // Only on a follower.
            7..12 if number > 0 => self
                .fault
                .into_iter()
                .for_each(|fault| replica.state.indexes.lock().set_fault(fault)),
            _ => {
                replica.state.indexes.lock().set_definitions(&self.definitions);
                (0..self.rng.u8(1..4)).for_each(|_| replica.work(node.data, self.rng.u64(1..9)));
            }
        }
    }

    /// Reads random functions of a random span of a range, on any node, at one of the last timestamps.
    fn read(&mut self, range: &RangeDescriptor) -> Result<u64, String> {
        let part = KeyRange::new(self.key(), self.key()).unwrap_or_default();
        let definition = self.rng.choice(&self.definitions).unwrap();
        let Some(span) = range.span.intersect(definition.span()) else { return Ok(0) };
        let span = span.intersect(&part).unwrap_or(span);
        let [_, value, group_by] = definition.texts().map(str::to_owned);
        // Otherwise a leaf with an unusual value would give no answer to compare.
        let value = format!("try:{value}");
        let functions =
            self.rng.choice([FUNCTIONS, "count", "sum,avg", "min", "max"]).unwrap().to_owned();
        let query = Query::parse(&QueryText { functions, value, group_by, ..QueryText::default() })
            .unwrap();
        let newest = self.times.iter().rev().take(self.rng.usize(1..25));
        let at = *self.rng.choice(newest).unwrap();
        let node = self.rng.choice(&mut self.nodes).unwrap();
        node.catch_up(&self.log);
        node.replicas.get_mut(&range.id).unwrap().compare(node.data, &span, at, &query)
    }

    /// Returns the number of reads of which an index knew some rows, or the first difference.
    fn run(mut self) -> Result<u64, String> {
        let mut answered = 0;
        for _ in 0..ACTIONS {
            let key = self.key();
            let range = self.range_of(&key).unwrap();
            match self.rng.u8(..100) {
                0..3 => self.split(&range, key),
                3..9 => self.merge(&range),
                9..35 => self.write(&range),
                35..65 => self.maintain(),
                _ => answered += u64::from(self.read(&range)? > 0),
            }
        }
        Ok(answered)
    }
}

fn with_databases<T>(work: impl FnOnce(&[DataEngine]) -> T) -> T {
    let dir = tempfile::tempdir().unwrap();
    let open = |name| DataEngine::open(&dir.path().join(name), &DataOptions::default()).unwrap();
    work(&["1", "2", "3"].map(open))
}

#[test]
fn indexes_of_all_replicas_equal_scans_in_random_histories() {
    let mut answered = 0;
    for first in (0..HISTORIES).step_by(HISTORIES_PER_DATABASE as usize) {
        with_databases(|databases| {
            for seed in first..first + HISTORIES_PER_DATABASE {
                let history = History::new(databases, seed, None);
                answered += history.run().unwrap_or_else(|why| panic!("seed {seed}: {why}"));
            }
        });
    }
    assert!(answered > 10 * HISTORIES, "the indexes answered only {answered} reads");
}

#[test]
fn random_histories_find_each_broken_rule_of_indexes() {
    for fault in [Fault::StampByEntry, Fault::InheritCutLeaf, Fault::MissChange] {
        with_databases(|databases| {
            // A wrong index can also panic, when it removes a row that it does not have. That does not count.
            let run = |seed| {
                catch_unwind(AssertUnwindSafe(|| History::new(databases, seed, Some(fault)).run()))
            };
            assert!(
                (0..100).any(|seed| matches!(run(seed), Ok(Err(_)))),
                "{fault:?} was not found"
            );
        });
    }
}
