//! `--clear-damage` changes nothing unless every range of the node has a quorum without it.

use crate::common::client;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, tail};
use std::fs;
use std::time::Duration;

const FLAG: &str = "ISOTHERM_CLEAR_DAMAGE";
const WITHIN: Duration = Duration::from_secs(30);

/// A cluster with a copy of one row on each node.
async fn started(nodes: usize) -> ProcessCluster {
    let options = ClusterOptions { nodes, replicas: nodes, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(WITHIN).await.unwrap();
    client(&cluster).put("kept", "1").await.unwrap();
    cluster
}

/// Ends `nodes` as if their disks had been unreadable for a moment.
fn mark_as_damaged(cluster: &mut ProcessCluster, nodes: &[Member]) {
    cluster.kill(nodes).unwrap();
    let what = "IO error: While pread offset 0 len 4096: data/000020.sst: Input/output error";
    let mark = serde_json::json!({ "format": 1, "what": what, "noticed_ms": 1 });
    for node in nodes {
        fs::write(cluster.process(*node).spec().data_dir.join("DAMAGE"), mark.to_string()).unwrap();
    }
}

async fn assert_ends_with(cluster: &mut ProcessCluster, node: Member, why: &str) {
    let process = cluster.process_mut(node);
    let ended = process.wait_ended(WITHIN).await.unwrap();
    let log = tail(process.log(), 8);
    assert!(ended.is_some_and(|status| !status.success()), "{log}");
    assert!(log.contains(why) && log.contains("Keep this directory"), "{log}");
}

/// Starts `nodes` together with the flag. Asserts that all refuse, and that their replicas still vote.
async fn assert_refused(cluster: &mut ProcessCluster, nodes: &[Member], why: &str) {
    mark_as_damaged(cluster, nodes);
    for node in nodes {
        cluster.process_mut(*node).spec_mut().env.insert(FLAG.to_owned(), "1".to_owned());
        cluster.start_member(*node).unwrap();
    }
    for node in nodes {
        assert_ends_with(cluster, *node, why).await;
        let spec = cluster.process_mut(*node).spec_mut();
        spec.env.remove(FLAG);
        fs::remove_file(spec.data_dir.join("DAMAGE")).unwrap();
    }
    // A leader that remained would need no votes.
    let all = cluster.nodes();
    cluster.kill(&all).unwrap();
    cluster.start_all().unwrap();
    cluster.wait_ready(WITHIN).await.unwrap();
    assert_eq!(client(cluster).get("kept").await.unwrap().unwrap().value, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_node_advises_to_keep_its_directory() {
    let mut cluster = started(1).await;
    mark_as_damaged(&mut cluster, &[Member::Node(0)]);
    cluster.start_all().unwrap();
    assert_ends_with(&mut cluster, Member::Node(0), "only copy").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_of_the_only_copy_is_not_cleared() {
    let mut cluster = started(1).await;
    assert_refused(&mut cluster, &[Member::Node(0)], "too few other replicas").await;
}

/// They start while the meta service still shows both as up.
#[tokio::test(flavor = "multi_thread")]
async fn damage_of_two_nodes_of_three_is_not_cleared_together() {
    let mut cluster = started(3).await;
    assert_refused(&mut cluster, &[Member::Node(0), Member::Node(1)], "r1 has no quorum").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_is_not_cleared_without_the_meta_service() {
    let mut cluster = started(1).await;
    cluster.kill(&[Member::Meta(0)]).unwrap();
    assert_refused(&mut cluster, &[Member::Node(0)], "the meta service does not say").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_of_one_of_two_copies_is_cleared_while_the_other_leads() {
    let mut cluster = started(2).await;
    let node = Member::Node(0);
    // It hands its leadership over, as a node that finds damage does.
    cluster.process_mut(node).terminate().unwrap();
    cluster.process_mut(node).wait_ended(WITHIN).await.unwrap();
    mark_as_damaged(&mut cluster, &[node]);
    cluster.process_mut(node).spec_mut().env.insert(FLAG.to_owned(), "1".to_owned());
    cluster.start_member(node).unwrap();
    cluster.wait_ready(WITHIN).await.unwrap();
    assert_eq!(client(&cluster).incr("kept", 1).await.unwrap().value, 2);
}
