//! Transactions and deadlines: what is sent, what is repeated, and what is refused before it is sent.

use crate::scripted::{Received, Reply, Scripted, epoch_mismatch, error, found, range};
use isotherm_client::{
    Action, ActionResult, ErrorKind, FailedGuard, GuardReason, RequestId, Timestamp,
    TransactOptions, TransactOutcome,
};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::failed_guard::Reason;
use isotherm_proto::internal::range_request::Body;
use isotherm_proto::internal::write_op::Kind;
use isotherm_proto::internal::{self as pb, op_result, range_response};
use isotherm_types::TRANSACTION_SEQ;
use isotherm_types::limits::{TRANSACTION_KEYS_MAX, TRANSACTION_OPS_MAX, VALUE_BYTES_MAX};
use std::error::Error;
use std::time::Duration;

async fn start(script: impl FnMut(usize, &Received) -> Reply + Send + 'static) -> Scripted {
    Scripted::start(vec![range(1, "", "", 1)], script).await
}

fn batch(received: &Received) -> &pb::WriteBatch {
    match &received.body {
        Body::Transact(transact) => transact.batch.as_ref().unwrap(),
        other => panic!("{other:?} is not a transaction"),
    }
}

fn kinds(received: &Received) -> Vec<Kind> {
    batch(received).ops.iter().map(|op| op.kind.clone().unwrap()).collect()
}

fn committed(received: &Received) -> Reply {
    let result = |kind: Kind| {
        let kind = match kind {
            Kind::CheckWrittenAt(_) => op_result::Kind::Checked(pb::Unit {}),
            Kind::Add(add) => op_result::Kind::Value(add.by),
            _ => op_result::Kind::Put(pb::Unit {}),
        };
        pb::OpResult { kind: Some(kind), ts: None }
    };
    let results = kinds(received).into_iter().map(result).collect();
    let done = pb::TransactResult { ts: 2000, results, failed_guard: None };
    Reply::Body(range_response::Body::Transact(done))
}

fn failed(number: u32, reason: Reason) -> Reply {
    let failed_guard = Some(pb::FailedGuard { number, reason: reason.into(), seen: None });
    let done = pb::TransactResult { failed_guard, ..Default::default() };
    Reply::Body(range_response::Body::Transact(done))
}

fn transfer() -> Vec<Action> {
    vec![Action::add("z", 5), Action::add("a", -5).min(0)]
}

#[tokio::test]
async fn transaction_follows_its_first_key_through_a_split_with_the_same_identity() {
    let cluster = start(|n, received| match n {
        0 => error(Code::Indeterminate),
        1 => epoch_mismatch(vec![range(1, "", "m", 2), range(2, "m", "", 2)]),
        _ => committed(received),
    })
    .await;
    let outcome = cluster.client.transact(transfer()).await.unwrap();
    assert!(matches!(outcome, TransactOutcome::Committed { .. }), "{outcome:?}");
    let received = cluster.state.received();
    assert_eq!(received.last().unwrap().range, 2);
    assert!(received.iter().all(|attempt| attempt.body == received[0].body), "{received:?}");
}

#[tokio::test]
async fn options_of_a_transaction_reach_the_node() {
    let cluster = start(|_, received| committed(received)).await;
    let request = RequestId { id: [1; 16], since: Some(Timestamp(1)) };
    let options = TransactOptions::default().with_request(request).without_results();
    let outcome = cluster.client.transact_with(transfer(), options).await.unwrap();
    let results = vec![ActionResult::Forgotten; 2];
    assert_eq!(outcome, TransactOutcome::Committed { ts: Timestamp(2000), results });
    let sent = cluster.state.received().remove(0);
    assert_eq!(batch(&sent).seq, TRANSACTION_SEQ);
    assert!(matches!(sent.body, Body::Transact(pb::Transact { skip_results: true, .. })));
}

