//! `node decommission` begins only if it can finish, and its dry run gives the same answer.

use crate::common::script::Script;
use crate::common::{client, eventually, ranges};
use isotherm_client::{Client, NodeIntent, NodeState, NodeStatus};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use isotherm_types::NodeId;
use std::time::{Duration, Instant};

const WITHIN: Duration = Duration::from_secs(30);

/// A cluster with one range and one row.
struct Cluster {
    processes: ProcessCluster,
    client: Client,
    script: Script,
    /// The nodes with a replica at the start.
    hosts: Vec<NodeId>,
    /// All other nodes.
    spare: Vec<NodeId>,
}

impl Cluster {
    async fn start(nodes: usize, replicas: usize) -> Self {
        let options = ClusterOptions { nodes, replicas, ranges: 1, ..ClusterOptions::default() };
        let mut processes = ProcessCluster::start(&options).unwrap();
        processes.wait_ready(Duration::from_secs(60)).await.unwrap();
        let client = client(&processes);
        client.put("kept", "1").await.unwrap();
        let script = Script { meta: processes.meta_addresses().join(",") };
        let range = ranges(&client).await.remove(0).descriptor;
        let ids = client.admin().nodes().await.unwrap().into_iter().map(|node| node.id);
        let (hosts, spare) = ids.partition(|id| range.replica_on(*id).is_some());
        Self { processes, client, script, hosts, spare }
    }

    async fn node(&self, id: NodeId) -> NodeStatus {
        self.client.admin().nodes().await.unwrap().into_iter().find(|node| node.id == id).unwrap()
    }

    async fn kill(&mut self, id: NodeId) -> Member {
        let address = self.node(id).await.address;
        let is_there = |m: &Member| self.processes.process(*m).spec().listen.to_string() == address;
        let member = self.processes.nodes().into_iter().find(is_there).unwrap();
        self.processes.kill(&[member]).unwrap();
        member
    }

    /// Starts a new node with an empty directory at the address of node `id`.
    async fn replace(&mut self, id: NodeId) {
        let member = self.kill(id).await;
        std::fs::remove_dir_all(&self.processes.process(member).spec().data_dir).unwrap();
        self.processes.start_member(member).unwrap();
        self.processes.process_mut(member).wait_ready(Instant::now() + WITHIN).await.unwrap();
    }

    /// Runs a command with `--wait`, and asserts that it succeeds.
    fn finish(&self, args: &[&str]) {
        let args = [args, &["--wait", "--timeout", "30s"]].concat();
        let output = self.script.run(&args);
        assert_eq!(output.code, 0, "{args:?}: {output:?}");
    }

    async fn assert_refused(&self, id: NodeId, why: &str) {
        let name = id.to_string();
        let real = self.script.run(&["node", "decommission", &name]);
        assert!(real.code == 5 && real.err.contains(why), "{real:?}");
        let dry = self.script.run(&["node", "decommission", &name, "--dry-run"]);
        assert_eq!((dry.code, dry.err), (real.code, real.err));
        assert_eq!(self.node(id).await.intent, NodeIntent::Active);
    }

    async fn assert_row_is_kept(&self) {
        assert_eq!(self.client.get("kept").await.unwrap().unwrap().value, "1");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_replica_of_a_range_can_be_moved() {
    let mut cluster = Cluster::start(2, 1).await;
    let (from, to) = (cluster.hosts[0], cluster.spare[0]);
    cluster.finish(&["range", "move", "r1", "--from", &from.to_string(), "--to", &to.to_string()]);
    // The client knows the range only on this node.
    cluster.kill(from).await;
    cluster.assert_row_is_kept().await;
    cluster.client.put("later", "2").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_the_only_replica_can_be_decommissioned() {
    let mut cluster = Cluster::start(2, 1).await;
    let leaving = cluster.hosts[0];
    cluster.finish(&["node", "decommission", &leaving.to_string()]);
    cluster.kill(leaving).await;
    cluster.assert_row_is_kept().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dry_run_of_a_decommission_changes_nothing() {
    let cluster = Cluster::start(2, 1).await;
    let id = cluster.hosts[0];
    let output = cluster.script.run(&["node", "decommission", &id.to_string(), "--dry-run"]);
    assert_eq!(output.code, 0, "{output:?}");
    assert_eq!(output.json()["intent"], "active");
    assert_eq!(cluster.node(id).await.intent, NodeIntent::Active);
}

#[tokio::test(flavor = "multi_thread")]
async fn decommission_does_not_count_on_a_node_that_is_down() {
    let mut cluster = Cluster::start(2, 1).await;
    let spare = cluster.spare[0];
    cluster.kill(spare).await;
    eventually(WITHIN, async || {
        let state = cluster.node(spare).await.state;
        if state == NodeState::Down { Ok(()) } else { Err(state.to_string()) }
    })
    .await;
    cluster.assert_refused(cluster.hosts[0], "only 0 of 1 replicas").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_replacement_only_the_lost_node_can_be_decommissioned() {
    let mut cluster = Cluster::start(3, 3).await;
    let lost = cluster.hosts[2];
    cluster.replace(lost).await;
    cluster.assert_refused(cluster.hosts[0], "only 2 of 3 replicas").await;
    cluster.finish(&["node", "decommission", &lost.to_string()]);
    assert_eq!(ranges(&cluster.client).await[0].descriptor.voters().count(), 3);
    cluster.assert_row_is_kept().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn decommission_is_refused_if_a_range_has_lost_its_quorum() {
    let mut cluster = Cluster::start(3, 3).await;
    let lost = [cluster.hosts[1], cluster.hosts[2]];
    for id in lost {
        cluster.replace(id).await;
    }
    for id in lost {
        cluster.assert_refused(id, "r1 has no quorum").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_target_of_a_decommission_cannot_leave_too() {
    let cluster = Cluster::start(4, 3).await;
    let admin = cluster.client.admin();
    admin.set_setting("scheduler.enabled", "false").await.unwrap();
    admin.set_intent(cluster.hosts[0], NodeIntent::Decommissioning).await.unwrap();
    cluster.assert_refused(cluster.spare[0], "needed for another decommission").await;
}
