//! Writes that a program repeats with the same request id.

use super::{batch, error_info, start};
use bytes::Bytes;
use isotherm_client::{Client, ClientOptions};
use isotherm_proto::v1::{
    Applied, BatchRequest, BatchWrite, GetRequest, IncrementRequest, IncrementWrite, PutRequest,
    PutWrite, Reason, TimestampRequest, batch_write, write_outcome,
};
use tonic::Code;

#[tokio::test(flavor = "multi_thread")]
async fn write_with_a_request_id_is_applied_once_through_any_node() {
    let (_cluster, mut nodes) = start().await;
    let now = nodes[0].timestamp(TimestampRequest {}).await.unwrap().into_inner().ts;
    let (request_id, request_since) = (Bytes::from_static(&[7; 16]), Some(now));
    let once = |key: &'static str, amount| IncrementRequest {
        key: key.into(),
        amount,
        request_id: request_id.clone(),
        request_since,
        ttl_ms: None,
    };
    let first = nodes[0].increment(once("plain", 5)).await.unwrap().into_inner();
    let put = PutRequest {
        key: "plain".into(),
        value: "v".into(),
        request_id: request_id.clone(),
        request_since,
        ttl_ms: None,
    };
    for refused in [
        nodes[0].increment(once("plain", 6)).await.unwrap_err(),
        nodes[1].increment(once("plain too", 5)).await.unwrap_err(),
        nodes[2].put(put).await.unwrap_err(),
    ] {
        assert_eq!(error_info(&refused), ("INVALID".to_owned(), "no".to_owned()), "{refused}");
    }
    for node in &mut nodes {
        assert_eq!(node.increment(once("plain", 5)).await.unwrap().into_inner(), first);
    }
    let got = nodes[0].get(GetRequest { key: "plain".into(), ..Default::default() }).await.unwrap();
    assert_eq!(got.into_inner().value, "5", "a refused write was applied");
}

#[tokio::test(flavor = "multi_thread")]
async fn write_with_a_request_id_is_refused_if_it_could_be_a_late_retry() {
    let (_cluster, mut nodes) = start().await;
    let now = nodes[0].timestamp(TimestampRequest {}).await.unwrap().into_inner().ts;
    let late = |id: &[u8], since| IncrementRequest {
        key: "plain".into(),
        amount: 1,
        request_id: id.to_vec().into(),
        request_since: since,
        ttl_ms: None,
    };
    nodes[0].increment(late(&[4; 16], Some(now))).await.unwrap();
    // Since that write, the range no longer remembers much older results, so this may be a late repetition.
    let expired = nodes[0].increment(late(&[1; 16], Some(1))).await.unwrap_err();
    assert_eq!(expired.code(), Code::Aborted);
    assert_eq!(error_info(&expired), ("REQUEST_EXPIRED".to_owned(), "unknown".to_owned()));
    let future = nodes[0].increment(late(&[2; 16], Some(u64::MAX / 2))).await.unwrap_err();
    assert_eq!(error_info(&future).0, "TIMESTAMP_TOO_NEW");
    for (bytes, since) in [(15, Some(now)), (17, Some(now)), (0, Some(now)), (16, None)] {
        let refused = nodes[0].increment(late(&vec![3; bytes], since)).await.unwrap_err();
        assert_eq!(error_info(&refused).0, "INVALID", "{refused}");
    }
    let got = nodes[0].get(GetRequest { key: "plain".into(), ..Default::default() }).await.unwrap();
    assert_eq!(got.into_inner().value, "1", "a refused write was applied");
}

