//! The meta service starts with a clock that is days ahead of its last timestamp.

use crate::common::client;
use crate::common::operated::{Operated, PATIENCE};
use crate::common::script::Script;
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::{ClusterOptions, ProcessCluster, skip, unsupported};
use std::time::Duration;

const WEEKEND_SECONDS: i64 = 3 * 86_400;
const CONFIRM: &str = "config set expiry.confirmed_time";

/// A cluster that has run `write`. `None` if clocks cannot be changed here.
async fn start(write: &str) -> Option<Operated> {
    start_with_members(1, write).await
}

async fn start_with_members(meta_nodes: usize, write: &str) -> Option<Operated> {
    let options = ClusterOptions {
        meta_nodes,
        nodes: 1,
        replicas: 1,
        ranges: 1,
        fake_clocks: true,
        ..ClusterOptions::default()
    };
    let mut cluster = match ProcessCluster::start(&options) {
        Ok(cluster) => cluster,
        Err(error) => {
            skip(&unsupported(&error).unwrap_or_else(|| panic!("{error:?}")));
            return None;
        }
    };
    cluster.wait_ready(PATIENCE).await.unwrap();
    let operator =
        Operated { script: Script { meta: cluster.meta_addresses().join(",") }, cluster };
    operator.eventually_ok(write);
    Some(operator)
}

async fn launch_after_weekend(operator: &mut Operated) {
    operator.cluster.clock_mut(Meta(0)).jump(WEEKEND_SECONDS).unwrap();
    // A change of a clock takes effect after 50 ms.
    tokio::time::sleep(Duration::from_millis(100)).await;
    operator.launch(&[Meta(0)]);
}

/// Waits for the problem, and returns the command that it names.
fn advice(operator: &Operated) -> String {
    let status = operator.until("status", |output| output.out.contains(CONFIRM)).out;
    assert!(status.contains("no timestamps are issued"), "{status}");
    assert!(!status.contains("recover plan") && !status.contains("node decommission"), "{status}");
    status[status.find(CONFIRM).unwrap()..].split('`').next().unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_without_deadlines_starts_after_a_weekend() {
    let Some(mut operator) = start("put a 1").await else { return };
    let before = client(&operator.cluster).timestamp().await.unwrap();
    operator.kill(&[Meta(0)]);
    launch_after_weekend(&mut operator).await;
    operator.eventually_ok("put b 1");
    let after = client(&operator.cluster).timestamp().await.unwrap();
    assert!(after.physical_ms() - before.physical_ms() > 2 * 86_400_000, "{before} {after}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_survive_a_start_with_a_wrong_clock_that_is_then_corrected() {
    let Some(mut operator) = start("put a 1 --ttl 1h").await else { return };
    assert_eq!(operator.run("config set expiry.in_use false").code, 5);
    operator.kill(&[Meta(0), Node(0)]);
    launch_after_weekend(&mut operator).await;
    operator.launch(&[Node(0)]);
    advice(&operator);
    operator.until("status", |_| operator.log(Meta(0)).contains(CONFIRM));
    operator.cluster.clock_mut(Meta(0)).heal().unwrap();
    operator.eventually_ok("put b 1");
    operator.ok("get a");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovered_meta_service_expires_rows_only_after_its_clock_was_confirmed() {
    let Some(mut operator) = start("put a 1 --ttl 1h").await else { return };
    // Each takes a heartbeat, so that the node has a copy of the settings.
    for _ in 0..2 {
        operator.run(&format!("node can-stop {}", operator.id(Node(0))));
    }
    operator.lose_disks(&[Meta(0)]);
    let [member, node] = [Meta(0), Node(0)].map(|m| operator.cluster.process(m).spec().listen);
    let dir = operator.data_dir(Meta(0));
    operator.ok(&format!(
        "recover meta --data-dir {} --advertise {member} --node {node} --yes",
        dir.display()
    ));
    launch_after_weekend(&mut operator).await;
    let confirm = advice(&operator);
    assert_ne!(operator.run("put b 1 --timeout 500ms").code, 0);
    let refused = operator.run(&format!("{CONFIRM} 2020-01-01T00:00:00Z"));
    assert!(refused.code == 2 && refused.err.contains("confirms nothing"), "{refused:?}");
    operator.ok(&confirm);
    operator.eventually_ok("put b 1");
    assert!(client(&operator.cluster).get("a").await.unwrap().is_none());
}

#[tokio::test(flavor = "multi_thread")]
async fn former_follower_that_leads_after_a_cold_start_counts_the_downtime() {
    let Some(mut operator) = start_with_members(3, "put a 1 --ttl 1h").await else { return };
    // Further entries, so that the followers store that `expiry.in_use` is committed.
    for hours in 21..24 {
        operator.eventually_ok(&format!("config set expiry.downtime_max {hours}h"));
    }
    start_followers_after_a_night(&mut operator).await;
    assert!(client(&operator.cluster).get("a").await.unwrap().is_none());
}

/// Timestamps that stay behind catch up at double speed, which would halve the first TTLs for a whole night.
#[tokio::test(flavor = "multi_thread")]
async fn former_follower_counts_the_downtime_also_before_the_first_deadline() {
    let Some(mut operator) = start_with_members(3, "put a 1").await else { return };
    let before = client(&operator.cluster).timestamp().await.unwrap();
    start_followers_after_a_night(&mut operator).await;
    let after = client(&operator.cluster).timestamp().await.unwrap();
    assert!(after.physical_ms() - before.physical_ms() > 9 * 3_600_000, "{before} {after}");
}

async fn start_followers_after_a_night(operator: &mut Operated) {
    let status = operator.status_when(|status| status["meta"]["leader"].as_u64() > Some(0));
    let leader = status["meta"]["leader"].as_u64().unwrap() as usize - 1;
    operator.kill(&[Meta(0), Meta(1), Meta(2)]);
    let followers = [Meta((leader + 1) % 3), Meta((leader + 2) % 3)];
    for member in followers {
        operator.cluster.clock_mut(member).jump(10 * 3600).unwrap();
    }
    // A change of a clock takes effect after 50 ms.
    tokio::time::sleep(Duration::from_millis(100)).await;
    operator.launch(&followers);
    operator.eventually_ok("put b 1");
}
