//! Aggregates: every key counts exactly once, also when ranges change meanwhile.

use crate::scripted::{Reply, Scripted, range};
use isotherm_client::aggregate::{Fold, Query, QueryText};
use isotherm_client::{AggregateOptions, AggregateProgress, ClientError, ErrorKind};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{self as pb};
use isotherm_types::KeyRange;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

fn counting() -> QueryText {
    QueryText { functions: "count".into(), ..QueryText::default() }
}

fn span(start: &str, end: &str) -> pb::KeyRange {
    (&KeyRange::new(start.to_owned(), end.to_owned()).unwrap()).into()
}

/// A response with `rows` rows in a span.
fn rows(start: &str, end: &str, rows: usize) -> pb::AggregateResponse {
    let query = Query::parse(&counting()).unwrap();
    let mut fold = Fold::new(&query);
    (0..rows).for_each(|_| fold.add(b"k", b"").unwrap());
    let partial = fold.finish().encode(&query).unwrap().into();
    pb::AggregateResponse { covered: vec![span(start, end)], partial, ..Default::default() }
}

fn refusal(
    range_id: u64,
    code: Code,
    leader_node: u64,
    descriptors: Vec<pb::Descriptor>,
) -> pb::AggregateResponse {
    let error = pb::Error { code: code.into(), leader_node, descriptors, ..Default::default() };
    let refusals = vec![pb::AggregateRefusal { range_id, error: Some(error) }];
    pb::AggregateResponse { refusals, ..Default::default() }
}

async fn start(
    ranges: Vec<pb::Descriptor>,
    script: impl FnMut(usize, u64, &pb::AggregateRequest) -> Vec<pb::AggregateResponse> + Send + 'static,
) -> Scripted {
    let cluster = Scripted::start(ranges, |_, _| Reply::Silence).await;
    *cluster.state.aggregate_script.lock().unwrap() = Some(Box::new(script));
    cluster
}

async fn count(cluster: &Scripted) -> Result<(u64, u64), ClientError> {
    let options = AggregateOptions { query: counting(), ..AggregateOptions::default() };
    cluster.client.aggregate(options).await.map(|done| (done.response.rows, done.repeated))
}

/// The node and the requested parts of every aggregate request.
fn parts(cluster: &Scripted) -> Vec<(u64, Vec<(u64, pb::KeyRange)>)> {
    let spans = |request: pb::AggregateRequest| {
        request.parts.into_iter().map(|part| (part.range_id, part.span.unwrap())).collect()
    };
    cluster.state.aggregates().into_iter().map(|(node, request)| (node, spans(request))).collect()
}

#[tokio::test]
async fn node_gets_one_request_for_all_ranges_that_it_leads() {
    let ranges = vec![range(1, "", "m", 1), range(2, "m", "", 1)];
    let cluster = start(ranges, |_, _, _| vec![rows("m", "", 3), rows("", "m", 4)]).await;
    assert_eq!(count(&cluster).await.unwrap(), (7, 0));
    assert_eq!(parts(&cluster), [(1, vec![(1, span("", "m")), (2, span("m", ""))])]);
}

#[tokio::test]
async fn rest_is_requested_from_the_new_leader_at_the_same_timestamp() {
    let cluster = start(vec![range(1, "", "", 1)], |number, node, _| match (number, node) {
        (0, 1) => vec![rows("", "g", 10), refusal(1, Code::NotLeader, 2, Vec::new())],
        (1, 2) => vec![rows("g", "", 5)],
        other => panic!("{other:?}"),
    })
    .await;
    assert_eq!(count(&cluster).await.unwrap(), (15, 1));
    assert_eq!(parts(&cluster)[1], (2, vec![(1, span("g", ""))]));
    let at: Vec<_> =
        cluster.state.aggregates().into_iter().map(|(_, request)| request.at).collect();
    assert_eq!(at[0], at[1]);
}

#[tokio::test]
async fn aggregate_continues_after_a_split() {
    let children = vec![range(1, "", "h", 2), range(2, "h", "", 2)];
    let script = move |number: usize, _: u64, request: &pb::AggregateRequest| match number {
        0 => vec![rows("", "c", 1), refusal(1, Code::EpochMismatch, 0, children.clone())],
        // One request or two: the leader of the child is not known yet.
        _ => request
            .parts
            .iter()
            .map(|part| match part.range_id {
                1 => rows("c", "h", 2),
                _ => rows("h", "", 3),
            })
            .collect(),
    };
    let cluster = start(vec![range(1, "", "", 1)], script).await;
    assert_eq!(count(&cluster).await.unwrap(), (6, 1));
    let mut again: Vec<_> =
        parts(&cluster).into_iter().skip(1).flat_map(|(_, parts)| parts).collect();
    again.sort_by_key(|(range, _)| *range);
    assert_eq!(again, [(1, span("c", "h")), (2, span("h", ""))]);
}

#[tokio::test]
async fn rest_is_requested_again_after_an_early_end_of_the_stream() {
    let cluster = start(vec![range(1, "", "", 1)], |number, _, _| match number {
        0 => vec![rows("", "c", 1)],
        _ => vec![rows("c", "", 2)],
    })
    .await;
    assert_eq!(count(&cluster).await.unwrap(), (3, 1));
}

