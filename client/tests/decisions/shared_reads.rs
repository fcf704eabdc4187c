//! Concurrent reads of a key share requests. Only a read that allows it gets the result of an earlier one.

use crate::scripted::{
    Open, Requests, Scripted, done, epoch_mismatch, found, not_leader, point, range,
};
use futures::FutureExt;
use futures::future::join;
use isotherm_client::{Bytes, ErrorKind, Timestamp};
use isotherm_proto::internal::PointResult;
use std::pin::Pin;
use std::time::Duration;

/// Starts a cluster and a read of `k`. While the request of that read is open, further ones gather.
async fn start() -> (Scripted, Requests, Open) {
    let (cluster, mut requests) = Scripted::by_hand(vec![range(1, "", "", 1)]).await;
    let client = cluster.client.clone();
    tokio::spawn(async move { client.get("k").await });
    let first = requests.take().await;
    (cluster, requests, first)
}

/// Lets a read join its request. Reads that begin without an `await` between them join the same one.
fn begin<F: Future>(read: F) -> Pin<Box<F>> {
    let mut read = Box::pin(read);
    assert!(read.as_mut().now_or_never().is_none());
    read
}

#[tokio::test]
async fn read_after_an_acknowledged_write_joins_no_request_that_was_sent() {
    // For the negative control.
    isotherm_types::enable_fault_switches();
    let (cluster, mut requests, first) = start().await;
    let earlier = [begin(cluster.client.get("k")), begin(cluster.client.get("k"))];
    let shared = requests.take().await;
    assert_eq!(shared.received.read().readers, 2);
    let acknowledge = async {
        let write = requests.take().await;
        let reply = done(&write.received, 2000);
        write.answer(reply);
    };
    join(cluster.client.put("k", "new"), acknowledge).await.0.unwrap();

    let later = begin(cluster.client.get("k"));
    first.answer(found("old", 5));
    shared.answer(found("old", 5));
    tokio::spawn(async move { requests.take().await.answer(found("new", 2000)) });
    assert_eq!(later.await.unwrap().unwrap().value, "new");
    for read in earlier {
        assert_eq!(read.await.unwrap().unwrap().value, "old");
    }
}

#[tokio::test]
async fn shared_request_outlives_readers_that_are_cancelled_or_time_out() {
    let (cluster, mut requests, _first) = start().await;
    let client = &cluster.client;
    // The reader that begins the request is gone before it is sent.
    let (cancelled, patient) = (begin(client.get("k")), begin(client.get("k")));
    drop(cancelled);
    requests.take().await.answer(found("v", 5));
    assert_eq!(patient.await.unwrap().unwrap().value, "v");

    // It has a shorter timeout, and another one is cancelled later.
    let hasty = client.read_for("k".into(), 1, Duration::from_millis(100));
    let (hasty, cancelled) = (begin(hasty), begin(client.get("k")));
    let patient = begin(client.get("k"));
    let shared = requests.take().await;
    assert_eq!(shared.received.read().readers, 3);
    drop(cancelled);
    assert_eq!(hasty.await.unwrap_err().kind, ErrorKind::Unavailable);
    shared.answer(found("w", 6));
    assert_eq!(patient.await.unwrap().unwrap().value, "w");
}

#[tokio::test]
async fn read_at_a_timestamp_gets_its_own_row_beside_shared_reads() {
    let (cluster, mut requests, _first) = start().await;
    let client = &cluster.client;
    let newest = [begin(client.get("k")), begin(client.get("k"))];
    let past = join(client.get_at("k", Timestamp(7)), client.get_at("k", Timestamp(3)));
    let answer = async {
        for _ in 0..3 {
            let request = requests.take().await;
            let read = request.received.read();
            let reply = match (read.at, read.readers) {
                (None, 2) => found("new", 9),
                (Some(7), 0) => found("old", 5),
                (Some(3), 0) => point(PointResult::default()),
                other => panic!("{other:?}"),
            };
            request.answer(reply);
        }
    };
    let ((older, absent), ()) = join(past, answer).await;
    assert_eq!(older.unwrap().unwrap().value, "old");
    assert_eq!(absent.unwrap(), None);
    for read in newest {
        assert_eq!(read.await.unwrap().unwrap().value, "new");
    }
}

#[tokio::test]
async fn unchanged_value_is_that_of_the_version_that_the_request_named() {
    let (cluster, mut requests, _first) = start().await;
    let large = |byte: u8| Bytes::from(vec![byte; 1000]);
    let version = |value: Bytes, ts: u64, index: u32| PointResult {
        found: true,
        value,
        ts,
        index,
        ..PointResult::default()
    };
    let unchanged = |ts: u64, index: u32| PointResult {
        is_unchanged: true,
        ..version(Bytes::new(), ts, index)
    };
    // The version that the request must name, its response, and the result.
    for (named, response, expected) in [
        ((0, 0), version(large(1), 5, 1), Some(large(1))),
        ((5, 1), unchanged(5, 1), Some(large(1))),
        // An older leader ignores the version.
        ((5, 1), version(large(1), 5, 1), Some(large(1))),
        // The key is deleted and created again.
        ((5, 1), PointResult::default(), None),
        ((0, 0), version(large(2), 8, 0), Some(large(2))),
        ((8, 0), version(large(3), 9, 2), Some(large(3))),
        ((9, 2), unchanged(9, 2), Some(large(3))),
    ] {
        let read = begin(cluster.client.get("k"));
        let request = requests.take().await;
        let sent = request.received.read();
        assert_eq!((sent.known_ts, sent.known_index), named);
        request.answer(point(response));
        assert_eq!(read.await.unwrap().map(|row| row.value), expected, "after {named:?}");
    }
}

#[tokio::test]
async fn shared_request_follows_a_new_leader_and_a_split() {
    let (cluster, mut requests, _first) = start().await;
    let reads = [begin(cluster.client.get("k")), begin(cluster.client.get("k"))];
    requests.take().await.answer(not_leader(2));
    let redirected = requests.take().await;
    assert_eq!(redirected.received.node, 2);
    redirected.answer(epoch_mismatch(vec![range(1, "", "g", 2), range(2, "g", "", 2)]));
    let last = requests.take().await;
    assert_eq!((last.received.range, last.received.read().readers), (2, 2));
    last.answer(found("v", 5));
    for read in reads {
        assert_eq!(read.await.unwrap().unwrap().value, "v");
    }
}

#[tokio::test]
async fn response_that_outlasts_the_staleness_bound_is_not_used_again() {
    const BOUND: Duration = Duration::from_millis(100);
    const HOUR: Duration = Duration::from_secs(3600);
    let (cluster, mut requests) = Scripted::by_hand(vec![range(1, "", "", 1)]).await;
    let client = &cluster.client;
    tokio::spawn(async move {
        let slow = requests.take().await;
        tokio::time::sleep(BOUND).await;
        slow.answer(found("first", 5));
        requests.take().await.answer(found("second", 6));
        requests.take().await.answer(found("third", 7));
    });
    for (bound, value) in [(BOUND, "first"), (HOUR, "first"), (BOUND, "second"), (HOUR, "second")] {
        assert_eq!(client.get_recent("k", bound).await.unwrap().unwrap().value, value, "{bound:?}");
    }
    assert_eq!(client.get("k").await.unwrap().unwrap().value, "third");
}
