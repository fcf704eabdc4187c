//! Random requests, retries, splits, merges and restarts, compared with a map in memory.

use super::{ReplicaState, SessionMemory, Step, Structural, Work, bounds};
use crate::command::{
    Absorb, Body, Envelope, Freeze, OpResult, RangeReply, Refusal, Split, SplitChild, WriteEntry,
    WriteOp, WriteOutcome, WriteReply, WriteRequest,
};
use crate::ops::{Cas, CasRemove, Delete, Incr, Op, Put, RemoveVersion, Value};
use crate::tests::RULES;
use arbitrary::{Arbitrary, Unstructured};
use bytes::Bytes;
use isotherm_fuzz::fuzz;
use isotherm_raft::types::{LeaderId, LogId};
use isotherm_storage::{DataBatch, DataEngine, DataOptions, RowBuffer};
use isotherm_types::{
    ClusterVersion, Key, KeyRange, NodeId, REQUEST_SEQ, RangeDescriptor, RangeId, ReplicaId,
    SessionId, Timestamp, WriteId,
};
use isotherm_values::{ValueError, ValueOp, ValueResult};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;

/// Largest number of actions per input.
const ACTIONS_MAX: usize = 40;
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
/// Texts that are numbers, that are none, and that are too long to be recorded.
const VALUES: [&str; 6] =
    ["", "5", "9223372036854775807", "-1", "x", "more than thirty-two bytes are not recorded"];

#[derive(Debug, Arbitrary)]
enum Action {
    /// A new request; the first number of operations, from 1.
    Write { ops: u8, numbered: bool, awaited: bool },
    /// An earlier request again.
    Retry { which: u8 },
    /// A split at a key, which may be outside of the range.
    Split { range: u8, key: u8, stale: bool },
    /// A range and its right neighbour are merged.
    Merge { range: u8 },
    /// A range is loaded from disk again.
    Restart { range: u8 },
    /// Time passes, perhaps longer than results are kept.
    Wait { seconds: u8 },
    /// An earlier request again, with another first operation.
    Reuse { which: u8 },
}

/// A request that was applied, with the range's clock before it.
#[derive(Clone)]
struct Sent {
    request: WriteRequest,
    results: Vec<OpResult>,
    ts: Timestamp,
}

struct Model<'d> {
    data: &'d DataEngine,
    /// All ranges, in key order.
    ranges: Vec<ReplicaState>,
    /// The changes of each that are not in the engine yet.
    buffers: BTreeMap<RangeId, RowBuffer>,
    rows: BTreeMap<Key, (Bytes, Timestamp)>,
    sent: Vec<Sent>,
    now: Timestamp,
    last_range: u64,
    prefix: String,
}

impl<'d> Model<'d> {
    /// One range over the keys with `prefix`, at the newest version.
    fn new(data: &'d DataEngine, prefix: String, range: u64) -> Self {
        let span = KeyRange::prefix(prefix.as_bytes());
        let descriptor = RangeDescriptor::first(RangeId(range), span, &[NodeId(1)]);
        let now = Timestamp::from_physical_ms(1_000_000_000);
        let first = ReplicaState::seed(descriptor, now, SessionMemory::default());
        let mut batch = DataBatch::new();
        first.persist_into(&mut batch);
        data.write(batch).expect("in memory");
        let ranges = vec![first];
        let (rows, sent) = (BTreeMap::new(), Vec::new());
        let buffers = BTreeMap::new();
        let mut model = Self { data, ranges, buffers, rows, sent, now, last_range: range, prefix };
        let raised = model.apply(0, None, Body::Raise(ClusterVersion::CURRENT), true).0;
        assert_eq!(raised, RangeReply::Raised(ClusterVersion::CURRENT));
        model
    }

