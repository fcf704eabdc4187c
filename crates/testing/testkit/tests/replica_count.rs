//! `config set replica.count` changes the number of replicas of a running cluster.

use crate::common::load::{Load, counted};
use crate::common::operated::{Operated, with_members};
use crate::common::{client, ranges, replicas_are_equal};
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::Node;
use serde_json::json;

/// Waits until every range has `count` replicas, which all vote and respond.
#[track_caller]
fn wait_for_replicas(operator: &Operated, count: usize) {
    operator.until("range list", |output| {
        output.code == 0
            && output.json().as_array().unwrap().iter().all(|range| {
                let replicas = range["replicas"].as_array().unwrap();
                replicas.len() == count
                    && replicas.iter().all(|r| r["role"] == "voter" && r["live"] == true)
            })
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn one_replica_becomes_five_and_one_on_a_single_node_under_increments() {
    let operator =
        Operated::start_empty(ClusterOptions { nodes: 5, replicas: 1, ..with_members(1) }).await;
    let client = client(&operator.cluster);
    let load = Load::increments(&client, 3, 2);
    for count in [5, 1] {
        operator.ok(&format!("config set replica.count {count}"));
        wait_for_replicas(&operator, count);
        replicas_are_equal(&client).await;
    }
    // A node without a replica stays, so the only copy of each range has to move.
    let placed = ranges(&client).await;
    let is_empty =
        |id: &u64| placed.iter().all(|r| r.descriptor.replica_on((*id).into()).is_none());
    let last = (1..=5).find(is_empty).unwrap();
    for node in (1..=5).filter(|node| *node != last) {
        operator.ok(&format!("node decommission {node} --wait --timeout 60s"));
    }
    let acknowledged = load.finish().await;
    assert!(acknowledged > 0);
    assert_eq!(counted(&client).await, acknowledged);
    operator.eventually_ok("status");
}

#[tokio::test(flavor = "multi_thread")]
async fn lowering_shows_its_progress_and_keeps_no_dead_replica() {
    let mut operator = Operated::start(with_members(1)).await;
    let even = operator.run("config set replica.count 2");
    assert!(even.code == 2 && even.err.contains("1, 3 or 5"), "{even:?}");
    operator.ok("config set scheduler.enabled false");
    operator.ok("config set replica.count 1");
    let progress =
        json!({"configured": 1, "target": 1, "ranges_done": 0, "to_add": 0, "to_remove": 4});
    assert_eq!(operator.run("status").json()["replicas"], progress);
    let table = operator.run("status -o table").out;
    for text in [
        "0 of 2 ranges done, 0 to add, 4 to remove",
        "`isotherm config set scheduler.enabled true`",
    ] {
        assert!(table.contains(text), "{table}");
    }
    let early = operator.run("node decommission 1");
    assert!(early.code == 5 && early.err.contains("still to be removed"), "{early:?}");
    operator.kill(&[Node(0)]);
    operator.ok("config set scheduler.enabled true");
    wait_for_replicas(&operator, 1);
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_of_settings_keeps_the_number_of_replicas() {
    let operator =
        Operated::start(ClusterOptions { nodes: 1, replicas: 1, ..with_members(1) }).await;
    let backup = operator.path("backup");
    operator.ok(&format!("backup create {}", backup.display()));
    operator.ok("config set replica.count 3");
    let restored =
        operator.ok(&format!("restore {} --settings --overwrite --yes", backup.display()));
    assert!(restored.err.contains("config set replica.count 1"), "{restored:?}");
    assert_eq!(operator.ok("config show").json()["replica.count"], "3");
    let table = operator.eventually_ok("status -o table").out;
    assert!(table.contains("replicas: 1 per range; 3 once there are as many nodes"), "{table}");
}
