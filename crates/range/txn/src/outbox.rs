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
pub struct Outbox(Mutex<Vec<Outgoing>>);

impl Outbox {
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