    fn apply(
        &mut self,
        at: usize,
        right: Option<usize>,
        body: Body,
        is_awaited: bool,
    ) -> (RangeReply, Option<Structural>) {
        self.now = Timestamp(self.now.get() + 1);
        let mut right = right.map(|right| self.ranges.remove(right));
        let range = &mut self.ranges[at];
        let index = range.applied.index() + 1;
        let envelope = Envelope {
            apply_version: body.since(),
            range_version: range.descriptor.epoch.version,
            ts: self.now,
            closed_ts: Timestamp::ZERO,
            flags: 0,
            body,
        };
        let leader_id = LeaderId { term: 1, node_id: 1 };
        let log_id = LogId::new(leader_id, index);
        // Through the log, as everywhere.
        let work = Work::Envelope(Envelope::decode(&envelope.encode()).expect("just encoded"));
        let steps = vec![Step { log_id, work, is_awaited }];
        let ends_batch = steps[0].work.ends_batch();
        if let Some(right) = &right {
            let buffer = self.buffers.get_mut(&right.descriptor.id);
            buffer.map(RowBuffer::write_and_forget).transpose().expect("in memory");
        }
        let rows = self.buffers.entry(range.descriptor.id);
        let rows = rows.or_insert_with(|| RowBuffer::new(self.data));
        let (mut replies, structural) =
            range.apply(rows, steps, right.as_mut(), RULES, 1 << 20, &mut []).expect("applies");
        // Client writes may wait in memory.
        if ends_batch {
            rows.write_and_forget().expect("in memory");
        }
        (replies.remove(0), structural)
    }

    /// The position of the range with all keys of `request`, if there is one.
    fn range_of(&self, request: &WriteRequest) -> Option<usize> {
        let has_all = |range: &ReplicaState| {
            request.ops.iter().all(|op| range.descriptor.span.contains(op.key()))
        };
        self.ranges.iter().position(has_all)
    }

    fn key(&self, n: u8) -> Key {
        format!("{}{}", self.prefix, KEYS[usize::from(n) % KEYS.len()]).into()
    }

    fn value(n: u8) -> Bytes {
        VALUES[usize::from(n) % VALUES.len()].into()
    }

    fn write(&self, u: &mut Unstructured<'_>) -> arbitrary::Result<Op> {
        let (kind, key, value) = (u.int_in_range(0..=6)?, self.key(u.arbitrary()?), u.arbitrary()?);
        let current = self.rows.get(&key);
        // Half of the conditions hold.
        let expected = match u.arbitrary()? {
            true => current.map(|(value, _)| value.clone()),
            false => u.arbitrary::<Option<u8>>()?.map(Self::value),
        };
        Ok(match kind {
            0 => Op::Put(Put { key, value: Self::value(value), expiry: None }),
            1 => Op::Delete(Delete { key }),
            2 => Op::Incr(Incr { key, by: u.arbitrary()?, expiry: None }),
            3 => Op::Cas(Cas { key, expected, value: Self::value(value), expiry: None }),
            4 => Op::CasRemove(CasRemove { key, expected }),
            5 => {
                let (by, min, max) = u.arbitrary::<(i8, Option<i8>, Option<i8>)>()?;
                let (by, min, max) = (i64::from(by), min.map(i64::from), max.map(i64::from));
                Op::Value(Value { key, op: Box::new(ValueOp::Add { by, min, max, expiry: None }) })
            }
            _ => {
                let ts = current.map_or(Timestamp(u64::from(value)), |(_, ts)| *ts);
                Op::RemoveVersion(RemoveVersion { key, ts })
            }
        })
    }

    fn request(
        &self,
        ops: u8,
        is_numbered: bool,
        u: &mut Unstructured<'_>,
    ) -> arbitrary::Result<WriteRequest> {
        let n = self.sent.len() as u64 + 1;
        let ops = (0..=u32::from(ops % 4)).map(|number| {
            let number = is_numbered.then_some(number);
            Ok(WriteOp { number, write: self.write(u)? })
        });
        let ops = ops.collect::<arbitrary::Result<Vec<_>>>()?;
        // Requests with an identity of their own have a session each.
        let has_id = is_numbered || n.is_multiple_of(2);
        let (number, seq) = if has_id { (1000 + n, REQUEST_SEQ) } else { (1, n) };
        let session = SessionId { issuer: 1, number };
        let id = WriteId { session, seq, lowest_outstanding_seq: 0, issued_at: self.now };
        Ok(WriteRequest::new(id, ops))
    }

