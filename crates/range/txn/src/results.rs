//! The results of a committed transaction.

use crate::ranges::{Ranges, error_of};
use crate::steps::{Steps, keys_of};
use isotherm_proto::WireError;
use isotherm_rangestate::ops::{Op, OpResult};
use isotherm_rangestate::txn::{AttemptId, Position, StepReply, TxnStep};
use isotherm_types::Key;
use isotherm_types::limits::REQUEST_BYTES_MAX;
use tokio::time::Instant;

/// Most bytes of values in a response. Each range limits only its own part, and the sum is known only after the commit.
const VALUE_BYTES_MAX: usize = REQUEST_BYTES_MAX;

/// The results that are known so far.
pub struct Results<'a> {
    ops: &'a [Op],
    known: Vec<Option<OpResult>>,
    value_bytes: usize,
}

impl<'a> Results<'a> {
    /// Starts with the results that follow from the commit alone. Unless they `are_wanted`, there are none.
    pub fn new(ops: &'a [Op], are_wanted: bool) -> Self {
        let implied = |op: &Op| match op.queued_result() {
            OpResult::Queued => None,
            result => Some(result),
        };
        Self {
            ops,
            known: ops.iter().filter(|_| are_wanted).map(implied).collect(),
            value_bytes: 0,
        }
    }

    /// Adds results by the numbers of their operations.
    pub fn add(&mut self, results: Vec<(u32, OpResult)>) {
        for (number, result) in results {
            let slot = self.known.get_mut(number as usize).filter(|slot| slot.is_none());
            let Some(slot) = slot else { continue };
            let (bytes, without_value) = match &result {
                OpResult::Queued => continue,
                OpResult::Cas { current: Some(value), .. } => (value.len(), OpResult::CasLost),
                other => (other.value_bytes(), OpResult::Forgotten),
            };
            if self.value_bytes + bytes > VALUE_BYTES_MAX {
                *slot = Some(without_value);
            } else {
                self.value_bytes += bytes;
                *slot = Some(result);
            }
        }
    }

    pub fn is_complete(&self) -> bool {
        self.known.iter().all(Option::is_some)
    }

    /// The `undecided` keys, and the keys and numbers of the operations without a result.
    fn open(&self, undecided: &[Key]) -> Vec<(Key, Option<u32>)> {
        let mut open: Vec<_> = undecided.iter().map(|key| (key.clone(), None)).collect();
        for (number, (op, known)) in (0..).zip(self.ops.iter().zip(&self.known)) {
            if known.is_none() {
                open.push((op.key().clone(), Some(number)));
            }
        }
        open
    }

    /// Asks for the missing results, and resolves the `undecided` keys by the same steps. Succeeds if all ranges have
    /// confirmed that.
    pub async fn fetch<R: Ranges>(
        &mut self,
        steps: &Steps<R>,
        attempt: AttemptId,
        at: Position,
        undecided: &[Key],
        until: Instant,
    ) -> Result<(), WireError> {
        let (ops, open, mut confirmed) = (self.ops, self.open(undecided), Ok(()));
        let asked = steps.scatter(
            open,
            until,
            |open| {
                let mut results: Vec<u32> = open.iter().filter_map(|(_, number)| *number).collect();
                if results.is_empty() {
                    // A leader defers a Resolve that asks for nothing.
                    let known = (0..).zip(ops).find(|(_, op)| *op.key() == open[0].0);
                    results.extend(known.map(|(number, _)| number));
                }
                TxnStep::Resolve { attempt, commit: Some(at), keys: keys_of(open), results }
            },
            |_, sent| match sent.reply {
                Ok(StepReply::Resolved { results }) => self.add(results),
                other => confirmed = Err(error_of(other)),
            },
        );
        asked.await;
        confirmed
    }

    /// One result for each operation.
    pub fn finish(self) -> Vec<OpResult> {
        self.known.into_iter().map(|known| known.unwrap_or(OpResult::Forgotten)).collect()
    }
}
