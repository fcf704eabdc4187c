//! Keys that expire. Reads name their timestamps, so nothing depends on how fast the test runs.

use super::{batch, error_info};
use crate::common::script::Script;
use crate::common::{channel, client, eventually};
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::batch_write::Kind;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use isotherm_types::Timestamp;
use isotherm_types::limits::TTL_MS_MAX;
use std::time::Duration;
use tonic::transport::Channel;

const WAIT: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

async fn start() -> (ProcessCluster, KvClient<Channel>) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    let address = cluster.process(Member::Node(0)).spec().listen;
    (cluster, KvClient::new(channel(address).await.unwrap()))
}

fn put(key: &'static str, ttl_ms: Option<u64>) -> pb::PutRequest {
    pb::PutRequest { key: key.into(), value: "5".into(), ttl_ms, ..Default::default() }
}

fn deadline(ts: u64, ttl_ms: u64) -> u64 {
    Timestamp::from_physical_ms(Timestamp(ts).physical_ms() + ttl_ms).get()
}

async fn scan(kv: &mut KvClient<Channel>, at: Option<u64>) -> Vec<pb::KeyValue> {
    let mut pages =
        kv.scan(pb::ScanRequest { at, ..Default::default() }).await.unwrap().into_inner();
    let mut rows = Vec::new();
    while let Some(page) = pages.message().await.unwrap() {
        rows.extend(page.rows);
    }
    rows
}

/// Writes six keys, one with each message that has a `ttl_ms`. Returns the errors of the four calls.
async fn write_each_kind(kv: &mut KvClient<Channel>, ttl_ms: u64) -> Vec<tonic::Status> {
    let (ttl_ms, value) = (Some(ttl_ms), || Some(bytes::Bytes::from("5")));
    let cas =
        pb::CompareAndSetRequest { key: "b".into(), value: value(), ttl_ms, ..Default::default() };
    let increment =
        pb::IncrementRequest { key: "c".into(), amount: 5, ttl_ms, ..Default::default() };
    let writes = vec![
        Kind::Put(pb::PutWrite { key: "!".into(), value: "5".into(), ttl_ms: Some(HOUR_MS) }),
        Kind::CompareAndSet(pb::CompareAndSetWrite {
            key: "y".into(),
            expected: None,
            value: value(),
            ttl_ms,
        }),
        Kind::Increment(pb::IncrementWrite { key: "z".into(), amount: 5, ttl_ms }),
    ];
    let mut errors = Vec::new();
    errors.extend(kv.put(put("a", ttl_ms)).await.err());
    errors.extend(kv.compare_and_set(cas).await.err());
    errors.extend(kv.increment(increment).await.err());
    errors.extend(kv.batch(batch(writes)).await.err());
    errors
}

#[tokio::test(flavor = "multi_thread")]
async fn every_write_sets_a_valid_ttl_and_refuses_a_bad_one() {
    let (_cluster, mut kv) = start().await;
    let expire = |ttl_ms| pb::ExpireRequest { key: "a".into(), ttl_ms, ..Default::default() };
    for bad in [0, TTL_MS_MAX + 1, u64::MAX] {
        let mut errors = write_each_kind(&mut kv, bad).await;
        errors.extend(kv.expire(expire(bad)).await.err());
        let reasons: Vec<_> = errors.iter().map(|error| error_info(error).0).collect();
        assert_eq!(reasons, ["INVALID"; 5], "{bad}: {errors:?}");
    }
    assert!(!kv.expire(expire(HOUR_MS)).await.unwrap().into_inner().existed);
    let rows = scan(&mut kv, None).await;
    assert!(rows.is_empty(), "{rows:?}");

    let errors = write_each_kind(&mut kv, HOUR_MS).await;
    let rows = scan(&mut kv, None).await;
    assert!(errors.is_empty() && rows.len() == 6, "{errors:?} {rows:?}");
    assert!(rows.iter().all(|row| row.expires_at == Some(deadline(row.ts, HOUR_MS))), "{rows:?}");

    let ttl = || pb::TtlRequest { key: "a".into() };
    let renewed = kv.expire(expire(TTL_MS_MAX)).await.unwrap().into_inner();
    let left = kv.ttl(ttl()).await.unwrap().into_inner();
    assert_eq!(left.expires_at, Some(deadline(renewed.ts, TTL_MS_MAX)));
    assert!((TTL_MS_MAX - HOUR_MS..=TTL_MS_MAX).contains(&left.ttl_ms()), "{left:?}");
    let request_since = Some(renewed.ts);
    let persist =
        pb::PersistRequest { key: "a".into(), request_id: vec![1; 16].into(), request_since };
    for _ in 0..2 {
        assert!(kv.persist(persist.clone()).await.unwrap().into_inner().had_deadline);
    }
    let never = pb::TtlResponse { found: true, ttl_ms: None, expires_at: None };
    assert_eq!(kv.ttl(ttl()).await.unwrap().into_inner(), never);
}

#[tokio::test(flavor = "multi_thread")]
async fn gets_scans_counts_and_indexes_agree_on_both_sides_of_a_deadline() {
    let (cluster, mut kv) = start().await;
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let run = |line: &str| {
        let output = script.run(&line.split(' ').collect::<Vec<_>>());
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output
    };
    kv.put(put("stays", None)).await.unwrap();
    run("index create total --fn sum");
    let shown = script.until(&["index", "show", "total"], |shown| !shown.out.contains("building"));
    assert_eq!(shown.json()[0]["state"], "ready", "{shown:?}");
    let written = kv.put(put("goes", Some(300))).await.unwrap().into_inner().ts;
    let (end, client) = (deadline(written, 300), client(&cluster));
    eventually(WAIT, async || match client.get("goes").await {
        Ok(None) => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    let now = client.timestamp().await.unwrap().get();
    for (at, rows) in [(written, 2_usize), (end - 1, 2), (end, 1), (now, 1)] {
        let got = kv
            .get(pb::GetRequest { key: "goes".into(), at: Some(at), ..Default::default() })
            .await
            .unwrap()
            .into_inner();
        assert_eq!((got.found, got.expires_at), (at < end, (at < end).then_some(end)), "{at}");
        assert_eq!(scan(&mut kv, Some(at)).await.len(), rows, "{at}, deadline {end}");
        for (figure, expected) in [("count", rows), ("sum", 5 * rows)] {
            for way in ["--explain", "--no-index"] {
                let total = run(&format!("aggregate --fn {figure} --at {at} {way}")).json();
                assert_eq!(total[figure], expected, "deadline {end}: {total}");
            }
        }
    }
    // The totals above may have been scanned.
    let by_index = |out: &str| out.contains(r#""by":"index""#) && !out.contains(r#""by":"scan""#);
    let total =
        script.until(&["aggregate", "--fn", "sum", "--explain"], |total| by_index(&total.out));
    assert!(by_index(&total.out) && total.json()["sum"] == 5, "{total:?}");
}
