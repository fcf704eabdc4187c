//! The intents of a transaction in one range: admitted together, decided, and executed in the order of each queue.

use super::bounds;
use super::entry::OpenEntry;
use super::evaluate::{evaluate, met};
use crate::command::{OpResult, WriteReply};
use crate::locks::{GuardOutcome, Intent, RESPONSE_BYTES_MAX, ResultId, Seen, Usage, check_guards};
use crate::ops::Op;
use crate::txn::{Attempt, AttemptId, GuardFailure, Position, TxnOp};
use isotherm_storage::StorageError;
use isotherm_types::{ClusterVersion, Key, Timestamp};

/// Results by the numbers of their operations.
pub(super) type Results = Vec<(u32, OpResult)>;

/// The operations of a step on one key.
#[derive(Clone, Copy)]
struct Part {
    count: usize,
    /// `before` and `met_bytes` for the new [`Intent`] of these operations; `None` if they have an intent already.
    new: Option<(Option<Timestamp>, u64)>,
}

/// The operations of a step, which may all join their queues.
#[derive(Default)]
pub(super) struct AdmittedOps {
    /// Sorted by their keys.
    ops: Vec<TxnOp>,
    parts: Vec<Part>,
    /// Keys where an earlier Prepare of the attempt has left its intent.
    pub prepared: Vec<Key>,
    /// All guards hold below this timestamp.
    pub before: Option<Timestamp>,
}

/// The decision about the operations of a step.
pub(super) enum StepDecision {
    Admitted(AdmittedOps),
    Failed(GuardFailure, Option<Seen>),
    Refused(WriteReply),
}

