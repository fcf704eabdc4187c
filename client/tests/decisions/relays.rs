//! A client reads a hot key through a relay, and depends on none.

use crate::scripted::{
    PATIENCE, Received, Reply, Scripted, error, found, not_leader, point, range,
};
use futures::future::join_all;
use isotherm_proto::internal::PointResult;
use isotherm_proto::internal::error::Code;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// A row of a key that many other clients read.
fn marked(value: &'static str) -> Reply {
    let value = value.into();
    point(PointResult { found: true, value, ts: 5, demand: 1_000_000, ..PointResult::default() })
}

/// A cluster in which only the key `hot` is marked, and every relay gives the same reply.
async fn start(of_relay: fn() -> Reply) -> Scripted {
    Scripted::start(vec![range(1, "", "", 1)], move |_, received| match received.read() {
        read if read.relay => of_relay(),
        read if read.key == "hot" => marked("leader"),
        _ => found("leader", 5),
    })
    .await
}

fn is_relayed(request: &Received) -> bool {
    request.read().relay
}

/// Pauses between two reads. Fails if the test has waited too long since it `began`.
async fn pause(began: Instant) {
    assert!(began.elapsed() < PATIENCE, "the client uses no relay");
    tokio::time::sleep(Duration::from_millis(10)).await;
}

#[tokio::test]
async fn only_a_marked_key_is_read_through_a_relay() {
    let (cluster, began) = (start(|| marked("relay")).await, Instant::now());
    while cluster.client.get("hot").await.unwrap().unwrap().value != "relay" {
        cluster.client.get("cold").await.unwrap();
        pause(began).await;
    }
    cluster.client.get("cold").await.unwrap();
    let mut relayed = cluster.state.received().into_iter().filter(is_relayed);
    assert!(relayed.all(|request| request.read().key == "hot"));
}

async fn read_until_the_relay_has_failed(of_relay: fn() -> Reply) {
    let (cluster, began) = (start(of_relay).await, Instant::now());
    while !cluster.state.received().iter().any(is_relayed) {
        pause(began).await;
        assert_eq!(cluster.client.get("hot").await.unwrap().unwrap().value, "leader");
    }
    // The reply of a relay says nothing about routes.
    let received = cluster.state.received();
    assert!(
        received.iter().all(|request| is_relayed(request) || request.node == 1),
        "{received:?}"
    );
    assert_eq!(cluster.state.lookups.load(Ordering::SeqCst), 1);
}

#[tokio::test]
async fn client_asks_the_leader_if_its_relay_is_silent_fails_or_is_older() {
    let replies: [fn() -> Reply; 5] = [
        || Reply::Silence,
        || error(Code::Unavailable),
        || error(Code::Internal),
        // An older node takes the request for one to the leader of a range.
        || error(Code::RangeNotFound),
        || not_leader(2),
    ];
    join_all(replies.map(read_until_the_relay_has_failed)).await;
}