#[tokio::test]
async fn incomplete_response_is_discarded() {
    let begun =
        || pb::AggregateResponse { covered: Vec::new(), has_more: true, ..rows("", "m", 4) };
    let cluster = start(vec![range(1, "", "", 1)], move |number, _, _| match number {
        0 => vec![begun()],
        _ => vec![begun(), rows("", "", 1)],
    })
    .await;
    assert_eq!(count(&cluster).await.unwrap(), (5, 1));
}

#[tokio::test]
async fn repeated_or_unrequested_spans_are_refused() {
    for (first, second) in [(("", "m"), ("a", "b")), (("", "m"), ("", "")), (("", ""), ("", ""))] {
        let ranges = vec![range(1, "", "", 1)];
        let script = move |_: usize, _: u64, _: &pb::AggregateRequest| {
            vec![rows(first.0, first.1, 1), rows(second.0, second.1, 1), rows("m", "", 1)]
        };
        let cluster = start(ranges, script).await;
        match count(&cluster).await {
            Err(error) => assert_eq!(error.kind, ErrorKind::Internal),
            // The first response completed the aggregate: the client does not read the second.
            Ok(counted) => assert_eq!((first, counted), (("", ""), (1, 0))),
        }
    }
}

#[tokio::test]
async fn aggregate_is_not_repeated_after_a_final_error() {
    let cluster = start(vec![range(1, "", "", 1)], |_, _, _| {
        vec![refusal(1, Code::SnapshotTooOld, 0, Vec::new())]
    })
    .await;
    assert_eq!(count(&cluster).await.unwrap_err().kind, ErrorKind::SnapshotTooOld);
    assert_eq!(cluster.state.aggregates().len(), 1);
    let bad = QueryText { functions: "median".into(), ..QueryText::default() };
    let options = AggregateOptions { query: bad, ..AggregateOptions::default() };
    assert_eq!(cluster.client.aggregate(options).await.unwrap_err().kind, ErrorKind::Invalid);
    assert_eq!(cluster.state.aggregates().len(), 1, "an invalid query must not be sent");
}

#[tokio::test]
async fn refused_aggregate_ends_within_the_timeout() {
    let cluster =
        start(vec![range(1, "", "", 1)], |_, _, _| vec![refusal(1, Code::Busy, 0, Vec::new())])
            .await;
    cluster.shorten_timeout();
    let begun = std::time::Instant::now();
    let error = count(&cluster).await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable);
    assert!(begun.elapsed() < std::time::Duration::from_secs(3));
}

#[tokio::test]
async fn ranges_that_are_redirected_in_turn_to_a_lost_leader_are_retried_with_pauses() {
    let ranges = vec![range(1, "", "m", 1), range(2, "m", "", 1)];
    let cluster = start(ranges, |number, node, request| {
        let refuse = |part: &pb::AggregatePart| match (number, node, part.range_id) {
            // From here on the ranges are requested from different nodes.
            (0, _, 1) => refusal(1, Code::Busy, 0, Vec::new()),
            (_, 1, range) => refusal(range, Code::NotLeader, 2, Vec::new()),
            (_, _, range) => refusal(range, Code::NotLeader, 0, Vec::new()),
        };
        // Keep-alive messages delay the follower: a connection is refused faster than a request is answered.
        let mut messages = vec![pb::AggregateResponse::default(); if node == 1 { 200 } else { 0 }];
        messages.extend(request.parts.iter().map(refuse));
        messages
    })
    .await;
    cluster.shorten_timeout();
    assert_eq!(count(&cluster).await.unwrap_err().kind, ErrorKind::Unavailable);
    // At most 14 pauses fit into the time limit. Each is followed by four rounds of two requests at most.
    let requests = cluster.state.aggregates().len();
    assert!((4..=120).contains(&requests), "{requests} requests");
}

#[tokio::test]
async fn aggregate_that_waits_on_a_node_is_reported_as_busy() {
    let waiting = pb::AggregateResponse { is_waiting: true, ..Default::default() };
    let cluster = start(vec![range(1, "", "", 1)], move |_, _, _| vec![waiting.clone()]).await;
    cluster.shorten_timeout();
    cluster.state.keep_aggregates_open.store(true, std::sync::atomic::Ordering::SeqCst);
    assert_eq!(count(&cluster).await.unwrap_err().kind, ErrorKind::Busy);
}

#[tokio::test]
async fn keep_alive_does_not_end_a_response_of_several_messages() {
    let begun = || pb::AggregateResponse { covered: Vec::new(), has_more: true, ..rows("", "", 4) };
    let cluster = start(vec![range(1, "", "", 1)], move |_, _, _| {
        let ping = pb::AggregateResponse::default;
        vec![ping(), begun(), ping(), begun(), ping(), rows("", "", 1)]
    })
    .await;
    assert_eq!(count(&cluster).await.unwrap(), (9, 0));
}

