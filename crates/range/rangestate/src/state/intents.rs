//! The intents of a transaction in one range: admitted together, decided, and executed in the order of each queue.

use super::bounds;
use super::entry::Entry;
use super::evaluate::{evaluate, met};
use crate::command::{OpResult, WriteReply};
use crate::locks::{Intent, RESPONSE_BYTES_MAX, ResultId, Seen, Verdict, admit};
use crate::txn::{Attempt, AttemptId, GuardFailure, Position, TxnOp};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};

/// Results by the numbers of their operations.
pub(super) type Results = Vec<(u32, OpResult)>;

/// The operations of a step, which may all join their queues.
#[derive(Default)]
pub(super) struct Admitted {
    /// Intents that are not in the table yet.
    pub new: Vec<(Key, Box<Intent>)>,
    /// Keys where an earlier Prepare of the attempt has left its intent.
    pub prepared: Vec<Key>,
    /// All guards hold below this timestamp.
    pub before: Option<Timestamp>,
}

/// The decision about the operations of a step.
pub(super) enum Admission {
    Admitted(Admitted),
    Failed(GuardFailure, Option<Seen>),
    Refused(WriteReply),
}

impl Entry<'_> {
    /// Decides whether all `ops` of the step at `at` may join their queues. It changes nothing.
    pub fn admit_all(
        &mut self,
        attempt: &Attempt,
        mut ops: Vec<TxnOp>,
        at: Position,
        is_commit: bool,
    ) -> Result<Admission, StorageError> {
        if let Err(why) = bounds::check(&ops, self.overlay, at.ts, self.version)? {
            return Ok(Admission::Refused(WriteReply::TooLarge(why)));
        }
        // Stable, so the operations on one key keep their order.
        ops.sort_by(|a, b| a.op.key().cmp(b.op.key()));
        let ignores_bounds = self.rules.txn_faults.incr_ignores_bounds;
        let (mut all, mut claim) =
            (Admitted::default(), self.table.room.claim(self.divides_room()));
        let (mut failures, mut blocked, mut first_blocked) = (Vec::new(), Vec::new(), u32::MAX);
        for ops in ops.chunk_by(|a, b| a.op.key() == b.op.key()) {
            let key = ops[0].op.key();
            let queue = self.table.queue(key);
            if let Some(known) = queue.and_then(|queue| queue.of_attempt(attempt.id)) {
                all.before = all.before.into_iter().chain(known.before).min();
                all.prepared.push(key.clone());
                continue;
            }
            let row = self.overlay.get(key)?;
            let met_bytes = row.as_ref().map_or(0, |row| row.value.len() as u64);
            match admit(queue, row.map(met), ops, at.ts, ignores_bounds) {
                Verdict::Admitted(before) => {
                    all.before = all.before.into_iter().chain(before).min();
                    let intent = Intent {
                        owner: attempt.id,
                        attempt: Some(attempt.clone()),
                        admitted: at,
                        commit: is_commit.then_some(at),
                        before,
                        keeps_results: true,
                        met_bytes,
                        ops: ops.to_vec(),
                    };
                    if queue.is_some_and(|queue| !claim.join(queue, intent.worst_case())) {
                        blocked.push(key);
                    }
                    all.new.push((key.clone(), Box::new(intent)));
                }
                Verdict::Failed(failure, seen) => failures.push((failure, seen)),
                Verdict::Blocked => {
                    blocked.push(key);
                    first_blocked = first_blocked.min(ops[0].number);
                }
            }
        }
        // The caller learns the first guard that fails, and a blocked one before it may still do so.
        let failure = failures.into_iter().min_by_key(|(failure, _)| failure.number);
        if let Some((failure, seen)) =
            failure.filter(|(failure, _)| failure.number <= first_blocked)
        {
            return Ok(Admission::Failed(
                failure,
                seen.filter(|_| self.version >= ClusterVersion::SEEN_VALUES),
            ));
        }
        if !is_commit && !all.new.is_empty() {
            claim.prepare(attempt.age);
        }
        Ok(match self.table.conflict(blocked) {
            Some(conflict) => Admission::Refused(WriteReply::Blocked(conflict)),
            None if claim.is_refused() => Admission::Refused(WriteReply::Busy),
            None => Admission::Admitted(all),
        })
    }

    /// Executes a decided intent and adds its `results`, or queues it if another one comes first.
    pub fn execute_or_queue(
        &mut self,
        key: &Key,
        intent: Box<Intent>,
        results: &mut Results,
    ) -> Result<(), StorageError> {
        if !self.table.has_intent_before(key, self.ts) || intent.only_checks() {
            return self.execute(key, *intent, Some(results));
        }
        intent.store(key, self.batch);
        self.table.insert(key, intent);
        Ok(())
    }

    /// Passes a decision to the undecided intent of `attempt` on `key`, and executes what is then ready. Adds the
    /// `results` of that attempt.
    pub fn decide(
        &mut self,
        key: &Key,
        attempt: AttemptId,
        commit: Option<Position>,
        results: &mut Results,
    ) -> Result<(), StorageError> {
        let Some(mut intent) = self.table.take_undecided(key, attempt) else { return Ok(()) };
        // Every intent of the transaction existed before it committed. A later one is from a duplicated Prepare.
        intent.commit = match commit {
            Some(at) if at <= intent.admitted => {
                self.rules.txn_faults.resolve_late_prepare.then_some(intent.admitted)
            }
            commit => commit,
        };
        if intent.commit.is_none() {
            intent.delete(key, self.batch);
        } else if self.table.queue(key).is_none() || intent.only_checks() {
            intent.delete(key, self.batch);
            self.execute(key, *intent, Some(&mut *results))?;
        } else {
            self.table.insert(key, intent);
        }
        while let Some(ready) = self.table.take_ready(key) {
            ready.delete(key, self.batch);
            let results = (ready.owner == attempt).then_some(&mut *results);
            self.execute(key, *ready, results)?;
        }
        if let Some(waiting) = self.table.intent(key, attempt) {
            waiting.store_again(key, self.batch);
        }
        Ok(())
    }

    fn execute(
        &mut self,
        key: &Key,
        intent: Intent,
        mut results: Option<&mut Results>,
    ) -> Result<(), StorageError> {
        let Position { ts, index } = intent.position();
        for TxnOp { number, op } in intent.ops {
            let result = evaluate(op, self.overlay, ts, index)?;
            if intent.keeps_results {
                self.keep_result(ResultId { owner: intent.owner, number }, key, &result);
            }
            if let Some(results) = &mut results {
                results.push((number, result));
            }
        }
        Ok(())
    }

    /// The `wanted` results of a committed attempt on `keys`: `known` from this step, queued, or remembered. Any other
    /// is `missing`, or is left out.
    pub fn results_of(
        &mut self,
        owner: AttemptId,
        keys: &[Key],
        wanted: &[u32],
        mut known: Results,
        missing: Option<&OpResult>,
    ) -> Results {
        if wanted.is_empty() {
            return Vec::new();
        }
        let waiting = keys.iter().filter_map(|key| self.table.intent(key, owner));
        for intent in waiting.filter(|intent| intent.commit.is_some() && intent.keeps_results) {
            known.extend(intent.ops.iter().map(|op| (op.number, op.op.queued_result())));
        }
        known.sort_by_key(|(number, _)| *number);
        let (mut results, mut room) = (Vec::with_capacity(wanted.len()), RESPONSE_BYTES_MAX);
        for &number in wanted {
            let id = ResultId { owner, number };
            let result = match known.binary_search_by_key(&number, |(number, _)| *number) {
                Ok(at) => Some(known[at].1.clone()),
                Err(_) => self.recall_result(id).or_else(|| missing.cloned()),
            };
            if let Some(result) = result {
                results.push((number, self.replied(id, result.within(&mut room))));
            }
        }
        results
    }
}
