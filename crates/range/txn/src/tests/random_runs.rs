//! Random requests over few keys, with delayed, duplicated and lost steps, crashes, splits and merges.
//!
//! The seed fixes every choice of the test. The coordinator draws the ids of attempts itself, and estimates the time
//! limit of a retry by the real clock, so a failure prints all applied requests.

use super::cluster::{Cluster, RETENTION_MS};
use super::node::{Node, PAST_TIME_LIMIT_MS, clean_up};
use super::replay::{Answer, Replay};
use crate::{StepError, Transaction};
use fastrand::Rng;
use isotherm_rangestate::command::{WriteOp, WriteRequest};
use isotherm_rangestate::ops::{
    Add, Cas, CasRemove, Check, Delete, Expected, Get, Incr, Op, Put, RemoveVersion, SetExpiry,
};
use isotherm_rangestate::txn::TxnStep;
use isotherm_storage::Row;
use isotherm_types::{Expiry, Key, Timestamp};

const SEEDS: u64 = 4;
const ROUNDS: usize = 1000;
const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
const VALUES: [&str; 8] = ["0", "1", "2", "3", "5", "8", "text", "9223372036854775806"];
const NODES_MAX: usize = 5;
/// A coordinator crashes when it begins more attempts, because its pauses take real time.
const ATTEMPTS_MAX: usize = 3;

struct RandomRun {
    rng: Rng,
    /// Whether most operations count, so that guards share queues.
    mostly_counts: bool,
    cluster: Cluster,
    /// Coordinators with their transactions, and resolvers.
    nodes: Vec<(Node, Option<Transaction>)>,
    /// Requests under way for which no node waits, each with the round from which it can arrive.
    stray: Vec<(usize, WriteRequest)>,
    round: usize,
    transactions: Vec<Transaction>,
    answers: Vec<Answer>,
    reads: Vec<(Key, Timestamp, Option<Row>)>,
}

impl RandomRun {
    fn new(seed: u64) -> Self {
        let mut cluster = Cluster::new(None);
        cluster.reload_every = 5;
        Self {
            rng: Rng::with_seed(seed),
            mostly_counts: seed.is_multiple_of(2),
            cluster,
            nodes: Vec::new(),
            stray: Vec::new(),
            round: 0,
            transactions: Vec::new(),
            answers: Vec::new(),
            reads: Vec::new(),
        }
    }

    fn one_in(&mut self, count: u32) -> bool {
        self.rng.u32(..count) == 0
    }

    fn key(&mut self) -> Key {
        KEYS[self.rng.usize(..KEYS.len())].into()
    }

    /// Conditions are taken from the current row, so that many hold.
    fn op(&mut self, key: Key, is_plain: bool) -> Op {
        let now = self.cluster.now();
        let row = self.cluster.reloaded.snapshot().get(&key, Some(now)).unwrap();
        let ts = row.as_ref().map_or(now, |row| row.ts);
        let expected = row.map(|row| row.value);
        let (value, by) = (VALUES[self.rng.usize(..VALUES.len())].into(), self.rng.i64(-3..=3));
        let expiry = match self.one_in(3) {
            true => {
                Expiry::At(Timestamp::from_physical_ms(now.physical_ms() - 2 + self.rng.u64(..20)))
            }
            false => Expiry::AfterMs(self.rng.u64(1..20)),
        };
        let kind = match (self.mostly_counts && !self.one_in(4), is_plain) {
            (true, true) => 0,
            (true, false) => 13,
            (false, true) => self.rng.u32(..10),
            (false, false) => self.rng.u32(..15),
        };
        match kind {
            0 => Op::Incr(Incr { key, by, expiry: None }),
            1 => Op::Incr(Incr { key, by, expiry: Some(expiry) }),
            2 => Op::Put(Put { key, value, expiry: None }),
            3 => Op::Put(Put { key, value, expiry: Some(expiry) }),
            4 => Op::Cas(Cas { key, expected, value, expiry: None }),
            5 => Op::Cas(Cas { key, expected, value, expiry: Some(expiry) }),
            6 => Op::CasRemove(CasRemove { key, expected }),
            7 => Op::Delete(Delete { key }),
            8 => Op::RemoveVersion(RemoveVersion { key, ts }),
            9 => Op::SetExpiry(SetExpiry { key, expiry: (!self.one_in(3)).then_some(expiry) }),
            10 => Op::Get(Get { key }),
            11 if expected.is_some() => Op::Check(Check { key, expected: Expected::WrittenAt(ts) }),
            11 | 12 => Op::Check(Check {
                key,
                expected: expected.map_or(Expected::Absent, Expected::Value),
            }),
            _ => {
                let min = self.one_in(2).then_some(self.rng.i64(-5..=0));
                let max = self.one_in(2).then_some(self.rng.i64(4..=10));
                Op::Add(Add { key, by, min, max, expiry: self.one_in(8).then_some(expiry) })
            }
        }
    }

