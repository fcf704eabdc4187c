//! Tests of keys that are reserved for an optimistic transaction.

use crate::context::{Progress, StoreTuning};
use crate::testing::{Cluster, attempt, put, step_reply};
use futures::future::join;
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_rangestate::ops::{Check, Expected, Op};
use isotherm_rangestate::txn::{StepReply, TxnOp, TxnOutcome, TxnStep};
use isotherm_types::{RangeId, Timestamp};
use std::time::{Duration, Instant};

const R: RangeId = RangeId(1);
const WAIT: Duration = Duration::from_secs(20);
/// The longest time for which a leader holds writes.
const HOLD_MAX: Duration = Duration::from_millis(500);

/// One range on one node, in which `k` exists.
async fn start() -> Cluster {
    let cluster = Cluster::start(1, StoreTuning::default()).await;
    cluster.seed(&[("", "")]).await;
    cluster.write(vec![put("k", "first")]).await;
    cluster
}

/// Reserves `k`, for far longer than is allowed.
async fn reserve(cluster: &Cluster) {
    let hold = Duration::from_secs(3600);
    cluster.store(1).reserve((R, 1), "k".into(), hold, WAIT).await.unwrap();
}

/// Starts one group, with a request for each key.
async fn start_puts(cluster: &Cluster, keys: &[&str]) -> Vec<Progress<WriteOutcome>> {
    let request = |key: &&str| WriteRequest::new(cluster.write_id(), [put(key, "plain")]);
    let group = keys.iter().map(request).collect();
    cluster.store(1).start_writes(R, 1, group, WAIT, None).await.unwrap()
}

/// Sets `k` if it was last written at `ts`, as the attempt `number`.
async fn commit_if_unchanged(cluster: &Cluster, number: u64, ts: Timestamp) -> StepReply {
    let check = Op::Check(Check { key: "k".into(), expected: Expected::WrittenAt(ts) });
    let step = WriteRequest::step(TxnStep::Commit {
        attempt: attempt(number),
        request: cluster.write_id(),
        digest: 0,
        ops: vec![TxnOp { number: 0, op: check }, TxnOp { number: 1, op: put("k", "own").into() }],
        others: Vec::new(),
        before: None,
        wants_results: false,
        mark: Default::default(),
    });
    step_reply(cluster.write_as(step.id, step.ops).await)
}

#[tokio::test]
async fn reservation_holds_only_the_writes_of_its_key_until_a_step_checks_it() {
    let cluster = start().await;
    for number in 1.. {
        let began = Instant::now();
        reserve(&cluster).await;
        let read = cluster.read("k", None).await.unwrap();
        let mut group = start_puts(&cluster, &["k", "other"]).await;
        let is_held = matches!(group[..], [Progress::Waiting(_), Progress::Done(Ok(_))]);
        let held = isotherm_task::spawn(group.remove(0).finish());
        let reply = commit_if_unchanged(&cluster, number, read.ts).await;
        let later = start_puts(&cluster, &["k"]).await;
        let is_in_time = began.elapsed() < HOLD_MAX;
        let held = held.await.unwrap();
        // On a busy machine the reservation may have ended by itself.
        if !is_in_time {
            assert!(number < 100, "no attempt was made within the time of a reservation");
            continue;
        }
        assert!(is_held, "only the write of the reserved key must wait");
        let StepReply::Decided { outcome: TxnOutcome::Committed { at, .. }, .. } = reply else {
            panic!("{reply:?}")
        };
        let held = held.unwrap();
        assert!((at.ts, at.index) < (held.ts, held.index), "{at:?}, {held:?}");
        assert!(matches!(later[..], [Progress::Done(Ok(_))]), "the step must end the reservation");
        break;
    }
    assert_eq!(cluster.get("k").await.unwrap(), "plain");
    cluster.stop().await;
}

#[tokio::test]
async fn reservation_ends_by_itself() {
    let cluster = start().await;
    let began = Instant::now();
    reserve(&cluster).await;
    cluster.write(vec![put("k", "later")]).await;
    assert!(began.elapsed() >= HOLD_MAX, "the write was not held");
    cluster.stop().await;
}

#[tokio::test]
async fn held_write_is_applied_before_the_next_reservation_begins() {
    let cluster = start().await;
    reserve(&cluster).await;
    let held = start_puts(&cluster, &["k"]).await.remove(0);
    let next = async {
        reserve(&cluster).await;
        cluster.get("k").await.unwrap()
    };
    // The write is polled first, and so asks for its turn first.
    let (written, seen) = join(held.finish(), next).await;
    written.unwrap();
    assert_eq!(seen, "plain");
    cluster.stop().await;
}

#[tokio::test]
async fn key_stays_unreserved_for_a_while_after_a_transaction_has_yielded() {
    let cluster = start().await;
    let ops = vec![TxnOp { number: 1, op: put("k", "spanning").into() }];
    let step = WriteRequest::step(TxnStep::Prepare { attempt: attempt(1), ops });
    let began = Instant::now();
    reserve(&cluster).await;
    let reply = step_reply(cluster.write_as(step.id, step.ops).await);
    // On a busy machine the reservation may have ended by itself.
    if began.elapsed() < HOLD_MAX {
        assert!(matches!(reply, StepReply::Yield(_)), "{reply:?}");
        reserve(&cluster).await;
        let longest_pause = Duration::from_millis(96);
        assert!(began.elapsed() > HOLD_MAX + longest_pause, "its next attempt would yield again");
    }
    cluster.stop().await;
}
