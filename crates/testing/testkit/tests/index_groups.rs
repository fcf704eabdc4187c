//! Indexes with very many groups.

use crate::common::client;
use crate::common::script::Script;
use isotherm_client::Write;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http};
use std::time::Duration;

const WAIT: Duration = Duration::from_secs(60);

/// One range with the index `g`, which has the given number of `groups`.
async fn start(groups: u32) -> (ProcessCluster, Script) {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WAIT).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    assert_eq!(script.run(&["config", "set", "scheduler.enabled", "false"]).code, 0);
    let client = client(&cluster);
    for first in (0..groups).step_by(5_000) {
        let writes = (first..groups.min(first + 5_000)).map(|n| Write::put(format!("o/{n}"), "1"));
        client.write_all(writes.collect()).await.unwrap();
    }
    assert_eq!(
        script.run(&["index", "create", "g", "--prefix", "o/", "--group-by", "split:/:2"]).code,
        0
    );
    (cluster, script)
}

#[track_caller]
fn wait_for_state(script: &Script, state: &str) {
    let listed = script.until(&["index", "list"], |listed| listed.out.contains(state));
    assert!(listed.out.contains(state), "{listed:?}");
}

async fn totals(cluster: &ProcessCluster) -> (u16, String) {
    http::get(cluster.process(Member::Node(0)).http(), "/api/indexes/g", WAIT).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn console_shows_totals_of_more_than_ten_thousand_groups() {
    let (cluster, script) = start(10_001).await;
    wait_for_state(&script, ":\"ready\"");
    let (status, body) = totals(&cluster).await;
    assert!(status == 200 && body.contains("\"groups\":10001"), "{status} {body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn index_is_rebuilt_when_its_groups_fit_again() {
    let (cluster, script) = start(100_001).await;
    wait_for_state(&script, "too many groups");
    let (_, refusal) = totals(&cluster).await;
    assert_eq!(script.run(&["delete", "o/7"]).code, 0);
    wait_for_state(&script, ":\"ready\"");
    assert!(refusal.contains("isotherm top g"), "{refusal}");
}