#[tokio::test]
async fn invalid_or_oversized_actions_are_not_sent() {
    use ErrorKind::{Invalid, TooLarge};
    let cluster = start(|_, _| error(Code::Internal)).await;
    let put = || Action::put("k", "v");
    let keys: Vec<_> = (0..=TRANSACTION_KEYS_MAX).map(|n| Action::get(n.to_string())).collect();
    for (actions, kind, text) in [
        (keys, TooLarge, "1001 keys"),
        (vec![put(); TRANSACTION_OPS_MAX + 1], TooLarge, "2001 operations"),
        (vec![Action::put("k", vec![b'v'; VALUE_BYTES_MAX]); 2], TooLarge, "bytes"),
        (vec![Action::check_value("k", vec![b'v'; VALUE_BYTES_MAX + 1])], TooLarge, "value"),
        (vec![], Invalid, "empty"),
        (vec![put(), Action::get("")], Invalid, "key is empty"),
        (vec![put().ttl(Duration::ZERO)], Invalid, "TTL is 0"),
        (vec![Action::expire("k", Duration::MAX)], Invalid, "100 years"),
        (vec![Action::delete("k").ttl(Duration::from_secs(1))], Invalid, "only a put"),
        (vec![Action::incr("k", 1).min(0)], Invalid, "only an add"),
        (vec![Action::add("k", 1).max(1).min(2)], Invalid, "above the maximum"),
    ] {
        let error = cluster.client.transact(actions).await.unwrap_err();
        assert!(error.kind == kind && error.message.contains(text), "{text}: {error:?}");
    }
    assert_eq!(cluster.client.execute(Action::get("k"), None).await.unwrap_err().kind, Invalid);
    assert_eq!(cluster.client.execute_batch(transfer(), None).await.unwrap_err().kind, Invalid);
    assert!(cluster.state.received().is_empty());
}

#[tokio::test]
async fn interactive_transaction_checks_its_reads_first_and_runs_again_after_a_conflict() {
    let cluster = start(|n, received| match n {
        0 => found("10", 5),
        1 => failed(1, Reason::Changed),
        2 => found("20", 6),
        _ => committed(received),
    })
    .await;
    let done = cluster.client.transaction(|txn| async move {
        txn.put("first", "own");
        assert_eq!(txn.get("first").await?.unwrap(), "own");
        txn.push(Action::add("counter", 1));
        txn.get("counter").await
    });
    let done = done.await.unwrap();
    assert_eq!(done.value.unwrap(), "21");
    assert!(matches!(done.results[..], [ActionResult::Written(_), ActionResult::Written(_)]));
    let sent = kinds(&cluster.state.received()[3]);
    assert!(matches!(sent[..], [Kind::Put(_), Kind::CheckWrittenAt(6), Kind::Add(_)]), "{sent:?}");
}

#[tokio::test]
async fn guard_of_the_caller_is_reported_only_if_the_reads_still_hold() {
    let cluster = start(|n, received| match received.body {
        Body::Read(_) => found("price", if n == 0 { 5 } else { 6 }),
        _ => failed(1, Reason::BelowMin),
    })
    .await;
    let done = cluster.client.transaction(|txn| async move {
        txn.get("price").await?;
        txn.push(Action::add("balance", -5).min(0));
        Ok(())
    });
    let error = done.await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Condition, "{error}");
    let guard = error.source().unwrap().downcast_ref::<FailedGuard>().unwrap();
    assert_eq!((guard.position, guard.reason), (0, GuardReason::BelowMin));
    assert_eq!(cluster.state.received().len(), 6, "two runs: a read, the commit, a read");
}

#[tokio::test]
async fn interactive_transaction_does_not_run_again_after_an_unknown_outcome() {
    let cluster =
        start(|n, _| error(if n == 0 { Code::Indeterminate } else { Code::Expired })).await;
    let done = cluster.client.transaction(|txn| async move {
        txn.put("k", "v");
        Ok(())
    });
    assert_eq!(done.await.unwrap_err().kind, ErrorKind::Indeterminate);
    assert_eq!(cluster.state.received().len(), 2);
}

#[tokio::test]
async fn transaction_without_actions_only_reads_at_one_timestamp() {
    let cluster = start(|_, _| found("v", 5)).await;
    let done = cluster.client.transaction(|txn| async move {
        futures::future::try_join(txn.get("a"), txn.get("z")).await
    });
    let at = Some(done.await.unwrap().ts.get());
    let received = cluster.state.received();
    assert_eq!(received.len(), 2);
    assert!(received.iter().all(|r| matches!(&r.body, Body::Read(read) if read.at == at)));
}
