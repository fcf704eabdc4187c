//! Ranges with two replicas each, and a clock that only the test advances. One replica is reloaded from disk again and
//! again, and must behave like the other.

use super::replicas::Replicas;
use crate::{Abandoned, Transaction};
use isotherm_rangestate::command::{
    Absorb, Body, Envelope, Freeze, RangeReply, Split, SplitChild, WriteEntry, WriteOutcome,
    WriteReply, WriteRequest,
};
use isotherm_rangestate::locks::{Collected, Ticket};
use isotherm_rangestate::ops::Op;
use isotherm_rangestate::state::{ApplyRules, ReplicaState, TxnFaults};
use isotherm_rangestate::txn::{Position, TxnStep};
use isotherm_types::{
    ClusterVersion, Fault, FaultSet, Key, KeyRange, RangeId, ReplicaId, SessionId, Timestamp,
    WriteId,
};
use parking_lot::Mutex;
use std::sync::Arc;

/// How long ranges keep results.
pub const RETENTION_MS: u64 = 60_000;

/// What coordinators can ask about the cluster.
pub struct View {
    /// All later entries have higher timestamps.
    pub now: Timestamp,
    pub spans: Vec<KeyRange>,
}

/// An applied request.
#[derive(Debug)]
pub struct Event {
    pub at: Position,
    pub request: WriteRequest,
    pub reply: WriteReply,
}

pub struct Cluster {
    pub steady: Replicas,
    pub reloaded: Replicas,
    pub view: Arc<Mutex<View>>,
    pub fault: Option<Fault>,
    pub events: Vec<Event>,
    /// Number of entries of a range between two of its reloads.
    pub reload_every: u64,
    /// The events with queued results, which are filled in as the store does it.
    awaited: Vec<usize>,
    rules: ApplyRules,
    last_id: u64,
}

impl Cluster {
    /// Three ranges, with the keys `a`, `b` and `c`.
    pub fn new(fault: Option<Fault>) -> Self {
        let faults = FaultSet::from_env();
        if let Some(fault) = fault {
            faults.set(fault, 1);
        }
        let rules = ApplyRules {
            retention_ms: RETENTION_MS,
            results_max: u32::MAX,
            no_dedup: false,
            no_session_floor: false,
            no_span_check: false,
            no_result_bound: false,
            use_expired_results: false,
            txn_faults: TxnFaults::of(&faults),
            suite: false,
        };
        let view = View { now: Timestamp::from_physical_ms(1000), spans: Vec::new() };
        let mut cluster = Self {
            steady: Replicas::open(),
            reloaded: Replicas::open(),
            view: Arc::new(Mutex::new(view)),
            fault,
            events: Vec::new(),
            reload_every: 1,
            awaited: Vec::new(),
            rules,
            last_id: 1,
        };
        cluster.split_or_merge_at(&Key::from("b"));
        cluster.split_or_merge_at(&Key::from("c"));
        cluster
    }

    pub fn now(&self) -> Timestamp {
        self.view.lock().now
    }

    /// A new timestamp.
    pub fn tick(&self) -> Timestamp {
        let ts = self.now().next();
        self.view.lock().now = ts;
        ts
    }

    /// The next timestamp is the first of its millisecond, so it can equal a deadline.
    pub fn wait(&self, ms: u64) {
        let next = Timestamp::from_physical_ms(self.tick().physical_ms() + ms);
        self.view.lock().now = Timestamp(next.get() - 1);
    }

    /// The identity of a new request, in a session of its own.
    pub fn write_id(&mut self) -> WriteId {
        self.last_id += 1;
        let session = SessionId { issuer: 1, number: self.last_id };
        WriteId { session, seq: 1, lowest_outstanding_seq: 1, issued_at: self.now() }
    }

    pub fn transaction(&mut self, ops: Vec<Op>) -> Transaction {
        Transaction { request: self.write_id(), ops, wants_results: true, mark: Default::default() }
    }

    pub fn range_of(&self, key: &[u8]) -> &ReplicaState {
        self.steady.states().find(|state| state.descriptor.span.contains(key)).unwrap()
    }

    /// Whether one range has all keys of `request`.
    pub fn can_route(&self, request: &WriteRequest) -> bool {
        let span = &self.range_of(request.ops[0].key()).descriptor.span;
        request.keys().all(|key| span.contains(key))
    }

    fn apply(&mut self, range: RangeId, body: Body) -> RangeReply {
        let ts = self.tick();
        let envelope = Envelope {
            apply_version: ClusterVersion::CURRENT,
            range_version: self.steady.state(range).descriptor.epoch.version,
            ts,
            closed_ts: Timestamp::ZERO,
            flags: 0,
            body,
        };
        let decoded = Envelope::decode(&envelope.encode()).unwrap();
        let reply = self.steady.apply(range, envelope.clone(), self.rules);
        assert!(!matches!(reply, RangeReply::NotApplied(_)), "{reply:?} to {envelope:?}");
        assert_eq!(self.reloaded.apply(range, decoded, self.rules), reply, "{envelope:?}");
        if self.steady.state(range).applied.index().is_multiple_of(self.reload_every) {
            self.reloaded.reload(range);
        }
        let [steady, reloaded] = [&self.steady, &self.reloaded].map(|replicas| {
            let ReplicaState { applied, locks, .. } = replicas.state(range);
            let records = locks.records(|_| true, usize::MAX);
            (applied.clone(), locks.summary(), locks.undecided(ts, usize::MAX), records)
        });
        assert_eq!(reloaded, steady, "after {envelope:?}");
        reply
    }

