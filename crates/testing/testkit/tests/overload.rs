//! A node that gets more than it finishes refuses the rest before any work, serves every connection in turn, and says so.

use crate::common::{channel, client, eventually};
use futures::future::{join, join_all};
use isotherm_proto::internal::error::Reason;
use isotherm_proto::internal::range_service_client::RangeServiceClient;
use isotherm_proto::internal::{
    RangeRequest, RangeRequests, ReadPoint, range_request, range_response,
};
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use isotherm_proto::v1::{IncrementWrite, TransactOperation, TransactRequest};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use std::cell::Cell;
use std::time::Duration;
use tonic::Request;
use tonic::transport::Channel;
use tonic_types::StatusExt;

const WAIT: Duration = Duration::from_secs(60);
/// A number of transactions of `KEYS` keys that is seconds of work.
const CALLS: u64 = 1500;
const KEYS: u64 = 100;

async fn one_node() -> ProcessCluster {
    one_node_with(&[]).await
}

async fn one_node_with(args: &[&str]) -> ProcessCluster {
    let member_args = [(Member::Node(0), args.iter().map(Into::into).collect())].into();
    let options = ClusterOptions {
        nodes: 1,
        replicas: 1,
        ranges: 1,
        member_args,
        ..ClusterOptions::default()
    };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    client(&cluster).put("count", "0").await.unwrap();
    cluster
}

async fn connect(cluster: &ProcessCluster) -> KvClient<Channel> {
    KvClient::new(channel(cluster.process(Member::Node(0)).spec().listen).await.unwrap())
}

/// Increments `count`, and the given number of `keys` of its own.
fn transaction(number: u64, keys: u64) -> TransactRequest {
    let increment = |key: String| {
        let write = IncrementWrite { key: key.into(), amount: 1, ..Default::default() };
        TransactOperation { kind: Some(Kind::Increment(write)) }
    };
    let keys = (0..keys).map(|key| format!("row/{number}/{key}"));
    let operations = ["count".to_owned()].into_iter().chain(keys).map(increment).collect();
    TransactRequest { operations, skip_results: true, ..Default::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn excess_is_refused_before_any_work_and_status_names_the_overload() {
    let cluster = one_node().await;
    let (kv, client) = (connect(&cluster).await, client(&cluster));
    let [applied, refused, unknown] = [0_u64; 3].map(Cell::new);
    let is_done = Cell::new(false);
    let send = async |number| {
        while !is_done.get() {
            let mut request = Request::new(transaction(number, KEYS));
            request.set_timeout(Duration::from_secs(1));
            let Err(status) = kv.clone().transact(request).await else {
                applied.update(|count| count + 1);
                continue;
            };
            let info = status.get_details_error_info();
            let pause = status.get_details_retry_info().and_then(|retry| retry.retry_delay);
            if info.as_ref().is_none_or(|info| info.metadata["applied"] != "no") {
                unknown.update(|count| count + 1);
            } else if status.message().contains("n1 is overloaded") {
                assert!(info.unwrap().reason == "BUSY" && pause.is_some(), "{status:?}");
                refused.update(|count| count + 1);
            }
            tokio::time::sleep(pause.unwrap_or(Duration::from_secs(1))).await;
        }
    };
    let observe = async {
        eventually(WAIT, async || {
            let status =
                format!("{:?}", client.admin().health().await.map(|health| health.warnings));
            let is_named = status.contains("n1 is overloaded: more writes arrive");
            (is_named && refused.get() > 0 && applied.get() > 0).then_some(()).ok_or(status)
        })
        .await;
        is_done.set(true);
    };
    join(join_all((0..CALLS).map(send)), observe).await;
    let count = client.incr("count", 0).await.unwrap().value as u64;
    let possible = applied.get()..=applied.get() + unknown.get();
    assert!(possible.contains(&count), "{count} is not in {possible:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn quiet_connection_does_not_wait_behind_a_loud_one() {
    let cluster = one_node().await;
    let (loud, mut quiet) = (connect(&cluster).await, connect(&cluster).await);
    let applied = Cell::new(0);
    let shout = async |number| {
        // What the node has admitted, a quarter of a second of work, is ahead of everyone. That has to be few of these calls.
        let request = transaction(number, KEYS);
        loop {
            if loud.clone().transact(request.clone()).await.is_ok() {
                applied.update(|count| count + 1);
            }
        }
    };
    let ask = async {
        let has_begun = async || (applied.get() > CALLS).then_some(()).ok_or("too few".to_owned());
        eventually(WAIT, has_begun).await;
        let mut ahead = Vec::new();
        for _ in 0..7 {
            let before = applied.get();
            quiet.transact(transaction(2 * CALLS, KEYS)).await.unwrap();
            ahead.push(applied.get() - before);
        }
        ahead.sort_unstable();
        assert!(ahead[3] < CALLS, "of {} calls, too many were served first: {ahead:?}", 2 * CALLS);
    };
    tokio::select! {
        () = ask => {}
        _ = join_all((0..2 * CALLS).map(shout)) => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn thousands_of_patient_calls_are_all_applied_once() {
    let cluster = one_node_with(&[&format!("--memory-bytes={}", 512 << 20)]).await;
    let kv = connect(&cluster).await;
    let send = async |number| kv.clone().transact(transaction(number, 1)).await.unwrap();
    join_all((0..2048).map(send)).await;
    assert_eq!(client(&cluster).incr("count", 0).await.unwrap().value, 2048);
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_that_have_aged_in_their_stream_are_refused_before_admission() {
    const STALL: Duration = Duration::from_millis(400);
    let mut cluster = one_node().await;
    // Admission ignores a range that the node does not serve, so these reads cannot be refused there.
    let read = |id| RangeRequest {
        id,
        range_id: 999,
        timeout_ms: 100,
        body: Some(range_request::Body::Read(ReadPoint {
            key: "count".into(),
            ..Default::default()
        })),
        ..RangeRequest::default()
    };
    let flood = (1..).map(move |n: u64| RangeRequests {
        cluster_id: 0,
        requests: (n * 100..(n + 1) * 100).map(read).collect(),
    });
    let address = cluster.process(Member::Node(0)).spec().listen;
    let mut raw = RangeServiceClient::new(channel(address).await.unwrap());
    let mut responses = raw.stream(futures::stream::iter(flood)).await.unwrap().into_inner();
    let is_shed = |body: range_response::Body| {
        matches!(body, range_response::Body::Error(error)
            if error.reason() == Reason::Overloaded && error.retry_after_ms >= STALL.as_millis() as u64)
    };
    let observe = async {
        while let Some(message) = responses.message().await.unwrap() {
            if message.responses.into_iter().filter_map(|response| response.body).any(is_shed) {
                return;
            }
        }
        panic!("the stream has ended");
    };
    let stall = async {
        let node = cluster.process_mut(Member::Node(0));
        for _ in 0..60 {
            tokio::time::sleep(STALL / 4).await;
            node.pause().unwrap();
            tokio::time::sleep(STALL).await;
            node.resume().unwrap();
        }
    };
    tokio::select! {
        () = observe => {}
        () = stall => panic!("no read was refused for its age"),
    }
}
