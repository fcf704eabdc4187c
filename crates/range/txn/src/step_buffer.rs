//! Collects the steps of transactions that began together, so that these reach each range together (ADR 0076).
//!
//! No transaction waits for another one here. Those whose replies have come in one entry make their next steps in the same turn.

use crate::ranges::{Outgoing, Ranges, Sent, StepError};
use futures::StreamExt;
use futures::channel::oneshot;
use futures::stream::FuturesUnordered;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_rangestate::txn::TxnStep;
use parking_lot::Mutex;
use std::future::poll_fn;
use std::task::{Context, Poll};
use std::time::Duration;

/// The steps that the transactions of one task have made in its current turn.
#[derive(Default)]
pub struct StepBuffer(Mutex<Vec<Outgoing>>);

impl StepBuffer {
    /// Sends `step` at the end of the turn. Only for the transactions of [`Self::run`].
    pub async fn send(&self, step: TxnStep, timeout: Duration) -> Sent {
        let (reply, replied) = oneshot::channel();
        self.0.lock().push(Outgoing { step, timeout, reply });
        replied.await.unwrap_or_else(|_| {
            let lost = WireError::new(Code::Indeterminate, "a step has got no reply");
            Sent { reply: Err(StepError::Failed(lost)), is_in_doubt: true }
        })
    }

    /// Runs `transactions` to their ends, and passes their steps to `ranges`.
    pub async fn run<F: Future<Output = ()>>(
        &self,
        ranges: &impl Ranges,
        mut transactions: FuturesUnordered<F>,
    ) {
        let mut sending = FuturesUnordered::new();
        poll_fn(|context| {
            advance(&mut sending, context);
            advance(&mut transactions, context);
            let steps = std::mem::take(&mut *self.0.lock());
            if !steps.is_empty() {
                sending.push(ranges.send_all(steps));
                advance(&mut sending, context);
            }
            if transactions.is_empty() { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

fn advance<F: Future<Output = ()>>(all: &mut FuturesUnordered<F>, context: &mut Context<'_>) {
    while let Poll::Ready(Some(())) = all.poll_next_unpin(context) {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Coordinator, Finished, Transaction};
    use futures::FutureExt;
    use isotherm_rangestate::txn::{Position, StepReply, TxnOutcome};
    use isotherm_types::request::Write;
    use isotherm_types::{Key, KeyRange, SessionId, Timestamp, WriteId};
    use std::future::pending;
    use std::sync::Arc;

    /// Each first letter has a range. That of `z` never replies. Notes the number of steps of each turn.
    struct Letters(Arc<Mutex<Vec<usize>>>);

    impl Ranges for Letters {
        async fn locate(&self, key: &Key, _: Duration) -> Result<KeyRange, WireError> {
            Ok(KeyRange::prefix(&key[..1]))
        }

        async fn send(&self, step: &TxnStep, _: Duration) -> Sent {
            let reply = match step {
                _ if step.key().starts_with(b"z") => pending().await,
                TxnStep::Prepare { .. } => StepReply::Prepared { before: None },
                TxnStep::Commit { attempt, .. } => {
                    let at = Position { ts: Timestamp(2), index: 0 };
                    let outcome = TxnOutcome::Committed { attempt: attempt.id, at };
                    StepReply::Decided { outcome, results: Vec::new() }
                }
                _ => StepReply::Resolved { results: Vec::new() },
            };
            Sent { reply: Ok(reply), is_in_doubt: false }
        }

        async fn send_all(&self, steps: Vec<Outgoing>) {
            self.0.lock().push(steps.len());
            // The step that hangs is the last one.
            for outgoing in steps {
                let sent = self.send(&outgoing.step, outgoing.timeout).await;
                outgoing.reply(sent);
            }
        }

        async fn timestamp(&self) -> Result<Timestamp, WireError> {
            Ok(Timestamp(1))
        }
    }

    #[tokio::test]
    async fn transactions_that_began_together_share_their_turns_and_wait_for_no_other() {
        let (session, issued_at) = (SessionId::default(), Timestamp::ZERO);
        let transaction = |(seq, row): (u64, &'static str)| Transaction {
            request: WriteId { session, seq, lowest_outstanding_seq: 0, issued_at },
            ops: vec![Write::put("a", "1").into(), Write::put(row, "1").into()],
            wants_results: true,
            mark: Default::default(),
        };
        let turns = Arc::new(Mutex::new(Vec::new()));
        let coordinator = Coordinator::new(Letters(turns.clone()), 1 << 20);
        let all = (1..).zip(["b1", "b2", "c3", "z4"]).map(transaction).collect();
        let mut outcomes = coordinator.begin(all, Duration::from_secs(3600));
        let stuck = outcomes.remove(3);
        for outcome in outcomes {
            assert!(matches!(outcome.await, Ok(Finished::Committed { .. })));
        }
        assert!(stuck.now_or_never().is_none());
        assert_eq!(*turns.lock(), [4, 3, 3]);
    }
}
