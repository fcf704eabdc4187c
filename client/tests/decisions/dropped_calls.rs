//! A client leaves a node that does not respond, even if its caller drops every call before the attempt ends.

use crate::scripted::{Reply, Scripted, done, found, point, range};
use isotherm_client::AggregateOptions;
use isotherm_client::aggregate::QueryText;
use isotherm_proto::internal::PointResult;
use isotherm_proto::internal::range_request::Body;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Shorter than every time limit of the client.
const LIMIT: Duration = Duration::from_millis(30);
const CALLS_MAX: usize = 300;

/// Drops `call` after [`LIMIT`]. Unlike `timeout`, it does not poll it once more, which on a busy machine could end the attempt.
async fn hastily<T>(call: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        () = tokio::time::sleep(LIMIT) => None,
        result = call => Some(result),
    }
}

async fn repeat_until(mut has_succeeded: impl AsyncFnMut() -> bool) {
    for _ in 0..CALLS_MAX {
        if has_succeeded().await {
            return;
        }
    }
    panic!("the client stays with the silent node");
}

async fn with_silent_leader() -> Scripted {
    Scripted::start(vec![range(1, "", "", 1)], |_, received| match received.body {
        _ if received.node == 1 => Reply::Silence,
        Body::Write(_) => done(received, 2000),
        _ => found("v", 5),
    })
    .await
}

#[tokio::test]
async fn dropped_reads_and_writes_leave_a_silent_leader() {
    let cluster = with_silent_leader().await;
    repeat_until(async || matches!(hastily(cluster.client.get("k")).await, Some(Ok(_)))).await;
    let cluster = with_silent_leader().await;
    repeat_until(async || matches!(hastily(cluster.client.put("k", "v")).await, Some(Ok(_)))).await;
}

#[tokio::test]
async fn dropped_aggregates_leave_a_silent_leader() {
    let cluster = with_silent_leader().await;
    *cluster.state.aggregate_script.lock().unwrap() = Some(Box::new(|_, _, _| Vec::new()));
    cluster.state.keep_aggregates_open.store(true, Ordering::SeqCst);
    let query = QueryText { functions: "count".into(), ..QueryText::default() };
    let options = AggregateOptions { query, ..AggregateOptions::default() };
    repeat_until(async || {
        assert!(hastily(cluster.client.aggregate(options.clone())).await.is_none());
        cluster.state.aggregates().iter().any(|(node, _)| *node == 2)
    })
    .await;
}

#[tokio::test]
async fn dropped_call_keeps_a_leader_that_serves_others() {
    let (cluster, mut requests) = Scripted::by_hand(vec![range(1, "", "", 1)]).await;
    let get = |key: &'static str| {
        let client = cluster.client.clone();
        tokio::spawn(async move { client.get(key).await })
    };
    let (slow, _unanswered) = (get("slow"), requests.take().await);
    tokio::time::sleep(Duration::from_millis(600)).await;
    let fast = get("fast");
    requests.take().await.answer(found("v", 5));
    fast.await.unwrap().unwrap();
    slow.abort();
    slow.await.unwrap_err();
    let _next = get("fast");
    assert_eq!(requests.take().await.received.node, 1);
}

/// The node that returns a timestamp also gets a SQL statement.
#[tokio::test]
async fn dropped_requests_for_any_node_avoid_a_silent_one() {
    let cluster = with_silent_leader().await;
    cluster.state.node_without_timestamps.store(1, Ordering::SeqCst);
    for _ in 0..100 {
        repeat_until(async || matches!(hastily(cluster.client.timestamp()).await, Some(Ok(_))))
            .await;
    }
    let unanswered = cluster.state.unanswered_timestamps.load(Ordering::SeqCst);
    assert!(unanswered < 30, "{unanswered} requests went to the silent node");
}

#[tokio::test]
async fn dropped_reads_leave_a_silent_relay() {
    let cluster =
        Scripted::start(vec![range(1, "", "", 1)], |_, received| match received.read().relay {
            true => Reply::Silence,
            false => point(PointResult { demand: 1_000_000, ..PointResult::default() }),
        })
        .await;
    let relayed = || cluster.state.received().iter().filter(|sent| sent.read().relay).count();
    repeat_until(async || {
        tokio::time::sleep(LIMIT / 3).await;
        matches!(hastily(cluster.client.get("hot")).await, Some(Ok(_))) && relayed() > 0
    })
    .await;
    assert!(relayed() < 30, "{} reads went to the silent relay", relayed());
}