/// The attempts of each batch go through different nodes while its ranges are split and merged.
#[tokio::test(flavor = "multi_thread")]
async fn batch_with_a_request_id_is_applied_once_while_ranges_are_split() {
    const KEYS: u32 = 400;
    let (cluster, mut nodes) = start().await;
    let now = nodes[0].timestamp(TimestampRequest {}).await.unwrap().into_inner().ts;
    let options = ClientOptions { meta: cluster.meta_addresses(), ..ClientOptions::default() };
    let admin = Client::connect(options).unwrap();
    let key = |n: u32| format!("k{:03}", n * 7 % KEYS);
    let increments = |count: u32| {
        let incr = |n| IncrementWrite { key: key(n).into(), amount: 1, ttl_ms: None };
        batch((0..count).map(|n| batch_write::Kind::Increment(incr(n))).collect())
    };
    for round in 0..4_u32 {
        let with_id = |count| BatchRequest {
            request_id: [&[9; 15][..], &[round as u8]].concat().into(),
            request_since: Some(now),
            ..increments(count)
        };
        // To the ranges, this looks like an attempt of which only a part arrived.
        let part = nodes[0].batch(with_id(KEYS / 3)).await.unwrap().into_inner();
        assert!(part.complete, "{part:?}");
        admin.admin().split(format!("k{:03}", 50 + round * 90)).await.unwrap();
        let whole = nodes[1].batch(with_id(KEYS)).await.unwrap().into_inner();
        assert!(whole.complete, "{whole:?}");
        assert_eq!(
            whole.outcomes[..part.outcomes.len()],
            part.outcomes,
            "repeated writes must return their first outcome"
        );
        let again = nodes[2].batch(with_id(KEYS)).await.unwrap().into_inner();
        assert_eq!(again, whole);
        for outcome in &whole.outcomes {
            let Some(write_outcome::Kind::Increment(done)) = &outcome.kind else {
                panic!("{outcome:?}")
            };
            assert_eq!(done.value, i64::from(round) + 1);
        }
    }
    let with_id = |kind, id: &[u8], since| BatchRequest {
        request_id: id.to_vec().into(),
        request_since: since,
        ..batch(vec![kind])
    };
    let put =
        || batch_write::Kind::Put(PutWrite { key: key(0).into(), value: "v".into(), ttl_ms: None });
    // Another batch with the same id: the range of the changed write refuses all its writes.
    let id = [&[9; 15][..], &[0]].concat();
    let mut other = increments(KEYS);
    (other.request_id, other.request_since) = (id.into(), Some(now));
    let by_two = |key: &'static str| {
        let write = IncrementWrite { key: key.into(), amount: 2, ttl_ms: None };
        BatchWrite { kind: Some(batch_write::Kind::Increment(write)) }
    };
    other.writes[0] = by_two("k000");
    other.writes.push(by_two("k000 beyond"));
    let response = nodes[0].batch(other).await.unwrap().into_inner();
    let Some(write_outcome::Kind::Failure(refused)) = &response.outcomes[0].kind else {
        panic!("{response:?}")
    };
    assert_eq!((refused.reason(), refused.applied()), (Reason::Invalid, Applied::No));
    let got =
        nodes[1].get(GetRequest { key: "k000 beyond".into(), ..Default::default() }).await.unwrap();
    assert!(!got.into_inner().found);
    let expired = nodes[0].batch(with_id(put(), &[1; 16], Some(1))).await.unwrap_err();
    assert_eq!(error_info(&expired).0, "REQUEST_EXPIRED", "{expired}");
    let future = nodes[0].batch(with_id(put(), &[2; 16], Some(u64::MAX / 2))).await.unwrap_err();
    assert_eq!(error_info(&future).0, "TIMESTAMP_TOO_NEW", "{future}");
    for malformed in [with_id(put(), &[3; 5], Some(now)), with_id(put(), &[3; 16], None)] {
        let refused = nodes[0].batch(malformed).await.unwrap_err();
        assert_eq!(error_info(&refused).0, "INVALID", "{refused}");
    }
    let got = nodes[0].get(GetRequest { key: key(0).into(), ..Default::default() }).await.unwrap();
    assert_eq!(got.into_inner().value, "4", "a refused write was applied");
}