    /// Begins a new transaction, or repeats a recent one, which may still be running.
    fn transact(&mut self) {
        let transaction = if self.transactions.len() >= 8 && self.one_in(5) {
            self.transactions[self.transactions.len() - self.rng.usize(1..=8)].clone()
        } else {
            let mut ops = Vec::new();
            for _ in 0..self.rng.u32(1..=4) {
                let key = self.key();
                ops.push(self.op(key, false));
            }
            let transaction =
                Transaction { wants_results: !self.one_in(5), ..self.cluster.transaction(ops) };
            self.transactions.push(transaction.clone());
            transaction
        };
        self.nodes.push((Node::coordinating(&self.cluster, &transaction), Some(transaction)));
    }

    fn write(&mut self) {
        let (keys, is_numbered) = ([self.key(), self.key(), self.key()], self.one_in(3));
        let range = self.cluster.range_of(&keys[0]).descriptor.clone();
        let mut ops = Vec::new();
        for (number, key) in (0..).zip(keys).filter(|(_, key)| range.span.contains(key)) {
            ops.push(WriteOp { number: is_numbered.then_some(number), write: self.op(key, true) });
        }
        let request = WriteRequest { id: self.cluster.write_id(), ops, mark: Default::default() };
        self.stray.push((self.round, request.clone()));
        self.delay(request);
    }

    fn delay(&mut self, request: WriteRequest) {
        let rounds = if self.one_in(3) { 300 } else { 20 };
        self.stray.push((self.round + self.rng.usize(..rounds), request));
    }

    /// Reads all keys for which a read need not wait.
    fn read(&mut self) {
        let ts = self.cluster.now().minus_ms(self.rng.u64(..3));
        let snapshot = self.cluster.reloaded.snapshot();
        for key in KEYS.map(Key::from) {
            if !self.cluster.range_of(&key).locks.has_writer_until(&key, ts) {
                let row = snapshot.get(&key, Some(ts)).unwrap();
                self.reads.push((key, ts, row));
            }
        }
    }

    /// Applies some of what is under way to one range, as one entry.
    fn deliver(&mut self) {
        let key = self.key();
        let range = self.cluster.range_of(&key).descriptor.clone();
        let mut entry = Vec::new();
        for (due, request) in std::mem::take(&mut self.stray) {
            if due > self.round || !range.span.contains(request.ops[0].key()) {
                self.stray.push((due, request));
            } else if self.cluster.can_route(&request) {
                entry.push((None, request));
            }
        }
        for node in 0..self.nodes.len() {
            let calls = &mut self.nodes[node].0.calls;
            self.rng.shuffle(calls);
            let Some(call) = calls.iter().position(|call| range.span.contains(call.step.key()))
            else {
                continue;
            };
            let request = WriteRequest::step(calls[call].step.clone());
            if self.one_in(6) {
                let copy = self.nodes[node].0.duplicate(call);
                self.delay(WriteRequest::step(copy));
            }
            if !self.cluster.can_route(&request) {
                self.nodes[node].0.respond(call, Err(StepError::Regroup));
                continue;
            }
            match self.rng.u32(..40) {
                0 => self.nodes[node].0.time_out(call),
                1 => {
                    self.nodes[node].0.time_out(call);
                    self.delay(request);
                }
                2 => {
                    self.nodes[node].0.time_out(call);
                    entry.push((None, request));
                }
                3..10 => {}
                _ => entry.push((Some((node, call)), request)),
            }
        }
        if entry.is_empty() {
            return;
        }
        self.rng.shuffle(&mut entry);
        let (senders, requests): (Vec<_>, Vec<_>) = entry.into_iter().unzip();
        for (sender, reply) in senders.into_iter().zip(self.cluster.entry(requests)) {
            if let Some((node, call)) = sender {
                self.nodes[node].0.applied(call, reply);
            }
        }
    }