    /// Evaluates `write` at `ts` on the map.
    fn evaluate(&mut self, write: &Op, ts: Timestamp) -> OpResult {
        let key = write.key();
        let current = self.rows.get(key).cloned();
        let value = current.as_ref().map(|(value, _)| value.clone());
        let mut set = |to: Option<Bytes>| match to {
            Some(to) => drop(self.rows.insert(key.clone(), (to, ts))),
            None => drop(self.rows.remove(key)),
        };
        let compared = |holds: bool| OpResult::Cas {
            applied: holds,
            current: value.clone().filter(|_| !holds),
        };
        match write {
            Op::Put(Put { value, .. }) => {
                set(Some(value.clone()));
                OpResult::Put
            }
            Op::Delete(_) => {
                set(None);
                OpResult::Deleted { existed: value.is_some() }
            }
            Op::RemoveVersion(RemoveVersion { ts: of, .. }) => {
                let existed = current.is_some_and(|(_, ts)| ts == *of);
                if existed {
                    set(None);
                }
                OpResult::Deleted { existed }
            }
            Op::Cas(Cas { expected, value: new, .. }) => {
                let holds = *expected == value;
                if holds {
                    set(Some(new.clone()));
                }
                compared(holds)
            }
            Op::CasRemove(CasRemove { expected, .. }) => {
                let holds = *expected == value;
                if holds {
                    set(None);
                }
                compared(holds)
            }
            Op::Incr(Incr { by, .. }) => {
                let text = value.map_or(Ok("0".to_owned()), |v| String::from_utf8(v.to_vec()));
                let Ok(number) = text.expect("values are texts").parse::<i64>() else {
                    return OpResult::Refused { reason: Refusal::NotANumber };
                };
                let Some(value) = number.checked_add(*by) else {
                    return OpResult::Refused { reason: Refusal::Overflow };
                };
                set(Some(value.to_string().into()));
                OpResult::Incr { value }
            }
            Op::Value(Value { op, .. }) => {
                let sum = bounded_sum(value.as_deref(), op);
                if let Ok(sum) = &sum {
                    set(Some(sum.to_string().into()));
                }
                OpResult::Value(Box::new(
                    sum.map_or_else(ValueResult::Refused, ValueResult::Integer),
                ))
            }
            other => unreachable!("the model does not generate {other:?}"),
        }
    }

    /// Applies a request for the first time.
    fn send(&mut self, request: WriteRequest, is_awaited: bool) {
        let body = Body::Writes(WriteEntry { writes: vec![request.clone()] });
        let Some(at) = self.range_of(&request) else {
            let (reply, _) = self.apply(0, None, body, true);
            assert!(matches!(reply, RangeReply::NotApplied(_)), "keys of other ranges: {reply:?}");
            return;
        };
        let (reply, _) = self.apply(at, None, body, is_awaited);
        let ts = self.now;
        let results: Vec<_> = request.ops.iter().map(|op| self.evaluate(&op.write, ts)).collect();
        if is_awaited {
            assert_eq!(done(&reply), Some((ts, &results[..])), "{request:?}");
        } else {
            assert_eq!(reply, RangeReply::Writes(Vec::new()));
        }
        self.sent.push(Sent { request, results, ts });
    }

