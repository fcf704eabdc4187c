//! `Transact`, on the keys `!` and `~`, which are in different ranges.

use super::{error_info, start};
use crate::common::{client, ranges};
use bytes::Bytes;
use isotherm_client::Action;
use isotherm_client::values::ValueOp;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::check_operation::Expected;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_proto::v1::transact_operation::Kind;
use isotherm_proto::v1::transact_result::Kind as Done;
use tonic::transport::Channel;

pub(super) fn request(kinds: Vec<Kind>) -> pb::TransactRequest {
    let operations = kinds.into_iter().map(|kind| pb::TransactOperation { kind: Some(kind) });
    pb::TransactRequest { operations: operations.collect(), ..Default::default() }
}

pub(super) fn put(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Kind {
    Kind::Put(pb::PutWrite { key: key.into(), value: value.into(), ttl_ms: None })
}

fn add(key: &'static str, amount: i64) -> Kind {
    Kind::Add(pb::AddOperation { key: key.into(), amount, min: Some(0), ..Default::default() })
}

fn check(key: &'static str, expected: Expected) -> Kind {
    Kind::Check(pb::CheckOperation { key: key.into(), expected: Some(expected) })
}

fn increment(key: &'static str, amount: i64) -> Kind {
    Kind::Increment(pb::IncrementWrite { key: key.into(), amount, ttl_ms: None })
}

fn cas(key: &'static str, expected: Option<&'static str>, value: Option<&'static str>) -> Kind {
    let (expected, value) = (expected.map(Bytes::from), value.map(Bytes::from));
    Kind::CompareAndSet(pb::CompareAndSetWrite { key: key.into(), expected, value, ttl_ms: None })
}

fn remove_version(key: &'static str, ts: u64) -> Kind {
    Kind::Remove(pb::DeleteWrite { key: key.into(), written_at: Some(ts) })
}

async fn both(kv: &mut KvClient<Channel>, at: Option<u64>) -> Vec<Bytes> {
    let read = kv.get_many(pb::GetManyRequest { keys: vec!["!".into(), "~".into()], at }).await;
    read.unwrap().into_inner().values.into_iter().map(|row| row.value).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn result_without_a_type_is_never_an_encoded_hash() {
    let (cluster, mut nodes) = start().await;
    let (direct, kv) = (client(&cluster), &mut nodes[0]);
    let set = ValueOp::HashSet { fields: vec![("a".into(), "1".into())], only_new: false };
    direct.execute(Action::value_op("hash", set), None).await.unwrap();
    let encoded = direct.get("hash").await.unwrap().unwrap().value;
    direct.put("text", encoded.clone()).await.unwrap();
    for (key, shown) in [("hash", None), ("text", Some(encoded))] {
        let is_right = |met: &pb::CompareAndSetResponse| {
            !met.applied && met.current == shown && met.current_forgotten == shown.is_none()
        };
        let one = pb::CompareAndSetRequest { key: key.into(), ..Default::default() };
        let met = kv.compare_and_set(one).await.unwrap().into_inner();
        assert!(is_right(&met), "{key}: {met:?}");

        let write = pb::CompareAndSetWrite { key: key.into(), ..Default::default() };
        let writes =
            vec![pb::BatchWrite { kind: Some(pb::batch_write::Kind::CompareAndSet(write)) }];
        let batch = kv.batch(pb::BatchRequest { writes, ..Default::default() }).await;
        let outcome = batch.unwrap().into_inner().outcomes.remove(0).kind;
        assert!(
            matches!(&outcome, Some(pb::write_outcome::Kind::CompareAndSet(met)) if is_right(met)),
            "{key}: {outcome:?}"
        );

        let get = Kind::Get(pb::GetOperation { key: key.into() });
        let replaced = kv.transact(request(vec![get, put(key, "new")])).await.unwrap().into_inner();
        let found = |value| Done::Get(pb::GetResult { found: true, value });
        assert_eq!(replaced.results[0].kind, Some(shown.map_or(Done::Forgotten(true), found)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_across_ranges_is_applied_at_one_timestamp_and_once() {
    let (cluster, mut nodes) = start().await;
    for range in ranges(&client(&cluster)).await {
        let span = range.descriptor.span;
        assert!(!(span.contains(b"!") && span.contains(b"~")), "{span:?}");
    }
    let open = request(vec![check("!", Expected::Absent(true)), put("!", "0"), put("~", "10")]);
    let open = pb::TransactRequest { skip_results: true, ..open };
    let opened = nodes[0].transact(open).await.unwrap().into_inner();
    assert!(opened.committed && opened.results.is_empty(), "{opened:?}");

    let transfer = |id: u8| pb::TransactRequest {
        request_id: vec![id; 16].into(),
        request_since: Some(opened.ts),
        ..request(vec![add("!", 10), add("~", -10)])
    };
    let first = nodes[0].transact(transfer(1)).await.unwrap().into_inner();
    let sum = |value| pb::TransactResult {
        kind: Some(Done::Increment(pb::IncrementResponse { ts: first.ts, value })),
    };
    assert_eq!(first.results, [sum(10), sum(0)], "{first:?}");
    for node in &mut nodes {
        assert_eq!(node.transact(transfer(1)).await.unwrap().into_inner(), first);
    }
    assert_eq!(both(&mut nodes[1], Some(first.ts - 1)).await, ["0", "10"]);
    assert_eq!(both(&mut nodes[1], Some(first.ts)).await, ["10", "0"]);

    let failed = nodes[1].transact(transfer(2)).await.unwrap().into_inner();
    let guard = pb::FailedGuard {
        position: 1,
        key: "~".into(),
        reason: pb::GuardReason::BelowMin.into(),
        seen: None,
    };
    assert_eq!(
        without_seen(failed),
        pb::TransactResponse { failed_guard: Some(guard.clone()), ..Default::default() }
    );
    let get = Kind::Get(pb::GetOperation { key: "~".into() });
    let refill = request(vec![check("!", Expected::WrittenAt(first.ts)), add("~", 50), get]);
    let refilled = nodes[2].transact(refill).await.unwrap().into_inner();
    assert!(refilled.committed, "{refilled:?}");
    assert_eq!(
        refilled.results[2].kind,
        Some(Done::Get(pb::GetResult { found: true, value: "50".into() }))
    );
    // The failure is the outcome of that request, although its guard would hold now.
    let repeated = nodes[2].transact(transfer(2)).await.unwrap().into_inner();
    assert_eq!(repeated.failed_guard, Some(guard));
    assert_eq!(both(&mut nodes[0], None).await, ["10", "50"]);
}

/// The first key is in the range of `!`, or in that of `~`, which fails.
#[tokio::test(flavor = "multi_thread")]
async fn failed_increment_or_condition_cancels_its_whole_transaction() {
    use pb::GuardReason::{Absent, Changed, Exists, NotANumber, Overflow};
    let (_cluster, mut nodes) = start().await;
    let kv = &mut nodes[0];
    let open = request(vec![put("~", "12.50"), put("~max", i64::MAX.to_string())]);
    let opened = kv.transact(open).await.unwrap().into_inner().ts;
    for (failing, reason) in [
        (increment("~", -5), NotANumber),
        (increment("~max", 1), Overflow),
        (cas("~", Some("20"), Some("15")), Changed),
        (cas("~", None, Some("15")), Exists),
        (cas("~none", Some("20"), None), Absent),
        (remove_version("~", opened - 1), Changed),
    ] {
        for first in ["!", "~shop"] {
            let one =
                request(vec![cas(first, None, Some("0")), increment(first, 5), failing.clone()]);
            let many = pb::TransactManyRequest { transactions: vec![one.clone()] };
            let mut outcomes = kv.transact_many(many.clone()).await.unwrap().into_inner().outcomes;
            let mut each = kv.transact_each(many).await.unwrap().into_inner();
            outcomes.extend(each.message().await.unwrap().unwrap().outcomes);
            let mut responses = vec![kv.transact(one).await.unwrap().into_inner()];
            for outcome in outcomes {
                let Some(pb::transact_outcome::Kind::Response(response)) = outcome.kind else {
                    panic!("{outcome:?}")
                };
                responses.push(response);
            }
            let guards = responses
                .into_iter()
                .map(|one| one.failed_guard.map(|guard| (guard.position, guard.reason())));
            assert_eq!(Vec::from_iter(guards), [Some((2, reason)); 3], "{first}: {failing:?}");
            let got = kv.get(pb::GetRequest { key: first.into(), ..Default::default() }).await;
            assert!(!got.unwrap().into_inner().found, "{first}: {failing:?}");
        }
    }

    let holding = vec![
        cas("!", None, Some("1")),
        remove_version("~max", opened),
        increment("!", 2),
        cas("~", Some("12.50"), None),
    ];
    let done = kv.transact(request(holding)).await.unwrap().into_inner();
    let ts = done.ts;
    let applied =
        Done::CompareAndSet(pb::CompareAndSetResponse { ts, applied: true, ..Default::default() });
    let expected = [
        applied.clone(),
        Done::Remove(pb::DeleteResponse { ts, existed: true }),
        Done::Increment(pb::IncrementResponse { ts, value: 3 }),
        applied,
    ];
    assert_eq!(Vec::from_iter(done.results.into_iter().filter_map(|one| one.kind)), expected);
    assert_eq!(both(kv, None).await, ["3", ""]);
}

/// What a guard saw depends on whether an earlier add is resolved yet.
fn without_seen(mut response: pb::TransactResponse) -> pb::TransactResponse {
    response.failed_guard.iter_mut().for_each(|guard| guard.seen = None);
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_that_is_malformed_or_beyond_a_limit_writes_nothing() {
    let (_cluster, mut nodes) = start().await;
    let kv = &mut nodes[0];
    let with = |more: Vec<Kind>| request([vec![put("!", "1"), put("~", "1")], more].concat());
    let keys = |count: usize| (0..count).map(|n| put(format!("k{n}"), "")).collect::<Vec<_>>();
    let no_time = Kind::Put(pb::PutWrite { key: "k".into(), value: "v".into(), ttl_ms: Some(0) });
    let mut unknown = with(Vec::new());
    unknown.operations.push(pb::TransactOperation { kind: None });
    for (what, wrong, reason) in [
        ("keys", with(keys(999)), "TOO_LARGE"),
        ("operations", with(vec![add("n", 1); 1999]), "TOO_LARGE"),
        ("bytes", with(vec![put("k", vec![0_u8; 1 << 20]); 2]), "TOO_LARGE"),
        ("long key", with(vec![put("k".repeat(4097), "")]), "TOO_LARGE"),
        ("empty key", with(vec![put("", "")]), "INVALID"),
        ("time to live", with(vec![no_time]), "INVALID"),
        ("empty check", with(vec![check("k", Expected::Absent(false))]), "INVALID"),
        ("unknown kind", unknown, "INVALID"),
        ("no operation", request(Vec::new()), "INVALID"),
        (
            "no request_since",
            pb::TransactRequest { request_id: vec![1; 16].into(), ..with(Vec::new()) },
            "INVALID",
        ),
        ("conditional writes", with(vec![cas("k", None, None); 1000]), "TOO_LARGE"),
    ] {
        let refused = kv.transact(wrong).await.expect_err(what);
        assert_eq!(error_info(&refused), (reason.to_owned(), "no".to_owned()), "{what}: {refused}");
        assert_eq!(both(kv, None).await, ["", ""], "{what}");
    }
    assert!(kv.transact(with(keys(998))).await.unwrap().into_inner().committed);
    assert_eq!(both(kv, None).await, ["1", "1"]);
}