    /// Takes the responses, and removes the nodes that have finished or that crash.
    fn reap(&mut self) {
        for (mut node, transaction) in std::mem::take(&mut self.nodes) {
            if let Some(response) = node.response.take() {
                let (transaction, attempts) = (transaction.clone().unwrap(), node.attempts.clone());
                self.answers.push(Answer {
                    transaction,
                    attempts,
                    response,
                    ts: self.cluster.now(),
                });
            }
            if node.calls.is_empty() {
                for step in node.deletions() {
                    self.delay(WriteRequest::step(step));
                }
            } else if node.attempts.len() <= ATTEMPTS_MAX && !self.one_in(400) {
                self.nodes.push((node, transaction));
            }
        }
    }

    fn play_round(&mut self) {
        let key = self.key();
        match self.rng.u32(..1000) {
            0..130 if self.nodes.len() < NODES_MAX => self.transact(),
            130..200 => self.write(),
            200..260 => self.delay(WriteRequest::step(TxnStep::Sweep { keys: vec![key] })),
            260..290 => {
                // Early, so that it often competes with a live coordinator.
                let found = self.cluster.abandoned(self.cluster.now().minus_ms(self.rng.u64(..6)));
                self.nodes.push((Node::resolving(&self.cluster, found), None));
            }
            290..303 => self.cluster.split_or_merge_at(&key),
            303..306 => self.cluster.wait(PAST_TIME_LIMIT_MS),
            306 => self.cluster.wait(RETENTION_MS),
            307..400 => self.cluster.wait(self.rng.u64(1..4)),
            400..450 => self.read(),
            _ => self.deliver(),
        }
        self.reap();
        self.round += 1;
    }

    /// Crashes all nodes, recovers, and compares everything with the replay.
    fn check(&mut self) {
        self.nodes.clear();
        clean_up(&mut self.cluster);
        let keys = KEYS.map(Key::from);
        for key in &keys {
            self.cluster.step(TxnStep::Sweep { keys: vec![key.clone()] });
        }
        let replay = Replay::of(&self.cluster.events, &self.transactions);
        self.answers.iter().for_each(|answer| replay.check_answer(answer));
        for (key, ts, row) in &self.reads {
            assert_eq!(row.as_ref(), replay.row(key, *ts), "early read of {key:?} at {ts:?}");
        }
        let (timestamps, now) = (replay.timestamps(), self.cluster.now());
        for snapshot in [self.cluster.steady.snapshot(), self.cluster.reloaded.snapshot()] {
            // The newest version is not filtered by its deadline, so it shows what the sweeps have left.
            for at in timestamps.iter().copied().map(Some).chain([None]) {
                for key in &keys {
                    let expected = replay.row(key, at.unwrap_or(now));
                    assert_eq!(
                        snapshot.get(key, at).unwrap().as_ref(),
                        expected,
                        "{key:?} at {at:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn random_requests_equal_their_serial_replay_in_commit_order() {
    let mut unseen = vec!["Committed", "Aborted", "GuardFailed", "Blocked", "Earlier", "Got"];
    for seed in 0..SEEDS {
        eprintln!("seed {seed}");
        let mut run = RandomRun::new(seed);
        (0..ROUNDS).for_each(|_| run.play_round());
        run.check();
        let finished = run.answers.iter().filter(|answer| answer.response.is_ok()).count();
        assert!(finished >= 10, "only {finished} transactions have finished");
        for event in &run.cluster.events {
            unseen.retain(|kind| !format!("{:?}", event.reply).contains(*kind));
        }
    }
    assert!(unseen.is_empty(), "no run had the replies {unseen:?}");
}
