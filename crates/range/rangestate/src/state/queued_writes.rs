//! Ordinary writes that meet the queue of a key. They join it as decided, one intent per operation.

use super::entry::OpenEntry;
use super::evaluate::{evaluate, evaluate_all, met};
use crate::command::{OpResult, WriteOp, WriteReply, detach};
use crate::locks::{GuardOutcome, Intent, ResultId, Usage, check_guards};
use crate::ops::Op;
use crate::txn::{Position, TxnOp};
use isotherm_storage::StorageError;
use isotherm_types::{Key, SessionId};
use std::collections::BTreeMap;

impl OpenEntry<'_> {
    /// Evaluates or queues all operations of a request, or refuses all. `first` is the index of the first one.
    #[inline]
    pub fn write(
        &mut self,
        session: SessionId,
        ops: Vec<WriteOp>,
        first: u32,
    ) -> Result<Result<Vec<OpResult>, WriteReply>, StorageError> {
        // The value that a failed condition has met can be read again. One that is returned by its overwrite cannot.
        let mut returning = Vec::new();
        for (position, op) in ops.iter().enumerate() {
            if matches!(op.write, Op::Value(_)) && op.write.may_return_value() {
                let at = Position { ts: self.ts, index: first + position as u32 };
                returning.push((
                    position,
                    ResultId::of_write(session, at, op.number),
                    op.key().clone(),
                ));
            }
        }
        let is_free = |op: &WriteOp| self.table.queue(op.key()).is_none();
        let results = if !self.table.has_queues() || ops.iter().all(is_free) {
            evaluate_all(ops, self.ts, first, self.overlay)?
        } else if let Some(reply) = self.refusal_of_write(&ops)? {
            return Ok(Err(reply));
        } else {
            self.queue_write(session, ops, first)?
        };
        for (position, id, key) in returning {
            self.keep_if_large(id, &key, &results[position]);
        }
        Ok(Ok(results))
    }

    fn refusal_of_write(&mut self, ops: &[WriteOp]) -> Result<Option<WriteReply>, StorageError> {
        let mut by_key: BTreeMap<&Key, Vec<TxnOp>> = BTreeMap::new();
        for op in ops.iter().filter(|op| self.table.queue(op.key()).is_some()) {
            by_key.entry(op.key()).or_default().push(TxnOp { number: 0, op: op.write.clone() });
        }
        let ignores_bounds = self.rules.txn_faults.incr_ignores_bounds;
        let (mut blocked, mut claim) =
            (Vec::new(), self.table.capacity.claim(self.divides_capacity()));
        for (key, ops) in by_key {
            let (queue, row) = (self.table.queue(key), self.overlay.get(key)?);
            // Each operation becomes an intent that has met the value.
            let met_bytes = row.as_ref().map_or(0, |row| (row.value.len() * ops.len()) as u64);
            let worst_case = Usage::worst_case(&ops, met_bytes, &[]);
            let fits = queue.is_none_or(|queue| claim.join(queue, worst_case));
            let guards = check_guards(queue, row.map(met), &ops, self.ts, ignores_bounds);
            if !fits || !matches!(guards, GuardOutcome::Hold(_)) {
                blocked.push(key);
            }
        }
        let busy = claim.is_refused().then_some(WriteReply::Busy);
        Ok(self.table.conflict(blocked).map(WriteReply::Blocked).or(busy))
    }

    fn queue_write(
        &mut self,
        session: SessionId,
        ops: Vec<WriteOp>,
        first: u32,
    ) -> Result<Vec<OpResult>, StorageError> {
        let mut results = Vec::with_capacity(ops.len());
        for (index, WriteOp { number, write: mut op }) in (first..).zip(ops) {
            if !self.table.has_intent_before(op.key(), self.ts) {
                results.push(evaluate(op, self.overlay, self.ts, index)?);
                continue;
            }
            detach(&mut op);
            let at = Position { ts: self.ts, index };
            let id = ResultId::of_write(session, at, number);
            let (key, result) = (op.key().clone(), op.queued_result());
            let intent = Box::new(Intent {
                owner: id.owner,
                attempt: None,
                admitted: at,
                commit: Some(at),
                before: None,
                keeps_results: result == OpResult::Queued,
                met_bytes: self.overlay.value_bytes(&key)?,
                ops: vec![TxnOp { number: id.number, op }],
            });
            intent.store(&key, self.batch);
            self.table.insert(key, intent);
            results.push(self.replied(id, result));
        }
        Ok(results)
    }

    /// Updates the recorded `result` of `op`, which committed at `at`, if it was queued then.
    pub fn update_result(
        &mut self,
        session: SessionId,
        op: &WriteOp,
        at: Position,
        result: &mut OpResult,
    ) {
        if *result != OpResult::Queued {
            return;
        }
        let id = ResultId::of_write(session, at, op.number);
        *result = if self.table.queue(op.key()).is_some_and(|queue| queue.has_write(at)) {
            self.replied(id, OpResult::Queued)
        } else {
            self.recall_result(id).unwrap_or(OpResult::Forgotten)
        };
    }
}
