//! Expensive reads: they finish, do not block other requests, and stop if the client disconnects or does not
//! read.

use crate::common::channel;
use isotherm_client::{Client, ClientOptions, ScanOptions, Write};
use isotherm_proto::v1::aggregate_response::Part;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::{AggregateRequest, AggregateResponse, GetRequest, ScanRequest};
use isotherm_testkit::{ClusterOptions, ProcessCluster};
use std::time::{Duration, Instant};
use tonic::transport::Channel;
use tonic::{Code, Status};

/// Time after which the node aborts a stream that the client does not read.
const IDLE: Duration = Duration::from_secs(2);

/// Starts one node with one range, so that one process serves all reads.
async fn start() -> (ProcessCluster, Client, KvClient<Channel>) {
    let env = [("ISOTHERM_STREAM_IDLE".to_owned(), format!("{}s", IDLE.as_secs()))].into();
    let options =
        ClusterOptions { nodes: 1, replicas: 1, ranges: 1, env, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let meta = cluster.meta_addresses();
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap();
    let node = cluster.nodes()[0];
    let address = cluster.process(node).spec().listen;
    let grpc = KvClient::new(channel(address).await.unwrap());
    (cluster, client, grpc)
}

/// All messages of the response.
async fn collect_messages(
    grpc: &mut KvClient<Channel>,
    request: AggregateRequest,
) -> Result<Vec<AggregateResponse>, Status> {
    let mut messages = grpc.aggregate(request).await?.into_inner();
    let mut all = Vec::new();
    while let Some(message) = messages.message().await? {
        all.push(message);
    }
    Ok(all)
}

/// A scan at a time before nearly all rows were written returns several pages, most of them without rows.
#[tokio::test(flavor = "multi_thread")]
async fn scan_of_the_past_skips_many_later_inserts_page_by_page() {
    let (_cluster, client, mut grpc) = start().await;
    client.put("k5", "early").await.unwrap();
    let at = client.timestamp().await.unwrap();
    for batch in 0..20_u32 {
        let key = |n: u32| format!("k{:07}", n * 20 + batch);
        let writes = (0..10_000).map(|n| Write::put(key(n), "late"));
        client.batch(writes.collect()).await.unwrap();
    }
    for reverse in [false, true] {
        let options =
            ScanOptions { limit: Some(1), at: Some(at), reverse, ..ScanOptions::default() };
        let mut scan = client.scan(options);
        let (mut pages, mut keys, mut longest) = (0, Vec::new(), Duration::ZERO);
        loop {
            let started = Instant::now();
            let Some(page) = scan.next_page().await.unwrap() else { break };
            longest = longest.max(started.elapsed());
            pages += 1;
            keys.extend(page.rows.into_iter().map(|(key, _)| key));
        }
        eprintln!("reverse {reverse}: {pages} pages, the longest {longest:?}");
        assert_eq!(keys, ["k5"]);
        // A page ends after a time, so a fast machine needs few.
        assert!(reverse || pages > 1, "{pages} pages");
    }
    // Only the first and the last page that a gRPC client gets may have no rows.
    let request = ScanRequest { at: Some(at.get()), ..ScanRequest::default() };
    let mut pages = grpc.scan(request).await.unwrap().into_inner();
    let mut rows = Vec::new();
    while let Some(page) = pages.message().await.unwrap() {
        rows.push(page.rows.len());
    }
    let between = &rows[1..rows.len() - 1];
    assert!(between.iter().all(|n| *n > 0) && rows.iter().sum::<usize>() == 1, "{rows:?}");
}

/// An aggregate over documents of 1 MB with 300 fields each, and a condition on every field.
#[tokio::test(flavor = "multi_thread")]
async fn expensive_filter_on_large_documents_does_not_block_scans() {
    const DOCUMENTS: u32 = 80;
    let (_cluster, client, mut grpc) = start().await;
    let field = |n: u32| format!("\"f{n}\":\"{}\"", "x".repeat(3_400));
    let document = format!("{{{}}}", (0..300).map(field).collect::<Vec<_>>().join(","));
    for n in 0..DOCUMENTS {
        client.put(format!("doc{n:04}"), document.clone()).await.unwrap();
    }
    for n in 0..7 {
        client.put(format!("small{n}"), "1").await.unwrap();
    }
    let paths: Vec<_> = (0..300).map(|n| format!("json:f{n} = 'no'")).collect();
    let request = AggregateRequest {
        figures: vec!["count".to_owned()],
        filter: paths.join(" or "),
        ..AggregateRequest::default()
    };
    let small = || async {
        let span = isotherm_types::KeyRange::prefix(b"small");
        let started = Instant::now();
        let options = ScanOptions { span, ..ScanOptions::default() };
        let rows = client.scan(options).collect().await.unwrap();
        assert_eq!(rows.len(), 7);
        started.elapsed()
    };
    let started = Instant::now();
    let reading = {
        let (mut grpc, request) = (grpc.clone(), request.clone());
        tokio::spawn(async move { collect_messages(&mut grpc, request).await.map(drop) })
    };
    let mut longest = small().await;
    while !reading.is_finished() && started.elapsed() < Duration::from_secs(60) {
        longest = longest.max(small().await);
    }
    assert!(reading.is_finished(), "the aggregate did not finish");
    reading.await.unwrap().unwrap();
    let took = started.elapsed();
    eprintln!("{DOCUMENTS} documents in {took:?}; 7 rows at the same time in {longest:?}");
    assert!(longest < Duration::from_secs(2), "7 rows took {longest:?}");

    // When a client disconnects before the response is complete, its read stops and frees the thread.
    // The first read had cold caches, so the time that is short enough has to be found.
    let (mut gone, mut limit) = (0, took / 8);
    while gone < 4 {
        assert!(!limit.is_zero(), "every response was complete at once");
        match tokio::time::timeout(limit, collect_messages(&mut grpc, request.clone())).await {
            Ok(_) => limit /= 2,
            Err(_) => gone += 1,
        }
    }
    let after = small().await;
    eprintln!("7 rows after 4 clients disconnected: {after:?}");
    assert!(after < Duration::from_secs(1), "{after:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_aggregate_functions_are_refused_without_delaying_reads() {
    let (_cluster, client, grpc) = start().await;
    client.put("k", "v").await.unwrap();
    let functions: Vec<_> =
        (0..250_000).map(|n| format!("p{}.{:04}", n / 10_000, n % 10_000)).collect();
    let asked: Vec<_> = (0..2)
        .map(|_| {
            let mut grpc = grpc.clone();
            let functions = functions.clone();
            let request = AggregateRequest { figures: functions, ..AggregateRequest::default() };
            tokio::spawn(async move { grpc.aggregate(request).await.map(|_| ()) })
        })
        .collect();
    let mut longest = Duration::ZERO;
    while asked.iter().any(|asked| !asked.is_finished()) {
        let started = Instant::now();
        grpc.clone().get(GetRequest { key: "k".into(), ..Default::default() }).await.unwrap();
        longest = longest.max(started.elapsed());
    }
    for asked in asked {
        assert_eq!(asked.await.unwrap().unwrap_err().code(), Code::InvalidArgument);
    }
    assert!(longest < Duration::from_secs(1), "a get took {longest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_responses_are_split_and_streams_that_are_not_read_abort() {
    const ROWS: u32 = 300;
    let (_cluster, client, mut grpc) = start().await;
    for n in 0..ROWS {
        let name = format!("{n:05}{}", "n".repeat(30_000));
        client.put(format!("k{n}"), format!("{{\"name\":\"{name}\"}}")).await.unwrap();
    }
    // 9 MB of names, in messages within the default size limit of gRPC clients.
    let request = AggregateRequest {
        figures: vec!["count".to_owned()],
        group_by: vec!["json:name".to_owned()],
        ..AggregateRequest::default()
    };
    let mut messages = grpc.aggregate(request.clone()).await.unwrap().into_inner();
    let mut groups = 0;
    while let Some(message) = messages.message().await.unwrap() {
        if let Some(Part::Groups(part)) = message.part {
            groups += part.groups.len();
        }
    }
    assert_eq!(groups, ROWS as usize);

    let mut response = grpc.aggregate(request).await.unwrap().into_inner();
    let mut pages = grpc.scan(ScanRequest::default()).await.unwrap().into_inner();
    assert!(
        response.message().await.unwrap().is_some() && pages.message().await.unwrap().is_some()
    );
    tokio::time::sleep(IDLE * 2).await;
    // The streams must end with an error, not like a complete response.
    let ended = loop {
        match response.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream of groups ended without an error"),
            Err(error) => break error,
        }
    };
    assert_eq!(ended.code(), Code::Aborted, "{ended}");
    let ended = loop {
        match pages.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the scan ended without an error"),
            Err(error) => break error,
        }
    };
    assert_eq!(ended.code(), Code::Aborted, "{ended}");
    assert!(ended.message().contains("nothing was read"), "{ended}");
}
