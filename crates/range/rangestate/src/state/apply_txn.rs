//! Applies the steps of transactions, sweeps of expired rows, and deletes of spans.

use super::bounds::REPLACED_BYTES_MAX;
use super::entry::OpenEntry;
use super::evaluate::KEYS_PER_READ;
use super::intents::{Results, StepDecision};
use crate::command::{OpResult, WriteOutcome, WriteReply};
use crate::txn::{Attempt, GuardFailure, Position, StepReply, TxnOp, TxnOutcome, TxnStep};
use isotherm_storage::StorageError;
use isotherm_types::{Key, Timestamp, WriteId};

/// The inner error is the reply to a step that has changed nothing.
type Applied<T> = Result<Result<T, WriteReply>, StorageError>;

/// The fields of [`TxnStep::Commit`].
struct Commit {
    attempt: Attempt,
    request: WriteId,
    digest: u64,
    ops: Vec<TxnOp>,
    others: Vec<Key>,
    before: Option<Timestamp>,
    wants_results: bool,
}

impl OpenEntry<'_> {
    /// Applies the step that is operation number `index` of the entry. Returns a reply only if a request on this node waits for the entry.
    pub fn step(&mut self, step: TxnStep, index: u32) -> Result<Option<WriteReply>, StorageError> {
        let at = Position { ts: self.ts, index };
        let reply = match step {
            TxnStep::Prepare { attempt, ops } => self.prepare(&attempt, ops, at)?,
            TxnStep::Commit {
                attempt,
                request,
                digest,
                ops,
                others,
                before,
                wants_results,
                ..
            } => self.commit(
                Commit { attempt, request, digest, ops, others, before, wants_results },
                at,
            )?,
            TxnStep::Abort { attempt, request, digest, failure } => {
                let outcome = self.abort(&attempt, request.as_ref(), digest, failure);
                outcome.map(|outcome| StepReply::Decided { outcome, results: Vec::new() })
            }
            // Resolve must have a later timestamp than Commit, or the next write of these keys could lie below their newest version.
            TxnStep::Resolve { commit: Some(commit), .. } if commit.ts >= at.ts => {
                Err(WriteReply::Busy)
            }
            TxnStep::Resolve { attempt, commit, keys, results: wanted } => {
                let mut results = Results::new();
                for key in &keys {
                    self.decide(key, attempt, commit, &mut results)?;
                }
                if commit.is_some() {
                    results = self.results_of(
                        attempt,
                        &keys,
                        &wanted,
                        results,
                        Some(&OpResult::Forgotten),
                    );
                }
                Ok(StepReply::Resolved { results })
            }
            TxnStep::Forget { records } => {
                records.into_iter().for_each(|(_, attempt)| self.forget(attempt));
                Ok(StepReply::Done)
            }
            TxnStep::Sweep { keys } => {
                self.sweep(&keys)?;
                Ok(StepReply::Done)
            }
            TxnStep::Remove { keys, upto } => Ok(self.remove(&keys, upto, index)?),
        };
        Ok(self.is_awaited.then(|| match reply {
            Ok(reply) => {
                let results = vec![OpResult::Txn(Box::new(reply))];
                WriteReply::Done(WriteOutcome { ts: at.ts, index, results })
            }
            Err(refused) => refused,
        }))
    }

    fn prepare(&mut self, attempt: &Attempt, ops: Vec<TxnOp>, at: Position) -> Applied<StepReply> {
        let admitted = match self.admit_all(attempt, ops, at, false)? {
            StepDecision::Admitted(admitted) => admitted,
            StepDecision::Failed(failure, None) => return Ok(Ok(StepReply::GuardFailed(failure))),
            StepDecision::Failed(failure, Some(seen)) => {
                return Ok(Ok(StepReply::GuardSaw(failure, seen)));
            }
            StepDecision::Refused(reply) => return Ok(Err(reply)),
        };
        let before = admitted.before;
        self.enter(attempt, admitted, at, None, true)?;
        Ok(Ok(StepReply::Prepared { before }))
    }

    fn commit(&mut self, commit: Commit, at: Position) -> Applied<StepReply> {
        let wanted = commit.ops.iter().filter(|_| commit.wants_results && self.is_awaited);
        let (mut keys, wanted): (Vec<Key>, Vec<u32>) =
            wanted.map(|op| (op.op.key().clone(), op.number)).unzip();
        keys.sort_unstable();
        keys.dedup();
        let mut results = Results::new();
        let outcome = match self.try_commit(commit, at, &mut results)? {
            Ok(outcome) => outcome,
            Err(reply) => return Ok(Err(reply)),
        };
        if let TxnOutcome::Committed { attempt, .. } = outcome {
            results = self.results_of(attempt, &keys, &wanted, results, None);
        }
        Ok(Ok(StepReply::Decided { outcome, results }))
    }

    fn try_commit(
        &mut self,
        commit: Commit,
        at: Position,
        results: &mut Results,
    ) -> Applied<TxnOutcome> {
        let Commit { attempt, request, digest, ops, others, before, wants_results } = commit;
        let (has_others, faults) = (!others.is_empty(), self.rules.txn_faults);
        if let Some(earlier) =
            self.earlier_outcome(&attempt, Some(&request), digest, has_others).transpose()
        {
            return Ok(earlier);
        }
        let has_passed = |before: Option<Timestamp>| {
            before.is_some_and(|before| before <= at.ts) && !faults.commit_after_expiry
        };
        if has_passed(before)
            || (has_others && attempt.time_limit <= at.ts && !faults.no_time_limit)
        {
            self.record_abort(&attempt);
            return Ok(Ok(TxnOutcome::Aborted));
        }
        if has_others && !self.table.has_capacity_for_record() {
            return Ok(Err(WriteReply::Busy));
        }
        let admitted = match self.admit_all(&attempt, ops, at, true)? {
            StepDecision::Admitted(admitted) => admitted,
            StepDecision::Failed(failure, seen) => {
                results.extend(
                    seen.map(|value| (failure.number, OpResult::Got { value, expires_at: None })),
                );
                return Ok(
                    Ok(self.record_failure(&attempt, &request, digest, failure, has_others)),
                );
            }
            StepDecision::Refused(reply) => return Ok(Err(reply)),
        };
        // After a split and a merge, the attempt can have prepared a key that this Commit contains.
        if has_passed(admitted.before) {
            self.record_abort(&attempt);
            return Ok(Ok(TxnOutcome::Aborted));
        }
        for key in &admitted.prepared {
            self.decide(key, attempt.id, Some(at), results)?;
        }
        self.enter(&attempt, admitted, at, Some(results), wants_results)?;
        Ok(Ok(self.record_commit(&attempt, &request, digest, at, others)))
    }

    fn abort(
        &mut self,
        attempt: &Attempt,
        request: Option<&WriteId>,
        digest: u64,
        failure: Option<GuardFailure>,
    ) -> Result<TxnOutcome, WriteReply> {
        Ok(match (self.earlier_outcome(attempt, request, digest, true)?, request.zip(failure)) {
            (None | Some(TxnOutcome::Aborted), Some((request, failure))) => {
                self.record_failure(attempt, request, digest, failure, true)
            }
            (Some(outcome), _) => outcome,
            (None, None) => {
                self.record_abort(attempt);
                TxnOutcome::Aborted
            }
        })
    }

    /// Deletes the rows of `keys` that were written up to `upto`, as far as no transaction uses them.
    fn remove(
        &mut self,
        keys: &[Key],
        upto: Timestamp,
        index: u32,
    ) -> Result<StepReply, StorageError> {
        let is_used = |key: &Key| self.table.queue(key).is_some();
        let (count, left) =
            self.overlay.remove_all(keys, upto, (self.ts, index), REPLACED_BYTES_MAX, is_used)?;
        Ok(StepReply::Removed { count, left })
    }

    /// Deletes the expired rows among `keys`. It ends early after many large values, and the leader sweeps again.
    fn sweep(&mut self, keys: &[Key]) -> Result<(), StorageError> {
        let mut bytes = 0;
        for keys in keys.chunks(KEYS_PER_READ) {
            self.overlay.prefetch(keys.iter().map(|key| &key[..]))?;
            for key in keys {
                let Some(row) = self.overlay.get(key)? else { continue };
                bytes += row.value.len() as u64;
                let Some(deadline) = row.expires_at else { continue };
                // An intent from before the deadline may still read or renew the row.
                let is_needed = self.table.has_intent_before(key, deadline);
                if !is_needed || self.rules.txn_faults.sweep_ignores_intents {
                    self.overlay.expire(key, self.ts)?;
                }
            }
            if bytes >= REPLACED_BYTES_MAX {
                break;
            }
        }
        Ok(())
    }
}
