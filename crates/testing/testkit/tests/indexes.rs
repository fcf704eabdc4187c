//! Indexes as users see them: what answers a total and why, definitions that do not fit the rows, and the public API.

use crate::common::script::Script;
use crate::common::{channel, client, eventually, metric};
use isotherm_client::Write;
use isotherm_proto::v1 as pb;
use isotherm_proto::v1::aggregate_response::Part;
use isotherm_proto::v1::indexes_client::IndexesClient;
use isotherm_proto::v1::kv_client::KvClient;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use serde_json::Value;
use std::time::Duration;
use tonic::Code;

const WAIT: Duration = Duration::from_secs(30);

/// One node with one range, and the given number of rows `row/NUMBER` with the value 2.
async fn start(rows: u32) -> (ProcessCluster, Script) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    run(&script, "config set scheduler.enabled false");
    let client = client(&cluster);
    for first in (0..rows).step_by(5_000) {
        let writes = (first..first + 5_000).map(|n| Write::put(format!("row/{n:06}"), "2"));
        client.write_all(writes.collect()).await.unwrap();
    }
    (cluster, script)
}

#[track_caller]
fn run(script: &Script, line: &str) -> Value {
    let output = script.run(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{line}: {output:?}");
    serde_json::from_str(&output.out).unwrap_or_default()
}

/// Creates an index, and returns its state at the end of the build.
fn create(script: &Script, name: &str, definition: &str) -> Value {
    run(script, &format!("index create {name} {definition}"));
    script.until(&["index", "show", name], |shown| !shown.out.contains("building")).json()[0]["state"].take()
}

/// How each range answered, and why.
fn ways(total: &Value) -> Vec<(&str, &str)> {
    let parts = total["parts"].as_array().unwrap().iter();
    parts.map(|part| (part["by"].as_str().unwrap(), part["why"].as_str().unwrap())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_says_what_answered_and_splits_need_no_build() {
    let (cluster, script) = start(20_000).await;
    let total = |more: &str| run(&script, format!("aggregate --fn sum --explain {more}").trim());
    assert_eq!(ways(&total("")), [("scan", "no index has this total")]);
    assert_eq!(create(&script, "all", "--fn sum,max"), "ready");
    assert_eq!(ways(&total("")), [("index", "")]);
    assert_eq!(ways(&total("--no-index")), [("scan", "a scan was requested")]);
    let inside = total("--from row/000500 --to row/019000");
    assert_eq!((ways(&inside)[0].0, &inside["sum"]), ("edge", &37_000.into()));
    assert!(
        inside["parts"][0]["rows_read"].as_u64().unwrap() < 2_048 && inside["ms"].is_f64(),
        "{inside}"
    );

    let builds = || metric(cluster.process(Member::Node(0)).http(), "isotherm_index_builds_total");
    let builds_before = builds().await;
    assert!(builds_before >= 1.0);
    run(&script, "range split row/010000");
    let split = total("");
    assert!(split["sum"] == 40_000 && ways(&split).iter().all(|(by, _)| *by != "scan"), "{split}");
    run(&script, "range merge r1 --wait");
    run(&script, "put row/000001 1e40");
    assert_eq!(ways(&total("")), [("edge", "some numbers have too many digits for an index")]);
    assert_eq!(builds().await, builds_before);
    assert!(cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_that_do_not_fit_the_rows_are_explained_and_leave_no_memory() {
    let (cluster, script) = start(105_000).await;
    // All of them overlap.
    assert_eq!(create(&script, "unparsed", "--prefix row/ --fn sum --value json:amount"), "ready");
    let unparsed =
        run(&script, "aggregate --prefix row/ --fn sum --value try:json:amount --explain");
    assert_eq!((ways(&unparsed)[0].0, &unparsed["skipped"]), ("index", &105_000.into()));
    assert_eq!(
        create(&script, "groups", "--prefix row --fn sum --group-by prefix:10"),
        "too-many-groups"
    );
    assert_eq!(run(&script, "index list")[0]["state"], "scan: too many groups");
    let grouped =
        run(&script, "aggregate --prefix row/00000 --fn sum --group-by prefix:10 --explain");
    assert_eq!(ways(&grouped), [("scan", "there are too many groups for an index")]);

    let node = cluster.process(Member::Node(0)).http();
    let has_memory = async |expected| {
        let bytes = metric(node, "isotherm_index_bytes").await;
        if (bytes > 0.0) == expected { Ok(()) } else { Err(format!("{bytes} bytes")) }
    };
    eventually(WAIT, || has_memory(true)).await;
    run(&script, "index create unfinished --fn stddev");
    for name in ["unfinished", "unparsed", "groups"] {
        run(&script, &format!("index drop {name}"));
    }
    eventually(WAIT, || has_memory(false)).await;
    assert_eq!(run(&script, "aggregate --fn sum")["sum"], 210_000);
    assert!(cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn public_api_creates_lists_uses_and_drops_indexes() {
    let (cluster, _) = start(5_000).await;
    let address = cluster.process(Member::Node(0)).spec().listen;
    let (indexes, kv) = (
        IndexesClient::new(channel(address).await.unwrap()),
        KvClient::new(channel(address).await.unwrap()),
    );
    let index = |figure: &str| {
        Some(pb::Index {
            name: "total".into(),
            figures: vec![figure.into()],
            ..pb::Index::default()
        })
    };
    let create = async |index| {
        indexes.clone().create_index(pb::CreateIndexRequest { index }).await.err().map(|e| e.code())
    };
    assert_eq!(create(None).await, Some(Code::InvalidArgument));
    assert_eq!(create(index("p99")).await, Some(Code::InvalidArgument));
    assert_eq!(create(index("sum")).await, None);
    assert_eq!(create(index("max")).await, Some(Code::FailedPrecondition));
    eventually(WAIT, async || {
        let listed = indexes
            .clone()
            .list_indexes(pb::ListIndexesRequest {})
            .await
            .unwrap()
            .into_inner()
            .indexes;
        assert_eq!(listed[0].index, index("sum"));
        if (listed[0].ranges_ready, listed[0].rows) == (1, 5_000) {
            Ok(())
        } else {
            Err(format!("{listed:?}"))
        }
    })
    .await;
    for (no_index, rows_read) in [(false, 0), (true, 5_000)] {
        let request =
            pb::AggregateRequest { figures: vec!["sum".into()], no_index, ..Default::default() };
        let (mut stream, mut last) =
            (kv.clone().aggregate(request).await.unwrap().into_inner(), None);
        while let Some(message) = stream.message().await.unwrap() {
            last = message.part;
        }
        assert_eq!(
            last,
            Some(Part::Totals(pb::AggregateTotals {
                ranges: 1,
                rows: 5_000,
                skipped: 0,
                rows_read
            }))
        );
    }
    let drop =
        async || indexes.clone().drop_index(pb::DropIndexRequest { name: "total".into() }).await;
    drop().await.unwrap();
    assert_eq!(drop().await.unwrap_err().code(), Code::NotFound);
}
