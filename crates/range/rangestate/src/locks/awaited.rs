//! Results of queued operations that a request on this node waits for. Replicas differ in them, so no reply of apply
//! depends on them. Unlike deduplication records, they include large values.

use crate::command::{OpResult, WriteOutcome, WriteRequest};
use crate::txn::{AttemptId, Position, StepReply, TxnOutcome, TxnStep};
use isotherm_types::{SessionId, TRANSACTION_SEQ, Timestamp};
use std::collections::{BTreeMap, VecDeque};

/// Most bytes of values in the results of one request.
pub(crate) const RESPONSE_BYTES_MAX: usize = 4 << 20;
/// Limits on the results that are ready: bytes of values, number, and age in milliseconds.
const READY_BYTES_MAX: usize = 2 * RESPONSE_BYTES_MAX;
const READY_MAX: usize = 65_536;
const READY_MS_MAX: u64 = 10_000;

/// Identity of an operation in an intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ResultId {
    pub owner: AttemptId,
    pub number: u32,
}

impl ResultId {
    /// The id of an ordinary write at `at`. It includes the session, so that other clients cannot guess it. A numbered
    /// write uses its number, because the reply to a retry lacks the index.
    pub fn of_write(session: SessionId, at: Position, number: Option<u32>) -> Self {
        // Two issuers often differ in the same few bits as two timestamps. The odd factor and the rotation spread the
        // difference of the timestamps, and keep them distinct.
        let spread = at.ts.get().wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(32);
        let owner = AttemptId(session.issuer ^ spread, session.number);
        Self { owner, number: number.unwrap_or(!at.index) }
    }

    /// The session and `seq` under which the result is recorded. No request has such a `seq`.
    pub fn dedup_key(self) -> (SessionId, u64) {
        let AttemptId(issuer, number) = self.owner;
        (SessionId { issuer, number }, TRANSACTION_SEQ - 1 - u64::from(self.number))
    }
}

/// What is needed of a request to collect its queued results.
#[derive(Debug, Clone)]
pub struct Ticket {
    session: SessionId,
    /// The attempt of a Resolve.
    resolved: Option<AttemptId>,
    numbers: Vec<u32>,
}

impl Ticket {
    /// The ticket of `request`. It allocates only for numbered operations.
    pub fn of(request: &WriteRequest) -> Self {
        let resolved = match request.as_step() {
            Some(TxnStep::Resolve { attempt, .. }) => Some(*attempt),
            _ => None,
        };
        let numbers = request.ops.iter().filter_map(|op| op.number).collect();
        Self { session: request.id.session, resolved, numbers }
    }

    /// Calls `visit` with the result of each operation.
    pub(crate) fn visit(
        &self,
        outcome: &mut WriteOutcome,
        mut visit: impl FnMut(ResultId, &mut OpResult),
    ) {
        for (position, result) in outcome.results.iter_mut().enumerate() {
            let (index, number) =
                (outcome.index + position as u32, self.numbers.get(position).copied());
            let id = |ts| ResultId::of_write(self.session, Position { ts, index }, number);
            match result {
                OpResult::Txn(reply) => {
                    let (owner, results) = match (&mut **reply, self.resolved) {
                        (StepReply::Resolved { results }, Some(attempt)) => (attempt, results),
                        (
                            StepReply::Decided {
                                outcome: TxnOutcome::Committed { attempt, .. },
                                results,
                            },
                            _,
                        ) => (*attempt, results),
                        _ => continue,
                    };
                    for (number, result) in results {
                        visit(ResultId { owner, number: *number }, result);
                    }
                }
                OpResult::Earlier { ts, result } => visit(id(*ts), result.as_mut()),
                result => visit(id(outcome.ts), result),
            }
        }
    }
}

/// How far the queued results of a request are. Ordered so that the maximum describes several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Collected {
    /// None is queued any more.
    Complete,
    /// An operation is still in its queue.
    Waiting,
    /// A result will not arrive here. A repetition of the request gets the recorded one.
    Lost,
}

#[derive(Debug, Default)]
pub(crate) struct AwaitedResults {
    /// `Queued` until the operation executes.
    results: BTreeMap<ResultId, OpResult>,
    /// When results became ready, oldest first.
    ready: VecDeque<(Timestamp, ResultId)>,
    bytes: usize,
}

impl AwaitedResults {
    pub fn is_empty(&self) -> bool {
        self.results.is_empty()
    }

    /// Keeps the result of this queued operation when it executes.
    pub fn register(&mut self, id: ResultId) {
        self.results.entry(id).or_insert(OpResult::Queued);
    }

    /// Notes that an operation has executed in the entry at `now`.
    pub fn deliver(&mut self, id: ResultId, result: &OpResult, now: Timestamp) {
        if let Some(slot) = self.results.get_mut(&id) {
            self.bytes = self.bytes + result.value_bytes() - slot.value_bytes();
            slot.clone_from(result);
            self.ready.push_back((now, id));
        }
    }

    /// Drops the oldest results beyond the limits. Their requests have probably given up.
    pub fn trim(&mut self, now: Timestamp) {
        while let Some(&(ts, id)) = self.ready.front() {
            let has_capacity = self.bytes <= READY_BYTES_MAX && self.ready.len() <= READY_MAX;
            if has_capacity && ts >= now.minus_ms(READY_MS_MAX) && self.results.contains_key(&id) {
                return;
            }
            self.ready.pop_front();
            self.take(id);
        }
        self.ready.shrink_to(256);
    }

    fn take(&mut self, id: ResultId) -> Option<OpResult> {
        self.results.remove(&id).inspect(|result| self.bytes -= result.value_bytes())
    }

    pub fn collect(&mut self, ticket: &Ticket, outcome: &mut WriteOutcome) -> Collected {
        let (mut capacity, mut all) = (RESPONSE_BYTES_MAX, Collected::Complete);
        ticket.visit(outcome, |_, result| capacity = capacity.saturating_sub(result.value_bytes()));
        ticket.visit(outcome, |id, result| {
            if *result != OpResult::Queued {
                return;
            }
            if self.results.get(&id) == Some(&OpResult::Queued) {
                all = all.max(Collected::Waiting);
            } else if let Some(ready) = self.take(id) {
                *result = ready.within(&mut capacity);
            } else {
                all = Collected::Lost;
            }
        });
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn queued_writes_of_similar_sessions_have_different_result_ids() {
        let close = || (1..=32).flat_map(|n| [Timestamp(n), Timestamp::from_physical_ms(n)]);
        let mut ids = BTreeSet::new();
        for issuer in close() {
            let session = SessionId { issuer: issuer.get(), number: 1 };
            for ts in close() {
                let id = ResultId::of_write(session, Position { ts, index: 0 }, None);
                assert!(ids.insert(id), "issuer {issuer} at {ts}");
            }
        }
    }
}