#[tokio::test]
async fn groups_of_aggregates_share_a_memory_budget() {
    let groups = |keys: std::ops::Range<u32>| {
        let text = QueryText { group_by: "prefix:9".into(), ..counting() };
        let query = Query::parse(&text).unwrap();
        let mut fold = Fold::new(&query);
        keys.for_each(|n| fold.add(format!("{n:09}").as_bytes(), b"").unwrap());
        fold.finish().encode(&query).unwrap()
    };
    let cluster = start(vec![range(1, "", "", 1)], move |_, _, _| {
        let (first, last) = (groups(0..2_000).into(), groups(2_000..5_000).into());
        let begun = pb::AggregateResponse { partial: first, has_more: true, ..Default::default() };
        vec![begun, pb::AggregateResponse { partial: last, ..rows("", "", 0) }]
    })
    .await;
    let aggregate = |memory: &Arc<Semaphore>| {
        let query = QueryText { group_by: "prefix:9".into(), ..counting() };
        let options = AggregateOptions { query, ..AggregateOptions::default() };
        cluster.client.aggregate_within(options, memory.clone(), |_| ())
    };
    const PLENTY: usize = 1 << 30;
    let plenty = Arc::new(Semaphore::new(PLENTY));
    let first = aggregate(&plenty).await.unwrap();
    let one = PLENTY - plenty.available_permits();
    assert!(one > 5_000 * 30, "{one} bytes for 5,000 groups");
    assert_eq!((first.rows, first.count()), (5_000, 5_000));
    assert_eq!(plenty.available_permits(), PLENTY, "all memory must be released");

    let enough_for_one = Arc::new(Semaphore::new(one + one / 2));
    let first = aggregate(&enough_for_one).await.unwrap();
    let error = aggregate(&enough_for_one).await.map(|_| ()).unwrap_err();
    assert_eq!(error.kind, ErrorKind::Busy, "not enough for a second one");
    drop(first);
    aggregate(&enough_for_one).await.unwrap();
}

#[tokio::test]
async fn parts_with_long_keys_are_sent_in_several_requests() {
    let key = |n: usize| format!("{n:05}{}", "k".repeat(4_000));
    let (count_of, last) = (2_400, 2_399);
    let ranges = (0..count_of).map(|n| {
        let start = if n == 0 { String::new() } else { key(n) };
        range(n as u64 + 1, &start, &if n == last { String::new() } else { key(n + 1) }, 1)
    });
    let cluster = start(ranges.collect(), |_, _, request| {
        let covered = request.parts.iter().map(|part| part.span.clone().unwrap()).collect();
        vec![pb::AggregateResponse { covered, ..rows("", "", request.parts.len()) }]
    })
    .await;
    let (rows, _) = count(&cluster).await.unwrap();
    assert_eq!(rows, count_of as u64);
    // In one request they would exceed the message limit.
    assert!(parts(&cluster).len() > 3, "{} requests", parts(&cluster).len());
}

/// Such a node sends no `found_fields`, and leaves out the rows that it cannot compare.
#[tokio::test]
async fn node_of_release_5_gets_the_second_rules_and_cannot_answer_a_condition() {
    let cluster = start(vec![range(1, "", "", 1)], |_, _, _| vec![rows("", "", 2)]).await;
    assert_eq!(count(&cluster).await.unwrap(), (2, 0));
    let query = QueryText { filter: "json:year != 2025".into(), ..counting() };
    let options = AggregateOptions { query, ..AggregateOptions::default() };
    let error = cluster.client.aggregate(options).await.unwrap_err();
    assert!(error.kind == ErrorKind::Unavailable && error.message.contains("release 5"), "{error}");
    let rules: Vec<_> =
        cluster.state.aggregates().into_iter().map(|(_, request)| request.rules).collect();
    assert_eq!(rules, [2, 2]);
}

#[tokio::test]
async fn caller_learns_nothing_of_a_timestamp_that_is_not_confirmed() {
    for is_confirmed in [true, false] {
        let script = |_: usize, _: u64, request: &pb::AggregateRequest| {
            vec![rows("", "", request.at as usize % 100)]
        };
        let cluster = start(vec![range(1, "", "", 1)], script).await;
        *cluster.state.confirms_early_timestamps.lock().unwrap() = Some(is_confirmed);
        let deadline = Instant::now() + Duration::from_secs(60);
        // A client takes a confirmed timestamp while it knows no node, or if the early one is slow.
        loop {
            let options = AggregateOptions { query: counting(), ..AggregateOptions::default() };
            let mut reported = Vec::new();
            let report = |progress: AggregateProgress| reported.push(progress.at);
            let done = cluster.client.aggregate_with(options, report).await.unwrap();
            assert_eq!((done.response.rows, reported), (done.at.get() % 100, vec![done.at]));
            let early = cluster.state.early_timestamp.load(Ordering::SeqCst);
            let is_early = done.at.get() == early;
            assert!(is_confirmed || !is_early, "the result is at {}", done.at);
            if early > 0 && is_early == is_confirmed {
                break;
            }
            assert!(Instant::now() < deadline, "no early timestamp is used");
        }
    }
}
