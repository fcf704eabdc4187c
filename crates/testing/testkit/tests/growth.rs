//! A cluster grows from one machine to five and shrinks again, while a client writes.

use crate::common::load::{Load, counted};
use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::{client, replicas_are_equal};
use isotherm_testkit::ClusterOptions;
use isotherm_testkit::Member::{Meta, Node};
use std::time::{Duration, Instant};

/// Waits for more increments than can have been under way.
async fn goes_on(load: Load, when: &str) -> Load {
    println!("{when}: {} increments", load.done());
    let (wanted, deadline) = (load.done() + 30, Instant::now() + PATIENCE);
    while load.done() < wanted {
        if Instant::now() > deadline {
            // Shows the error of a client that has failed.
            let count = load.finish().await;
            panic!("{when}: no progress after {count} increments");
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    load
}

#[track_caller]
fn set_replicas(operator: &Operated, count: u64) {
    operator.ok(&format!("config set replica.count {count}"));
    operator.status_when(|status| {
        let replicas = &status["replicas"];
        status["healthy"] == true
            && replicas["target"] == count
            && replicas["to_add"] == 0
            && replicas["to_remove"] == 0
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_grows_loses_its_first_machine_and_shrinks_without_a_client_error() {
    let mut operator =
        Operated::start_empty(ClusterOptions { nodes: 1, replicas: 1, ..with_members(1) }).await;
    // It is given only the first member.
    let client = client(&operator.cluster);
    let load = goes_on(Load::increments(&client, 3, 2), "at the start").await;

    // So are these nodes.
    for _ in 0..4 {
        operator.cluster.add_node(&[]).unwrap();
    }
    for _ in 0..2 {
        let member = operator.cluster.add_meta().unwrap();
        operator
            .ok(&format!("meta add {} --wait --timeout 60s", operator.cluster.join_entry(member)));
    }
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    set_replicas(&operator, 3);
    operator.status_when(|status| {
        let tolerated = &status["tolerated_failures"];
        status["nodes"][4]["state"] == "up"
            && tolerated["nodes"] == 1
            && tolerated["meta_members"] == 1
    });
    let load = goes_on(load, "grown").await;
    // Its routes may still name only the first node.
    let deadline = Instant::now() + PATIENCE;
    while client.known_member_count() < 3 {
        assert!(
            Instant::now() < deadline,
            "the client knows {} members",
            client.known_member_count()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }

    let first = operator.id(Node(0));
    operator.lose_disks(&[Meta(0), Node(0)]);
    let load = goes_on(load, "without the first machine").await;
    operator.script.meta = operator.cluster.meta_addresses().join(",");
    operator.ok("meta remove 1 --timeout 60s");
    operator.status_when(|status| {
        status["nodes"][0]["state"] == "down" && status["ranges"]["unavailable"] == 0
    });
    operator.ok(&format!("node decommission {first} --wait --timeout 60s"));
    replicas_are_equal(&client).await;

    set_replicas(&operator, 1);
    for node in [1, 2, 3].map(Node) {
        operator.ok(&format!("node decommission {} --wait --timeout 60s", operator.id(node)));
        operator.kill(&[node]);
    }
    operator.ok("meta remove 2 --timeout 60s");
    assert_eq!(operator.exit_code(Meta(1)).await, Some(8), "{}", operator.log(Meta(1)));

    let acknowledged = goes_on(load, "shrunk").await.finish().await;
    assert_eq!(counted(&client).await, acknowledged);
    operator.eventually_ok("status");
}
