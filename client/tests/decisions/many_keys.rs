//! Reads of several keys: one request for each range, and all at one timestamp.

use crate::scripted::{PATIENCE, Received, Reply, Scripted, epoch_mismatch, error, found, range};
use futures::future::join;
use isotherm_client::{ErrorKind, Key, Timestamp};
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{self as pb, range_request, range_response};
use std::collections::BTreeSet;

const KEYS: [&str; 5] = ["a", "x", "b", "y", "a"];

fn two_ranges() -> Vec<pb::Descriptor> {
    vec![range(1, "", "m", 2), range(2, "m", "", 2)]
}

/// The keys and the timestamp of a request.
fn asked(request: &Received) -> (Vec<Key>, u64) {
    match &request.body {
        range_request::Body::ReadMany(read) => (read.keys.clone(), read.at),
        _ => (vec![request.read().key.clone()], request.read().at.unwrap()),
    }
}

/// Each key is its own value.
fn row(key: Key) -> pb::PointResult {
    pb::PointResult { found: true, value: key, ts: 5, ..Default::default() }
}

/// The rows of at most `count` of the first keys.
fn rows(request: &Received, count: usize) -> Reply {
    let rows = asked(request).0.into_iter().take(count).map(row).collect();
    Reply::Body(range_response::Body::ReadMany(pb::PointResults { rows }))
}

/// Reads [`KEYS`], and checks their rows and that all requests had one timestamp.
async fn read_all(cluster: &Scripted) {
    let rows = cluster.client.get_many(KEYS.map(Key::from).into(), None).await.unwrap();
    let values: Vec<_> = rows.into_iter().map(|row| row.unwrap().value).collect();
    assert_eq!(values, KEYS);
    let received = cluster.state.received();
    let timestamps: BTreeSet<u64> = received.iter().map(|request| asked(request).1).collect();
    assert_eq!(timestamps.len(), 1, "{received:?}");
}

#[tokio::test]
async fn keys_of_a_range_share_a_request_and_are_divided_again_after_a_split() {
    let cluster = Scripted::start(vec![range(1, "", "", 1)], |_, request| match request.version {
        1 => epoch_mismatch(two_ranges()),
        _ => rows(request, usize::MAX),
    })
    .await;
    read_all(&cluster).await;
    // A set, because the request for a later range is repeated if it takes long.
    let received = cluster.state.received();
    let requests: BTreeSet<(u64, Vec<u8>)> =
        received.iter().map(|request| (request.range, asked(request).0.concat())).collect();
    let expected = [(1, b"axbya".to_vec()), (1, b"aba".to_vec()), (2, b"xy".to_vec())];
    assert_eq!(requests, BTreeSet::from(expected));
}

#[tokio::test]
async fn keys_that_did_not_fit_into_a_response_are_requested_again() {
    read_all(&Scripted::start(two_ranges(), |_, request| rows(request, 1)).await).await;
}

#[tokio::test]
async fn row_does_not_wait_for_a_later_range_that_is_unavailable() {
    let (cluster, mut requests) = Scripted::by_hand(two_ranges()).await;
    // Only ranges with a known route are read ahead.
    for key in ["a", "x"] {
        let answer = async { requests.take().await.answer(found("v", 5)) };
        join(cluster.client.get(key), answer).await.0.unwrap();
    }
    let keys = vec!["a".into(), "x".into()];
    let mut reader = cluster.client.read_rows(keys, Some(Timestamp(9)), None);
    let answer_only_the_first = async {
        for request in [requests.take().await, requests.take().await] {
            if request.received.range == 1 {
                let reply = rows(&request.received, 1);
                request.answer(reply);
            }
        }
    };
    let first = tokio::time::timeout(PATIENCE, join(reader.next(), answer_only_the_first)).await;
    assert_eq!(first.unwrap().0.unwrap().flatten().unwrap().value, "a");

    // When its key is next, the range is asked again until its error is final.
    let refuse = async {
        requests.take().await.answer(error(Code::Unavailable));
        requests.take().await.answer(error(Code::SnapshotTooOld));
    };
    let (second, ()) = join(reader.next(), refuse).await;
    assert_eq!(second.unwrap_err().kind, ErrorKind::SnapshotTooOld);
}