impl OpenEntry<'_> {
    /// Decides whether all `ops` of the step at `at` may join their queues. It changes nothing.
    pub fn admit_all(
        &mut self,
        attempt: &Attempt,
        mut ops: Vec<TxnOp>,
        at: Position,
        is_commit: bool,
    ) -> Result<StepDecision, StorageError> {
        if let Err(why) = bounds::check(&ops, self.overlay, at.ts, self.version)? {
            return Ok(StepDecision::Refused(WriteReply::TooLarge(why)));
        }
        // Stable, so the operations on one key keep their order.
        ops.sort_by(|a, b| a.op.key().cmp(b.op.key()));
        let ignores_bounds = self.rules.txn_faults.incr_ignores_bounds;
        let (mut all, mut claim) =
            (AdmittedOps::default(), self.table.capacity.claim(self.divides_capacity()));
        let (mut failures, mut blocked, mut first_blocked) = (Vec::new(), Vec::new(), u32::MAX);
        for ops in ops.chunk_by(|a, b| a.op.key() == b.op.key()) {
            let key = ops[0].op.key();
            let queue = self.table.queue(key);
            if let Some(known) = queue.and_then(|queue| queue.of_attempt(attempt.id)) {
                all.before = all.before.into_iter().chain(known.before).min();
                all.prepared.push(key.clone());
                all.parts.push(Part { count: ops.len(), new: None });
                continue;
            }
            let row = self.overlay.get(key)?;
            let met_bytes = row.as_ref().map_or(0, |row| row.value.len() as u64);
            match check_guards(queue, row.map(met), ops, at.ts, ignores_bounds) {
                GuardOutcome::Hold(before) => {
                    all.before = all.before.into_iter().chain(before).min();
                    let worst_case = || Usage::worst_case(ops, met_bytes, &attempt.primary);
                    if queue.is_some_and(|queue| !claim.join(queue, worst_case())) {
                        blocked.push(key);
                    }
                    all.parts.push(Part { count: ops.len(), new: Some((before, met_bytes)) });
                }
                GuardOutcome::Failed(failure, seen) => failures.push((failure, seen)),
                GuardOutcome::Blocked => {
                    blocked.push(key);
                    first_blocked = first_blocked.min(ops[0].number);
                }
            }
        }
        // The caller must learn the first guard that fails. So a failure is reported only if no earlier operation is blocked.
        let failure = failures.into_iter().min_by_key(|(failure, _)| failure.number);
        if let Some((failure, seen)) =
            failure.filter(|(failure, _)| failure.number <= first_blocked)
        {
            return Ok(StepDecision::Failed(
                failure,
                seen.filter(|_| self.version >= ClusterVersion::SEEN_VALUES),
            ));
        }
        if !is_commit && all.parts.iter().any(|part| part.new.is_some()) {
            claim.prepare(attempt.age);
        }
        Ok(match self.table.conflict(blocked) {
            Some(conflict) => StepDecision::Refused(WriteReply::Blocked(conflict)),
            None if claim.is_refused() => StepDecision::Refused(WriteReply::Busy),
            None => StepDecision::Admitted(AdmittedOps { ops, ..all }),
        })
    }

    /// Gives the `admitted` operations of the step at `at` their intents. The operations of a Commit execute instead unless
    /// another intent comes first, and add their `results`. `keeps_results`: see [`Intent`].
    pub fn enter(
        &mut self,
        attempt: &Attempt,
        admitted: AdmittedOps,
        at: Position,
        mut results: Option<&mut Results>,
        keeps_results: bool,
    ) -> Result<(), StorageError> {
        let (is_commit, mut rest) = (results.is_some(), admitted.ops.into_iter());
        for Part { count, new } in admitted.parts {
            let own = &rest.as_slice()[..count];
            let only_checks = own.iter().all(|op| matches!(op.op, Op::Check(_)));
            let executes = is_commit
                && (only_checks || !self.table.has_intent_before(own[0].op.key(), self.ts));
            let is_left_out =
                !is_commit && only_checks && self.rules.txn_faults.check_without_intent;
            let ops = rest.by_ref().take(count);
            match new.filter(|_| !is_left_out) {
                None => ops.for_each(drop),
                Some(_) if executes => {
                    let owner = keeps_results.then_some(attempt.id);
                    self.execute_ops(ops, at, owner, results.as_deref_mut())?;
                }
                Some((before, met_bytes)) => {
                    let intent = Box::new(Intent {
                        owner: attempt.id,
                        attempt: Some(attempt.clone()),
                        admitted: at,
                        commit: is_commit.then_some(at),
                        before,
                        keeps_results,
                        met_bytes,
                        ops: ops.collect(),
                    });
                    let key = intent.ops[0].op.key().clone();
                    intent.store(&key, self.batch);
                    self.table.insert(key, intent);
                }
            }
        }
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
        let Some((mut intent, is_last)) = self.table.take_undecided(key, attempt) else {
            return Ok(());
        };
        // Every intent of the transaction existed before it committed. A later one is from a duplicated Prepare.
        intent.commit = match commit {
            Some(at) if at <= intent.admitted => {
                self.rules.txn_faults.resolve_late_prepare.then_some(intent.admitted)
            }
            commit => commit,
        };
        if intent.commit.is_none() {
            intent.delete(key, self.batch);
        } else if is_last || intent.only_checks() {
            intent.delete(key, self.batch);
            self.execute(*intent, Some(&mut *results))?;
        } else {
            self.table.insert(key.clone(), intent);
        }
        if is_last {
            return Ok(());
        }
        while let Some(ready) = self.table.take_ready(key) {
            ready.delete(key, self.batch);
            let results = (ready.owner == attempt).then_some(&mut *results);
            self.execute(*ready, results)?;
        }
        if let Some(waiting) = self.table.intent(key, attempt) {
            waiting.store_again(key, self.batch);
        }
        Ok(())
    }

    fn execute(
        &mut self,
        intent: Intent,
        results: Option<&mut Results>,
    ) -> Result<(), StorageError> {
        let (at, owner) = (intent.position(), intent.keeps_results.then_some(intent.owner));
        self.execute_ops(intent.ops.into_iter(), at, owner, results)
    }

    /// Executes `ops` at their position. Their results are kept if they have an `owner`.
    fn execute_ops(
        &mut self,
        ops: impl Iterator<Item = TxnOp>,
        Position { ts, index }: Position,
        owner: Option<AttemptId>,
        mut results: Option<&mut Results>,
    ) -> Result<(), StorageError> {
        let keeps_implied = self.version < ClusterVersion::IMPLIED_RESULTS;
        for TxnOp { number, op } in ops {
            // A client that repeats the request has its operations, and so knows what follows from the commit.
            let owner = owner.filter(|_| keeps_implied || op.queued_result() == OpResult::Queued);
            let kept = owner.map(|owner| (ResultId { owner, number }, op.key().clone()));
            let result = evaluate(op, self.overlay, ts, index)?;
            if let Some((id, key)) = kept {
                self.keep_result(id, &key, &result);
            }
            if let Some(results) = results.as_mut().filter(|_| self.is_awaited) {
                results.push((number, result));
            }
        }
        Ok(())
    }

    /// The `wanted` results of a committed attempt on `keys`: `known` from this step, queued, or recorded. Any other
    /// is `missing`, or is left out.
    pub fn results_of(
        &mut self,
        owner: AttemptId,
        keys: &[Key],
        wanted: &[u32],
        mut known: Results,
        missing: Option<&OpResult>,
    ) -> Results {
        if wanted.is_empty() || !self.is_awaited {
            return Vec::new();
        }
        let waiting = keys.iter().filter_map(|key| self.table.intent(key, owner));
        for intent in waiting.filter(|intent| intent.commit.is_some() && intent.keeps_results) {
            known.extend(intent.ops.iter().map(|op| (op.number, op.op.queued_result())));
        }
        known.sort_by_key(|(number, _)| *number);
        let (mut results, mut capacity) = (Vec::with_capacity(wanted.len()), RESPONSE_BYTES_MAX);
        for &number in wanted {
            let id = ResultId { owner, number };
            let result = match known.binary_search_by_key(&number, |(number, _)| *number) {
                Ok(at) => Some(known[at].1.clone()),
                Err(_) => self.recall_result(id).or_else(|| missing.cloned()),
            };
            if let Some(result) = result {
                results.push((number, self.replied(id, result.within(&mut capacity))));
            }
        }
        results
    }
}