    /// Applies a request again. It must return the recorded results, and change nothing. Of a request whose
    /// operations are numbered, a range gets those of its keys: the caller divides it anew after a split.
    fn retry(&mut self, which: u8) {
        let Some(at) = usize::from(which).checked_rem(self.sent.len()) else { return };
        let Sent { mut request, mut results, ts } = self.sent[at].clone();
        let is_numbered = request.is_numbered();
        if is_numbered {
            let has_first =
                |range: &&ReplicaState| range.descriptor.span.contains(request.ops[0].key());
            let range = self.ranges.iter().find(has_first).expect("ranges cover all keys");
            let span = range.descriptor.span.clone();
            let mut ops = request.ops.iter();
            results.retain(|_| ops.next().is_some_and(|op| span.contains(op.key())));
            request.ops.retain(|op| span.contains(op.key()));
        }
        let Some(range) = self.range_of(&request) else { return };
        let is_expired = request.id.issued_at < self.ranges[range].applied.memory.floor;
        let body = Body::Writes(WriteEntry { writes: vec![request] });
        let (reply, _) = self.apply(range, None, body, true);
        if is_expired {
            assert_eq!(reply, RangeReply::Writes(vec![WriteReply::Expired]));
            return;
        }
        let outcome = WriteOutcome { ts, index: 0, results };
        let recorded = bounds::dedup_outcome(outcome.clone()).results;
        if is_numbered {
            let earlier = |result| OpResult::Earlier { ts, result: Box::new(result) };
            let results: Vec<_> = recorded.into_iter().map(earlier).collect();
            assert_eq!(done(&reply), Some((self.now, &results[..])));
        } else {
            assert_eq!(done(&reply), Some((ts, &recorded[..])));
        }
    }

    /// Sends another write under the request id of an earlier one. It must be refused, and change nothing.
    fn reuse(&mut self, which: u8) {
        let Some(at) = usize::from(which).checked_rem(self.sent.len()) else { return };
        let mut request = self.sent[at].request.clone();
        let key = request.ops[0].key().clone();
        request.ops[0].write = Op::Put(Put { key, value: "another".into(), expiry: None });
        let range = self.range_of(&request).filter(|_| request.id.seq == REQUEST_SEQ);
        let Some(range) = range else { return };
        let is_expired = request.id.issued_at < self.ranges[range].applied.memory.floor;
        let body = Body::Writes(WriteEntry { writes: vec![request] });
        let refusal = if is_expired { WriteReply::Expired } else { WriteReply::Mismatch };
        assert_eq!(self.apply(range, None, body, true).0, RangeReply::Writes(vec![refusal]));
    }

    fn split(&mut self, range: u8, key: u8, is_stale: bool) {
        let at = usize::from(range) % self.ranges.len();
        let (key, parent) = (self.key(key), self.ranges[at].descriptor.clone());
        let mut epoch = parent.epoch;
        epoch.version += u64::from(is_stale);
        self.last_range += 1;
        let children =
            vec![SplitChild { range: RangeId(self.last_range), replicas: vec![ReplicaId(1)] }];
        let split = Body::Split(Split { epoch, keys: vec![key.clone()], children });
        let (reply, structural) = self.apply(at, None, split, true);
        let is_inside = parent.span.contains(&key) && *parent.span.start() != key;
        let Some(Structural::Split(children)) = structural else {
            assert!(is_stale || !is_inside, "{reply:?}");
            return;
        };
        assert!(!is_stale && is_inside);
        let children = children.into_iter().map(|(_, state)| state);
        self.ranges.splice(at + 1..at + 1, children);
    }

    fn merge(&mut self, range: u8) {
        let at = usize::from(range) % self.ranges.len();
        let Some(right) = self.ranges.get(at + 1) else { return };
        let (epoch, into) = (right.descriptor.epoch, self.ranges[at].descriptor.id);
        let into_epoch = self.ranges[at].descriptor.epoch;
        self.apply(at + 1, None, Body::Freeze(Freeze { epoch, into, into_epoch }), true);
        let frozen_ts = self.now;
        let right = (*self.ranges[at + 1].descriptor).clone();
        let absorb = Body::Absorb(Absorb { epoch: into_epoch, right, frozen_ts });
        let (reply, _) = self.apply(at, Some(at + 1), absorb, true);
        assert!(matches!(reply, RangeReply::Merge { absorbed: true, .. }), "{reply:?}");
    }

    fn restart(&mut self, range: u8) {
        let at = usize::from(range) % self.ranges.len();
        let before = &self.ranges[at];
        if let Some(mut rows) = self.buffers.remove(&before.descriptor.id) {
            rows.write().expect("in memory");
        }
        let loaded = ReplicaState::load(self.data, before.descriptor.id).expect("readable");
        let loaded = loaded.expect("the range is on disk");
        assert_eq!(loaded.applied, before.applied);
        assert_eq!(loaded.descriptor, before.descriptor);
        self.ranges[at] = loaded;
    }

