//! The limits of Redis connections, and their end when a node stops.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::{eventually, metric};
use isotherm_testkit::redis::{RedisClient, Reply, encode};
use isotherm_testkit::{ClusterOptions, Member};
use std::io::ErrorKind;
use std::net::SocketAddr;

const NODE: Member = Member::Node(0);

async fn start(request_memory_bytes: usize) -> Operated {
    let args = vec![format!("--request-memory-bytes={request_memory_bytes}").into()];
    let options = ClusterOptions { member_args: [(NODE, args)].into(), ..with_redis(1) };
    let operator = Operated::start_empty(options).await;
    wait_until_served(&operator).await;
    operator
}

async fn wait_until_served(operator: &Operated) {
    let address = operator.cluster.redis_address(NODE);
    eventually(PATIENCE, || async move {
        let mut client = RedisClient::connect(address).await.map_err(|e| e.to_string())?;
        let reply = client.call(&["SET", "k", "v"]).await.map_err(|e| e.to_string())?;
        if reply == Reply::ok() { Ok(()) } else { Err(reply.text()) }
    })
    .await;
}

async fn wait_for_metric(http: SocketAddr, name: &str, expected: f64) {
    eventually(PATIENCE, || async move {
        let value = metric(http, name).await;
        if value == expected { Ok(()) } else { Err(format!("{name} is {value}")) }
    })
    .await;
}

/// The replies until the node closes the connection.
async fn last_replies(client: &mut RedisClient) -> Vec<Reply> {
    let mut replies = Vec::new();
    loop {
        match client.read().await {
            Ok(reply) => replies.push(reply),
            Err(error) => {
                assert_eq!(error.kind(), ErrorKind::UnexpectedEof, "{error} after {replies:?}");
                return replies;
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_clients_beyond_the_limits_are_cut_off_while_others_are_served() {
    let operator = start(64 << 20).await;
    let (cluster, http) = (&operator.cluster, operator.cluster.process(NODE).http());
    let mut other = cluster.redis(NODE).await;

    let mut oversized = cluster.redis(NODE).await;
    oversized.write(b"INCR n\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$500000000\r\nx").await.unwrap();
    let replies = last_replies(&mut oversized).await;
    assert!(
        matches!(&replies[..], [Reply::Integer(1), last] if last.is_error("at most 8388608 bytes")),
        "{replies:?}"
    );

    let mut browser = cluster.redis(NODE).await;
    browser.write(b"POST / HTTP/1.1\r\nHost: a\r\n\r\nDEL k\r\n").await.unwrap();
    assert!(last_replies(&mut browser).await.is_empty());

    // Its buffers exceed a quarter of the memory, so it has two seconds.
    let mut unread = cluster.redis(NODE).await;
    let request = encode(&["ECHO", "x".repeat(256 << 10).as_str()]);
    let writer = tokio::spawn(async move { while unread.write(&request).await.is_ok() {} });
    while !writer.is_finished() {
        assert_eq!(other.run("GET k").await, Reply::bulk("v"));
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    let (_, metrics) = isotherm_testkit::http::get(http, "/metrics", PATIENCE).await.unwrap();
    assert!(metrics.contains("isotherm_redis_disconnects_total{reason=\"unread\"} 1"), "{metrics}");
    wait_for_metric(http, "isotherm_request_bytes", 0.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_connections_take_long_pipelines_and_hold_no_memory_when_idle() {
    let operator = start(256 << 20).await;
    let (cluster, http) = (&operator.cluster, operator.cluster.process(NODE).http());
    let mut client = cluster.redis(NODE).await;
    let text = "x".repeat(100);
    client.write(&encode(&["ECHO", text.as_str()]).repeat(100_000)).await.unwrap();
    for _ in 0..100_000 {
        assert_eq!(client.read().await.unwrap(), Reply::bulk(&text));
    }

    let mut idle = vec![client];
    while idle.len() < 50 {
        let mut client = cluster.redis(NODE).await;
        assert_eq!(client.run("GET k").await, Reply::bulk("v"));
        idle.push(client);
    }
    wait_for_metric(http, "isotherm_redis_connections", 50.0).await;
    wait_for_metric(http, "isotherm_request_bytes", 0.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_replies_to_every_redis_increment_that_it_has_applied() {
    let mut operator = start(256 << 20).await;
    let mut client = operator.cluster.redis(NODE).await;
    // Each `SELECT` ends a group, so the node stops in the middle.
    client.write(&b"INCR n\r\nGET k\r\nINCR n\r\nSELECT 0\r\n".repeat(2000)).await.unwrap();
    assert_eq!(client.read().await.unwrap(), Reply::Integer(1));
    let (replies, ()) = tokio::join!(last_replies(&mut client), operator.stop(NODE));
    let counted = 1 + replies.iter().filter(|reply| matches!(reply, Reply::Integer(_))).count();

    operator.launch(&[NODE]);
    wait_until_served(&operator).await;
    let stored = operator.cluster.redis(NODE).await.run("GET n").await;
    assert_eq!(stored.text(), counted.to_string(), "the last reply: {:?}", replies.last());
}
