//! Identities of repeated writes, and errors of writes with an unknown outcome.

use crate::scripted::{Received, Reply, Scripted, done, error, range, retry_after};
use isotherm_client::ErrorKind;
use isotherm_proto::internal::error::Code;
use std::sync::atomic::Ordering;

async fn one_range(script: impl FnMut(usize, &Received) -> Reply + Send + 'static) -> Scripted {
    Scripted::start(vec![range(1, "", "", 1)], script).await
}

/// Session number and sequence number of every write that the nodes received.
fn identities(cluster: &Scripted) -> Vec<(u64, u64)> {
    let identity = |a: &Received| (a.write().session_number, a.write().seq);
    cluster.state.received().iter().map(identity).collect()
}

#[tokio::test]
async fn write_with_an_unknown_outcome_is_repeated_with_its_identity() {
    let cluster = one_range(|n, received| match n {
        0 => Reply::HangUp,
        1 => Reply::Silence,
        2 => error(Code::Indeterminate),
        _ => done(received, 2000),
    })
    .await;
    assert_eq!(cluster.client.put("k", "v").await.unwrap().get(), 2000);
    assert_eq!(identities(&cluster), [(1, 1); 4]);
    let issued: Vec<_> = cluster.state.received().iter().map(|a| a.write().issued_at).collect();
    assert!(issued.iter().all(|issued_at| *issued_at == issued[0] && *issued_at > 0));
}

#[tokio::test]
async fn write_that_was_only_refused_is_definite() {
    for (code, kind) in [(Code::NotLeader, ErrorKind::Unavailable), (Code::Busy, ErrorKind::Busy)] {
        // The fifth pause would end after the time limit.
        let cluster =
            one_range(move |n, _| retry_after(code, if n < 4 { 0 } else { 60_000 })).await;
        let refused = cluster.client.put("k", "v").await.unwrap_err();
        assert!(refused.is_definite());
        assert_eq!((refused.kind, cluster.state.received().len()), (kind, 5));
    }
}

#[tokio::test]
async fn internal_error_leaves_the_outcome_of_a_write_unknown() {
    for code in [Code::Internal, Code::Unspecified] {
        let cluster = one_range(move |_, _| error(code)).await;
        let open = cluster.client.put("k", "v").await.unwrap_err();
        assert_eq!(open.kind, ErrorKind::Indeterminate, "{code:?}");
    }
}

#[tokio::test]
async fn refusal_after_an_unknown_outcome_is_indeterminate() {
    for refusal in [Code::NotLeader, Code::Expired, Code::Stale, Code::DiskFull, Code::Busy] {
        let cluster = one_range(move |n, _| match n {
            0 => Reply::HangUp,
            _ => error(refusal),
        })
        .await;
        cluster.shorten_timeout();
        let open = cluster.client.put("k", "v").await.unwrap_err();
        assert_eq!(open.kind, ErrorKind::Indeterminate, "after {refusal:?}");
        assert!(identities(&cluster).iter().all(|identity| *identity == (1, 1)));
    }
}

#[tokio::test]
async fn expired_first_attempt_is_repeated_with_a_newer_issued_at() {
    let cluster = one_range(|n, received| match n {
        0 => error(Code::Expired),
        _ => done(received, 2000),
    })
    .await;
    cluster.client.put("k", "v").await.unwrap();
    let received = cluster.state.received();
    assert_eq!(identities(&cluster), [(1, 1); 2]);
    assert!(received[1].write().issued_at > received[0].write().issued_at);
}

#[tokio::test]
async fn write_to_a_starting_node_is_definite() {
    let cluster = one_range(|_, received| done(received, 2000)).await;
    cluster.shorten_timeout();
    cluster.state.is_starting.store(true, Ordering::SeqCst);
    let refused = cluster.client.put("k", "v").await.unwrap_err();
    assert_eq!(refused.kind, ErrorKind::Unavailable);
    assert!(cluster.state.received().is_empty());
    cluster.restore_timeout();
    cluster.state.is_starting.store(false, Ordering::SeqCst);
    cluster.client.put("k", "v").await.unwrap();
}

#[tokio::test]
async fn lowest_outstanding_seq_waits_for_the_oldest_open_write() {
    let cluster = one_range(|_, received| match received.write().ops[0].key.as_ref() {
        b"silent" => Reply::Silence,
        _ => done(received, 2000),
    })
    .await;
    let client = &cluster.client;
    client.put("first", "v").await.unwrap();
    cluster.shorten_timeout();
    let others = async {
        while !cluster.state.received().iter().any(|a| a.write().seq == 2) {
            tokio::task::yield_now().await;
        }
        client.put("third", "v").await.unwrap();
        client.put("fourth", "v").await.unwrap();
    };
    let (open, ()) = tokio::join!(client.put("silent", "v"), others);
    assert_eq!(open.unwrap_err().kind, ErrorKind::Indeterminate);
    client.put("fifth", "v").await.unwrap();
    let lowest = |seq| {
        let received = cluster.state.received();
        received.iter().rfind(|a| a.write().seq == seq).unwrap().write().lowest_outstanding_seq
    };
    assert_eq!([lowest(1), lowest(2), lowest(3), lowest(4), lowest(5)], [1, 2, 2, 2, 5]);
}

#[tokio::test]
async fn malformed_result_of_a_write_is_indeterminate() {
    let cluster = one_range(|_, received| {
        let mut doubled = received.clone();
        if let isotherm_proto::internal::range_request::Body::Write(write) = &mut doubled.body {
            write.ops.push(write.ops[0].clone());
        }
        done(&doubled, 2000)
    })
    .await;
    assert!(!cluster.client.put("k", "v").await.unwrap_err().is_definite());
}

#[tokio::test]
async fn invalid_input_is_refused_without_a_request() {
    use isotherm_types::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
    let cluster = one_range(|_, received| done(received, 2000)).await;
    let client = &cluster.client;
    let kind = |refused: Result<_, isotherm_client::ClientError>| refused.unwrap_err().kind;
    assert_eq!(kind(client.put("", "v").await), ErrorKind::Invalid);
    let (key, value) = (vec![b'k'; KEY_BYTES_MAX + 1], vec![b'v'; VALUE_BYTES_MAX + 1]);
    assert_eq!(kind(client.put(key, "v").await), ErrorKind::TooLarge);
    assert_eq!(kind(client.put("k", value).await), ErrorKind::TooLarge);
    assert!(cluster.state.received().is_empty());
}