    fn check_rows(&mut self) {
        self.buffers.values_mut().for_each(|rows| rows.write().expect("in memory"));
        let span = KeyRange::prefix(self.prefix.as_bytes());
        let snapshot = self.data.snapshot();
        let rows = snapshot.scan(&span, Timestamp::MAX, false, false);
        let rows =
            rows.map(|row| row.expect("readable")).map(|(key, row)| (key, (row.value, row.ts)));
        assert_eq!(rows.collect::<BTreeMap<_, _>>(), self.rows);
    }

    fn run(&mut self, u: &mut Unstructured<'_>) -> arbitrary::Result<()> {
        for _ in 0..ACTIONS_MAX {
            if u.is_empty() {
                break;
            }
            match u.arbitrary()? {
                Action::Write { ops, numbered, awaited } => {
                    self.send(self.request(ops, numbered, u)?, awaited);
                }
                Action::Retry { which } => self.retry(which),
                Action::Reuse { which } => self.reuse(which),
                Action::Split { range, key, stale } => self.split(range, key, stale),
                Action::Merge { range } => self.merge(range),
                Action::Restart { range } => self.restart(range),
                Action::Wait { seconds } => {
                    let ms = self.now.physical_ms() + 1000 * u64::from(seconds);
                    self.now = self.now.max(Timestamp::from_physical_ms(ms));
                }
            }
        }
        Ok(())
    }
}

/// What a bounded increment makes of `value`.
fn bounded_sum(value: Option<&[u8]>, op: &ValueOp) -> Result<i64, ValueError> {
    let ValueOp::Add { by, min, max, .. } = *op else {
        unreachable!("the model does not generate {op:?}")
    };
    let number = value.map_or(Ok(0), |value| String::from_utf8_lossy(value).parse::<i64>());
    match number.map_err(|_| ValueError::NotAnInteger)?.checked_add(by) {
        None => Err(ValueError::Overflow),
        Some(sum) if sum < min.unwrap_or(i64::MIN) => Err(ValueError::BelowMin),
        Some(sum) if sum > max.unwrap_or(i64::MAX) => Err(ValueError::AboveMax),
        Some(sum) => Ok(sum),
    }
}

/// Timestamp and results of the only write of an entry, if it took effect.
fn done(reply: &RangeReply) -> Option<(Timestamp, &[OpResult])> {
    let RangeReply::Writes(replies) = reply else { return None };
    let [WriteReply::Done(outcome)] = &replies[..] else { return None };
    Some((outcome.ts, &outcome.results))
}

#[test]
fn requests_have_the_same_effect_as_on_a_map_through_retries_splits_merges_and_restarts() {
    /// Inputs after which the database is replaced, so that it stays small.
    const INPUTS_PER_DATABASE: u64 = 2_000;
    let open = || {
        let directory = tempfile::tempdir().expect("a directory");
        let options = DataOptions { write_buffer_bytes: 8 << 20, ..DataOptions::default() };
        let data = DataEngine::open(directory.path(), &options).expect("opens");
        (data, directory)
    };
    let (database, inputs) = (RefCell::new(open()), Cell::new(0));
    let samples = (0..12_u8).map(|n| {
        let byte = |at: u8| at.wrapping_mul(37).wrapping_add(n.wrapping_mul(91)).rotate_left(3);
        (0..200).map(byte).collect::<Vec<u8>>()
    });
    fuzz("range_writes", samples, |input| {
        inputs.set(inputs.get() + 1);
        if inputs.get() % INPUTS_PER_DATABASE == 0 {
            database.replace(open());
        }
        let database = database.borrow();
        // Every input has keys and ranges of its own.
        let prefix = format!("{:08x}/", inputs.get());
        let mut model = Model::new(&database.0, prefix, inputs.get() << 16);
        // An error is the end of the input.
        let _ = model.run(&mut Unstructured::new(input));
        model.check_rows();
    });
}
