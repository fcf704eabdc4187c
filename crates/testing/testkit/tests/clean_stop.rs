//! What a node logs when it is told to stop.

use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use std::time::Duration;

/// Each stop of each replica is a race between its consensus instance and the task that watches it.
#[tokio::test(flavor = "multi_thread")]
async fn clean_stops_log_no_failure_of_consensus() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 64, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    for _ in 0..4 {
        cluster.start_all().unwrap();
        cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
        let node = cluster.process_mut(Member::Node(0));
        node.terminate().unwrap();
        let ended = node.wait_ended(Duration::from_secs(30)).await.unwrap();
        let log = std::fs::read_to_string(node.log()).unwrap();
        assert!(ended.is_some_and(|status| status.success()), "{log}");
        assert!(!log.contains("consensus instance failed"), "{log}");
    }
}
