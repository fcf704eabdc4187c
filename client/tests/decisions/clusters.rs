//! Recognition of the own cluster, and routes from nodes while the meta service is unavailable.

use crate::scripted::{Received, Reply, Scripted, done, found, range};
use isotherm_proto::internal as pb;
use isotherm_proto::internal::range_request::Body;
use std::sync::atomic::Ordering;
use std::time::Instant;

fn served(_: usize, received: &Received) -> Reply {
    match received.body {
        Body::Write(_) => done(received, 2000),
        _ => found("v", 5),
    }
}

/// The meta service and both nodes belong to a new cluster at the old addresses.
#[tokio::test]
async fn new_cluster_at_the_old_addresses_is_refused() {
    let cluster = Scripted::start(vec![range(1, "", "m", 1), range(2, "m", "", 1)], served).await;
    cluster.client.put("k", "1").await.unwrap();
    let before = cluster.state.received().len();
    for id in [&cluster.state.meta_cluster].into_iter().chain(&cluster.state.node_clusters) {
        id.store(2, Ordering::SeqCst);
    }
    let started = Instant::now();
    let read = cluster.client.get("k").await.unwrap_err();
    let written = cluster.client.put("k", "2").await.unwrap_err();
    assert!(read.message.contains("c2") && written.is_definite(), "{read} {written}");
    let listed = cluster.client.admin().ranges(&isotherm_types::KeyRange::all()).await;
    assert!(listed.unwrap_err().message.contains("c2"));
    assert!(started.elapsed() < cluster.client.timeout() / 2, "{:?}", started.elapsed());
    assert_eq!(
        cluster.state.received().len(),
        before,
        "the new cluster must not execute a request"
    );
}

/// A node of another cluster has taken over the address of a dead node.
#[tokio::test]
async fn node_of_another_cluster_is_skipped() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], served).await;
    cluster.state.node_clusters[0].store(2, Ordering::SeqCst);
    for _ in 0..3 {
        cluster.client.put("k", "1").await.unwrap();
    }
    assert!(cluster.state.received().iter().all(|received| received.node == 2));
}

fn route(version: u64, leader_node: u64, leader_term: u64) -> pb::RangeLocation {
    let descriptor = Some(range(1, "", "", version));
    pb::RangeLocation { descriptor, leader_node, leader_term, ..Default::default() }
}

/// The version and the node of the request that a client without a cached route sends, when only the nodes
/// return routes.
async fn request_by_routes(routes: [Vec<pb::RangeLocation>; 2]) -> (u64, u64) {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, _| found("v", 5)).await;
    // The client learns the addresses of the nodes, but no route.
    cluster.client.timestamp().await.unwrap();
    cluster.state.is_meta_silent.store(true, Ordering::SeqCst);
    *cluster.state.routes.lock().unwrap() = routes;
    assert!(cluster.client.get("k").await.unwrap().is_some());
    let last = cluster.state.received().pop().unwrap();
    (last.version, last.node)
}

#[tokio::test]
async fn newest_epoch_of_the_nodes_is_used_while_meta_is_unavailable() {
    assert_eq!(request_by_routes([vec![route(2, 1, 9)], vec![route(3, 2, 4)]]).await, (3, 2));
    assert_eq!(request_by_routes([vec![route(3, 1, 4)], vec![route(2, 2, 9)]]).await, (3, 1));
}

#[tokio::test]
async fn newest_term_determines_the_leader_among_equal_epochs() {
    assert_eq!(request_by_routes([vec![route(2, 1, 4)], vec![route(2, 2, 5)]]).await, (2, 2));
    assert_eq!(request_by_routes([vec![route(2, 1, 5)], vec![route(2, 2, 4)]]).await, (2, 1));
    assert_eq!(request_by_routes([Vec::new(), vec![route(2, 2, 4)]]).await, (2, 2));
}
