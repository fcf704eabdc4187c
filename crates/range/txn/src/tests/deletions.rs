//! The deletions of records between two intervals of the resolver.

use super::Scripted;
use crate::resolver::{self, EARLY_DELETIONS_MAX};
use crate::shared::{FORGET_RECORDS_MAX, Shared};
use crate::steps::Steps;
use crate::{Abandoned, Sent};
use futures::FutureExt;
use isotherm_rangestate::txn::{AttemptId, StepReply};
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::unconstrained;

/// The test never yields to its runtime, so no interval ends.
#[tokio::test]
async fn full_steps_leave_at_once_but_do_not_pile_up_at_a_silent_primary() {
    let (sender, mut calls) = mpsc::unbounded_channel();
    let shared = Arc::new(Shared::new(Scripted(sender, false.into())));
    let steps = Steps::of_resolver(shared.clone());
    let mut running = Box::pin(unconstrained(resolver::run(&steps, Abandoned::default)));
    let mut steps_after = |records: usize| {
        (0..records).for_each(|_| shared.forget(b"a", AttemptId(1, 1)));
        assert!(running.as_mut().now_or_never().is_none());
        std::iter::from_fn(|| calls.try_recv().ok()).collect::<Vec<_>>()
    };

    assert!(steps_after(FORGET_RECORDS_MAX - 1).is_empty());
    let mut unanswered = steps_after(1);
    assert_eq!(unanswered.len(), 1);
    for _ in 0..EARLY_DELETIONS_MAX {
        unanswered.extend(steps_after(FORGET_RECORDS_MAX));
    }
    assert_eq!(unanswered.len(), EARLY_DELETIONS_MAX);

    let (_, reply) = unanswered.remove(0);
    reply.send(Sent { reply: Ok(StepReply::Done), is_in_doubt: false }).unwrap();
    assert_eq!(steps_after(0).len(), 1, "the records that waited follow");
}
