//! How the primary range decides an attempt, and settles its request.
//!
//! Invariants: at most one attempt of a request commits while its outcome is kept, and an attempt over several
//! ranges that was once reported as not committed never commits.

use super::entry::OpenEntry;
use crate::command::{OpResult, WriteReply};
use crate::locks::TxnRecord;
use crate::txn::{Attempt, AttemptId, GuardFailure, Position, Settlement, TxnOutcome};
use isotherm_types::{Key, Timestamp, WriteId};

impl OpenEntry<'_> {
    /// What is decided already. `may_have_intents`: the attempt is not known to be within this range.
    ///
    /// An aborted record comes last. A duplicated Prepare can cause one after the committed record is deleted.
    pub fn earlier_outcome(
        &mut self,
        attempt: &Attempt,
        request: Option<&WriteId>,
        digest: u64,
        may_have_intents: bool,
    ) -> Result<Option<TxnOutcome>, WriteReply> {
        let record = self.table.record(attempt.id).map(|record| record.commit);
        if let Some(Some(at)) = record {
            return Ok(Some(TxnOutcome::Committed { attempt: attempt.id, at }));
        }
        if let Some(request) = request.filter(|_| !self.rules.no_dedup) {
            let needs_record = self.rules.txn_faults.missing_record_aborts;
            let known = self.recall(request.session, request.seq);
            match known.map(|known| (known.ts, known.results.into_iter().next())) {
                Some((_, Some(OpResult::Settled(first)))) if first.digest != digest => {
                    return self.refuse_mismatch(attempt, request, *first).map(Some);
                }
                Some((settled_at, Some(OpResult::Settled(first)))) => match first.outcome {
                    TxnOutcome::Committed { attempt, .. }
                        if needs_record && self.table.record(attempt).is_none() => {}
                    outcome => {
                        if may_have_intents {
                            self.fence(attempt, request, settled_at);
                        }
                        return Ok(Some(outcome));
                    }
                },
                // An ordinary write has used this identity.
                Some(_) => return Err(WriteReply::Stale),
                None if needs_record => {}
                None if self.may_have_missed(request) => return Err(WriteReply::Expired),
                None => {}
            }
        }
        Ok(record.map(|_| TxnOutcome::Aborted))
    }

    /// Refuses a request whose identity belongs to the transaction `first`.
    fn refuse_mismatch(
        &mut self,
        attempt: &Attempt,
        request: &WriteId,
        first: Settlement,
    ) -> Result<TxnOutcome, WriteReply> {
        // It may have had an outcome of its own, which was forgotten before `first` came.
        if request.issued_at < self.complete_since {
            return Err(WriteReply::Expired);
        }
        // Recorded again, so that a late Commit is refused until it is expired. An aborted record would not suffice:
        // a Commit within one range has no time limit.
        self.settle(request, first.digest, first.outcome);
        self.fence(attempt, request, self.ts);
        Ok(TxnOutcome::Mismatch)
    }

    /// Ensures that a late Commit fails also after the outcome from `settled_at` is forgotten. One that was issued
    /// earlier is expired by then, and needs no record.
    fn fence(&mut self, attempt: &Attempt, request: &WriteId, settled_at: Timestamp) {
        if request.issued_at >= settled_at {
            self.record_abort(attempt);
        }
    }

    /// Aborts an attempt that has not committed. After the time limit it cannot commit, and needs no record.
    pub fn record_abort(&mut self, attempt: &Attempt) {
        if self.ts < attempt.time_limit && self.table.record(attempt.id).is_none() {
            self.store_record(attempt, attempt.time_limit, None, Vec::new());
        }
    }

    /// Settles a request that has no outcome as failed.
    pub fn record_failure(
        &mut self,
        attempt: &Attempt,
        request: &WriteId,
        digest: u64,
        failure: GuardFailure,
        may_have_intents: bool,
    ) -> TxnOutcome {
        if may_have_intents {
            self.fence(attempt, request, self.ts);
        }
        self.settle(request, digest, TxnOutcome::Failed(failure))
    }

    /// Settles a request that has no outcome as committed at `at`.
    pub fn record_commit(
        &mut self,
        attempt: &Attempt,
        request: &WriteId,
        digest: u64,
        at: Position,
        others: Vec<Key>,
    ) -> TxnOutcome {
        if !others.is_empty() {
            // As in `fence`. Only a wrong `issued_at` lies in the future.
            let keep_until = if request.issued_at < at.ts { at.ts } else { attempt.time_limit };
            self.store_record(attempt, keep_until, Some(at), others);
        }
        self.settle(request, digest, TxnOutcome::Committed { attempt: attempt.id, at })
    }

    fn settle(&mut self, request: &WriteId, digest: u64, outcome: TxnOutcome) -> TxnOutcome {
        let settlement = Box::new(Settlement { outcome, digest });
        self.record_result(request.session, request.seq, &OpResult::Settled(settlement));
        outcome
    }

    fn store_record(
        &mut self,
        attempt: &Attempt,
        keep_until: Timestamp,
        commit: Option<Position>,
        others: Vec<Key>,
    ) {
        let (attempt, primary) = (attempt.id, attempt.primary.clone());
        let record =
            TxnRecord { attempt, primary, decided_at: self.ts, keep_until, commit, others };
        record.store(self.batch);
        self.table.insert_record(record);
    }

    /// Deletes a record, unless a late Commit could still need it.
    pub fn forget(&mut self, attempt: AttemptId) {
        if let Some(record) = self.table.record(attempt)
            && record.keep_until <= self.ts
        {
            record.delete(self.batch);
            self.table.remove_record(attempt);
        }
    }
}