    /// Merges the ranges that meet at `key`, or else splits there.
    pub fn split_or_merge_at(&mut self, key: &Key) {
        let own = self.range_of(key).descriptor.clone();
        let left = self.steady.states().find(|state| state.descriptor.span.end() == key);
        if let Some(left) = left.map(|state| state.descriptor.clone()) {
            let freeze = Freeze { epoch: own.epoch, into: left.id, into_epoch: left.epoch };
            self.apply(own.id, Body::Freeze(freeze));
            let right = (*self.steady.state(own.id).descriptor).clone();
            let absorb = Absorb { epoch: left.epoch, right, frozen_ts: self.now() };
            self.apply(left.id, Body::Absorb(absorb));
        } else {
            self.last_id += 1;
            let child = SplitChild { range: RangeId(self.last_id), replicas: vec![ReplicaId(1)] };
            let split = Split { epoch: own.epoch, keys: vec![key.clone()], children: vec![child] };
            self.apply(own.id, Body::Split(split));
        }
        let spans = self.steady.states().map(|state| state.descriptor.span.clone()).collect();
        self.view.lock().spans = spans;
    }

    /// Applies requests for one range as one entry.
    pub fn entry(&mut self, writes: Vec<WriteRequest>) -> Vec<WriteReply> {
        assert!(writes.iter().all(WriteRequest::is_well_formed), "{writes:?}");
        let range = self.range_of(writes[0].ops[0].key()).descriptor.id;
        let reply = self.apply(range, Body::Writes(WriteEntry { writes: writes.clone() }));
        let RangeReply::Writes(replies) = reply else { panic!("no replies to {writes:?}") };
        assert_eq!(replies.len(), writes.len(), "{writes:?}");
        let (ts, mut index) = (self.now(), 0);
        for (request, reply) in writes.into_iter().zip(replies.iter().cloned()) {
            let at = Position { ts, index };
            index += request.ops.len() as u32;
            self.awaited.push(self.events.len());
            self.events.push(Event { at, request, reply });
        }
        for event in std::mem::take(&mut self.awaited) {
            let locks = self.range_of(self.events[event].request.ops[0].key()).locks.clone();
            if let Event { request, reply: WriteReply::Done(outcome), .. } = &mut self.events[event]
                && locks.collect(&Ticket::of(request), outcome) == Collected::Waiting
            {
                self.awaited.push(event);
            }
        }
        replies
    }

    pub fn step(&mut self, step: TxnStep) -> WriteReply {
        self.entry(vec![WriteRequest::step(step)]).remove(0)
    }

    /// A plain write. `None` if it is blocked.
    pub fn write(&mut self, op: Op) -> Option<WriteOutcome> {
        let request = WriteRequest::new(self.write_id(), [op]);
        match self.entry(vec![request]).remove(0) {
            WriteReply::Done(outcome) => Some(outcome),
            WriteReply::Blocked(_) => None,
            other => panic!("{other:?}"),
        }
    }

    /// The intents and records from `upto` or earlier. It includes records that apply must still keep.
    pub fn abandoned(&self, upto: Timestamp) -> Abandoned {
        let mut all = Abandoned::default();
        for ReplicaState { locks, .. } in self.steady.states() {
            for found in locks.undecided(upto, usize::MAX) {
                all.undecided.push((found.attempt, found.keys));
            }
            for record in locks.records(|record| record.decided_at <= upto, usize::MAX) {
                match record.commit {
                    Some(at) => {
                        all.committed.push((record.primary, record.attempt, at, record.others))
                    }
                    None => all.aborted.push((record.primary, record.attempt)),
                }
            }
        }
        // They come in the order of their ids, which no seed determines.
        all.undecided
            .sort_by_key(|(attempt, keys)| (attempt.age, attempt.time_limit, keys.clone()));
        all.committed.sort_by_key(|record| record.2);
        all
    }

    /// The rows that are visible now, like `a=1 b=2`.
    pub fn rows(&mut self) -> String {
        let (snapshot, mut rows) = (self.reloaded.snapshot(), Vec::new());
        for row in snapshot.scan(&KeyRange::all(), self.now(), false, false) {
            let (key, row) = row.unwrap();
            rows.push(format!("{}={}", key.escape_ascii(), row.value.escape_ascii()));
        }
        rows.join(" ")
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.events.iter().for_each(|event| eprintln!("{event:?}"));
        }
    }
}
