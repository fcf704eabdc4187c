//! The Redis port of a cluster that has no ranges yet.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::script::Script;
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::ProcessCluster;

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_is_called_starting_and_not_too_old() {
    let mut cluster = ProcessCluster::start(&with_redis(2)).unwrap();
    cluster.kill(&cluster.members()).unwrap();
    let mut operator =
        Operated { script: Script { meta: cluster.meta_addresses().join(",") }, cluster };
    // The first start may have come far enough to create the ranges.
    for member in operator.cluster.members() {
        let _ = std::fs::remove_dir_all(operator.data_dir(member));
    }
    operator.launch(&[Meta(0), Node(0)]);
    let ready = format!("healthcheck {}", operator.cluster.process(Node(0)).http());
    operator.until(&ready, |output| output.err.contains("waiting for the first ranges"));
    let refused = operator.cluster.redis(Node(0)).await.run("SET k 1").await;
    assert!(refused.is_error("this node is starting"), "{refused:?}");

    operator.launch(&[Node(1)]);
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    assert_eq!(operator.cluster.redis(Node(0)).await.run("SET k 1").await.text(), "OK");
}
