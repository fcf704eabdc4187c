//! The limits of connections, with a server that replies with the last argument.
#![allow(clippy::unwrap_used)]

use super::end::End;
use super::pipeline::Pipeline;
use crate::resp::{Reply, Version};
use isotherm_memory::{BufferBudget, ByteBudget};
use isotherm_task::JoinHandle;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::time::{Instant, sleep};

/// Stall timeouts: one that a test waits for, and one that it never reaches.
const SHORT: Duration = Duration::from_millis(600);
const LONG: Duration = Duration::from_secs(60);

fn budget(bytes_max: usize) -> (BufferBudget, ByteBudget) {
    let bytes = ByteBudget::new(bytes_max);
    (BufferBudget::new(&bytes), bytes)
}

/// The first request of the connection authenticates it.
async fn connect(
    budget: &BufferBudget,
    stall_timeout: Duration,
) -> (DuplexStream, JoinHandle<End>) {
    let (mut client, server) = duplex(16 << 10);
    let mut pipeline = Pipeline::new(server, budget.account());
    pipeline.stall_timeout = stall_timeout;
    let server = isotherm_task::spawn(async move {
        let mut is_authenticated = false;
        loop {
            if let Err(end) = pipeline.ready(is_authenticated).await {
                pipeline.close(end).await;
                return end;
            }
            is_authenticated = true;
            let last = pipeline.requests.pop_front().unwrap().pop().unwrap();
            pipeline.reply(&[Reply::Bulk(last)], Version::Resp2);
        }
    });
    // The second request has too many arguments for the limits of the first one.
    let requests = format!("AUTH x\r\n*11\r\n{}", bulk(1).repeat(11));
    exchange(&mut client, &requests, &bulk(1).repeat(2)).await;
    (client, server)
}

fn bulk(length: usize) -> String {
    format!("${length}\r\n{}\r\n", "x".repeat(length))
}

fn echo(length: usize) -> String {
    format!("*1\r\n{}", bulk(length))
}

async fn exchange(client: &mut DuplexStream, requests: &str, expected: &str) {
    client.write_all(requests.as_bytes()).await.unwrap();
    let mut replies = vec![0; expected.len()];
    client.read_exact(&mut replies).await.unwrap();
    assert!(replies == expected.as_bytes(), "{:.200}", String::from_utf8_lossy(&replies));
}

#[tokio::test]
async fn long_pipeline_is_written_before_any_reply_is_read_and_leaves_no_memory() {
    let (budget, bytes) = budget(128 << 20);
    let (mut client, _server) = connect(&budget, LONG).await;
    exchange(&mut client, &echo(100).repeat(100_000), &bulk(100).repeat(100_000)).await;
    assert_eq!(bytes.used(), 0);
}

#[tokio::test]
async fn idle_connection_stays_open() {
    let (mut client, _server) = connect(&budget(1 << 20).0, SHORT / 2).await;
    sleep(SHORT).await;
    exchange(&mut client, &echo(1), &bulk(1)).await;
}

#[tokio::test]
async fn client_that_never_reads_is_cut_off_with_bounded_memory() {
    let (budget, bytes) = budget(128 << 20);
    let (mut client, server) = connect(&budget, SHORT).await;
    let request = echo(10_000);
    while client.write_all(request.as_bytes()).await.is_ok() {
        assert!(bytes.used() < 26 << 20, "{bytes:?}");
    }
    assert_eq!(server.await.unwrap(), End::Unread);
    assert_eq!(bytes.used(), 0);
}

#[tokio::test]
async fn request_that_trickles_in_is_cut_off() {
    let (mut client, server) = connect(&budget(128 << 20).0, SHORT).await;
    let began = Instant::now();
    while client.write_all(b"x").await.is_ok() {
        assert!(began.elapsed() < LONG);
        sleep(SHORT / 2).await;
    }
    assert!(began.elapsed() >= SHORT);
    assert_eq!(server.await.unwrap(), End::Incomplete);
}

#[tokio::test]
async fn stalled_client_is_cut_off_sooner_while_memory_is_scarce_and_others_are_served() {
    let (budget, _) = budget(1 << 20);
    let (mut stalled, server) = connect(&budget, LONG).await;
    let began = Instant::now();
    stalled.write_all(&echo(2 << 20).as_bytes()[..1 << 20]).await.unwrap();
    let (mut other, _server) = connect(&budget, LONG).await;
    exchange(&mut other, &echo(1), &bulk(1)).await;
    assert!(!server.is_finished());
    assert_eq!(server.await.unwrap(), End::Incomplete);
    assert!(began.elapsed() < LONG);
}

#[tokio::test]
async fn large_requests_that_do_not_fit_together_take_turns() {
    let (budget, _) = budget(1 << 20);
    let request = format!("*2\r\n{}{}", bulk(1 << 20), bulk(1));
    let clients = (0..8).map(|_| async {
        let (mut client, _server) = connect(&budget, LONG).await;
        exchange(&mut client, &request, &bulk(1)).await;
    });
    futures::future::join_all(clients).await;
}

#[tokio::test]
async fn client_that_has_closed_its_side_gets_all_replies() {
    let (mut client, server) = connect(&budget(128 << 20).0, LONG).await;
    client.write_all(echo(1000).repeat(100).as_bytes()).await.unwrap();
    client.shutdown().await.unwrap();
    let mut replies = String::new();
    client.read_to_string(&mut replies).await.unwrap();
    assert_eq!(replies, bulk(1000).repeat(100));
    assert_eq!(server.await.unwrap(), End::Closed);
}

#[tokio::test]
async fn halt_covers_all_requests_that_begin_before_its_reply_and_no_others() {
    // Several batches, and each way in which the early bytes can end.
    for (count, early, late, expected) in
        [(0, "", "new\n", 0), (2500, "", "new\n", 2500), (2500, "ol", "d\nnew\n", 2501)]
    {
        let (mut client, server) = duplex(64 << 10);
        let mut pipeline = Pipeline::new(server, budget(128 << 20).0.account());
        client.write_all(b"unconfirmed\n").await.unwrap();
        pipeline.ready(true).await.unwrap();
        pipeline.requests.clear();
        client.write_all(("old\n".repeat(count) + early).as_bytes()).await.unwrap();
        pipeline.halt().await.unwrap();
        client.write_all(late.as_bytes()).await.unwrap();
        for index in 0..=expected {
            pipeline.reply(&[Reply::ok()], Version::Resp2);
            pipeline.ready(true).await.unwrap();
            let request = pipeline.requests.pop_front().unwrap();
            assert_eq!(pipeline.is_halted, index < expected, "{index} of {expected}: {request:?}");
        }
    }
}
