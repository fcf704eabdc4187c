//! Tests of the order in which parked writes go on.
#![allow(clippy::unwrap_used)]

use super::parking::Parking;
use super::proposal::{ParkedRetry, Sent};
use crate::context::{Progress, RangeError, Wait};
use crate::testing::{attempt, prepare, put, step_reply};
use futures::FutureExt;
use isotherm_rangestate::command::{WriteOutcome, WriteRequest};
use isotherm_rangestate::txn::{Conflict, StepReply, TxnStep};
use isotherm_types::request::Write;
use std::time::{Duration, Instant};

const HOUR: Duration = Duration::from_secs(3600);
/// The attempt that has the intents.
const HOLDER: u64 = 1000;

fn conflict(key: &'static str) -> Option<Conflict> {
    Some(Conflict { key: key.into(), oldest: Some(attempt(HOLDER).age) })
}

fn plain(keys: &[&str]) -> WriteRequest {
    WriteRequest::new(prepare(0, put("k", "")).id, keys.iter().map(|key| put(key, "v")))
}

fn park(
    parking: &mut Parking,
    request: WriteRequest,
    conflict: Option<Conflict>,
) -> Progress<WriteOutcome> {
    let deadline = Instant::now() + HOUR;
    parking.park(request, Sent { version: 1, deadline, ticket: None }, conflict, deadline)
}

/// Advances a second from now, while the `locked` keys have intents.
fn advance(parking: &mut Parking, locked: &[&str]) -> Vec<ParkedRetry> {
    parking.advance(
        Instant::now() + Duration::from_secs(1),
        |key| {
            locked.iter().any(|locked| locked.as_bytes() == &key[..]).then(|| attempt(HOLDER).age)
        },
        |_| None,
    )
}

fn holds(parking: &mut Parking, key: &str) -> bool {
    parking.holds(prepare(1, put(key, "v")).as_step().unwrap())
}

fn has_yielded(write: Progress<WriteOutcome>) -> bool {
    write
        .finish()
        .now_or_never()
        .is_some_and(|outcome| matches!(step_reply(outcome.unwrap()), StepReply::Yield(_)))
}

#[test]
fn waiters_of_a_hot_key_go_on_together_only_if_they_cannot_block_each_other() {
    let cases = [
        (plain(&["k"]), 256),
        (prepare(1, Write::incr("k", 1)), 256),
        (prepare(1, put("k", "v")), 1),
    ];
    for (request, together) in cases {
        let mut parking = Parking::default();
        let _waiting: Vec<_> =
            (0..256).map(|_| park(&mut parking, request.clone(), conflict("k"))).collect();
        assert!(advance(&mut parking, &["k"]).is_empty());
        let retries = advance(&mut parking, &[]);
        assert_eq!(retries.len(), together);
        assert!(advance(&mut parking, &[]).is_empty(), "the first ones are still in flight");
    }
}

#[test]
fn write_that_is_blocked_twice_claims_all_keys_and_only_older_transactions_wait_behind_it() {
    let mut parking = Parking::default();
    let _batch = park(&mut parking, plain(&["a", "b", "c"]), conflict("a"));
    assert!(holds(&mut parking, "a") && !holds(&mut parking, "c"));
    let retry = advance(&mut parking, &["b"]).remove(0);
    parking.park(retry.request, retry.sent, conflict("b"), retry.sent.deadline);
    assert!(advance(&mut parking, &["b"]).is_empty());
    assert!(holds(&mut parking, "a") && holds(&mut parking, "c"));
    // The batch waits for the holder, which must not wait for the batch.
    let [older, holder] =
        [1, HOLDER].map(|number| park(&mut parking, prepare(number, put("c", "v")), None));
    assert!(advance(&mut parking, &["b"]).is_empty());
    assert!(has_yielded(holder) && !has_yielded(older));
}

#[test]
fn parked_write_ends_with_its_attempt_or_its_time() {
    let mut parking = Parking::default();
    let [aborted, late] =
        [1, 2].map(|number| park(&mut parking, prepare(number, put("k", "v")), conflict("k")));
    assert!(!parking.holds(&TxnStep::Abort {
        attempt: attempt(1),
        request: None,
        digest: 0,
        failure: None
    }));
    assert!(advance(&mut parking, &["k"]).is_empty());
    assert!(has_yielded(aborted));
    assert!(parking.advance(Instant::now() + HOUR, |_| None, |_| None).is_empty());
    assert_eq!(late.finish().now_or_never(), Some(Err(RangeError::Waiting(Wait::Transaction))));
    assert!(parking.count() == 0 && !holds(&mut parking, "k"));
}

#[test]
fn one_key_leaves_room_for_the_writes_of_others_and_a_step_without_room_yields() {
    let mut parking = Parking::default();
    let mut is_parked =
        |key| matches!(park(&mut parking, plain(&[key]), conflict(key)), Progress::Waiting(_));
    let parked = ["a", "b", "c"].map(|key| (0..5000).take_while(|_| is_parked(key)).count());
    assert_eq!(parked, [2048, 2048, 0]);
    assert!(has_yielded(park(&mut parking, prepare(1, put("c", "v")), conflict("c"))));
}
