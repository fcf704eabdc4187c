//! The clocks of meta members are hours or days away from the timestamps.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::script::Script;
use crate::common::{client, eventually};
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::redis::Reply;
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, skip, unsupported};
use serde_json::Value;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

const WEEKEND_SECONDS: i64 = 3 * 86_400;
const CONFIRM: &str = "config set expiry.confirmed_time";
const WAITS: &str = "waits until its clock is corrected or confirmed";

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
        redis: true,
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
    jump(operator, Meta(0), WEEKEND_SECONDS).await;
    operator.launch(&[Meta(0)]);
}

async fn jump(operator: &mut Operated, member: Member, seconds: i64) {
    operator.cluster.clock_mut(member).jump(seconds).unwrap();
    // A change of a clock takes effect after 50 ms.
    tokio::time::sleep(Duration::from_millis(100)).await;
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
    advice(&operator);
    let refused = operator.run("put b 1 --timeout 2s").err;
    assert!(refused.contains(WAITS) && !refused.contains("quorum"), "{refused}");
    operator.launch(&[Node(0)]);
    let ready = format!("healthcheck {}", operator.cluster.process(Node(0)).http());
    operator.until(&ready, |output| output.err.contains(WAITS));
    let refused = operator.cluster.redis(Node(0)).await.run("SET b 1").await;
    assert!(refused.is_error(WAITS), "{refused:?}");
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
    let refused = operator.cluster.redis(Node(0)).await.run("SET b 1").await;
    assert!(refused.is_error(WAITS), "{refused:?}");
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

#[tokio::test(flavor = "multi_thread")]
async fn key_that_is_written_while_timestamps_lag_survives_a_restart() {
    let Some(mut operator) = start("put a 1").await else { return };
    jump(&mut operator, Meta(0), 2 * 3600).await;
    operator.eventually_ok("put session 1 --ttl 1h");
    // Meanwhile the leader reads its clock several times.
    operator.ok("put timer 1 --ttl 8s");
    operator.until("get timer", |output| output.code == 4);
    operator.kill(&[Meta(0)]);
    operator.launch(&[Meta(0)]);
    operator.eventually_ok("put b 1");
    operator.ok("get session");
}

#[tokio::test(flavor = "multi_thread")]
async fn unix_time_that_has_passed_only_for_the_cluster_deletes_nothing() {
    let Some(mut operator) = start("config set redis.scripts true").await else { return };
    operator.kill(&[Meta(0)]);
    jump(&mut operator, Meta(0), 8 * 3600).await;
    operator.launch(&[Meta(0)]);
    operator.eventually_ok("put redis/0/k kept");
    operator.cluster.clock_mut(Meta(0)).heal().unwrap();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let soon = now + 3600;
    eventually(PATIENCE, async || {
        match operator.cluster.redis(Node(0)).await.run("EVAL return(1) 0").await {
            Reply::Error(why) => Err(why),
            _ => Ok(()),
        }
    })
    .await;
    let mut redis = operator.cluster.redis(Node(0)).await;
    for lines in [
        format!("SET k new EXAT {soon}"),
        format!("EXPIREAT k {soon}"),
        format!("GETEX k PXAT {soon}000"),
        format!("MULTI;SET k new;PEXPIREAT k {soon}000;EXEC"),
        format!("EVAL redis.call('SET','k','new')redis.call('EXPIREAT','k',{soon}) 1 k"),
    ] {
        let mut reply = Reply::Null;
        for line in lines.split(';') {
            reply = redis.run(line).await;
        }
        assert!(reply.is_error("would expire at once"), "{lines}: {reply:?}");
        assert_eq!(redis.run("GET k").await.text(), "kept", "{lines}");
    }
    for (time, value) in [(now + 86_400, "kept"), (now - 1, "nil")] {
        assert_eq!(redis.run(&format!("EXPIREAT k {time}")).await.text(), "1");
        assert_eq!(redis.run("GET k").await.text(), value);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_that_doubts_its_clock_hands_over_and_status_shows_all_clocks() {
    let Some(mut operator) = start_with_members(3, "put a 1 --ttl 1h").await else { return };
    let members = [Meta(0), Meta(1), Meta(2)];
    operator.kill(&members);
    // The right clock comes last, so a member with a wrong one is elected.
    for member in &members[..2] {
        jump(&mut operator, *member, WEEKEND_SECONDS).await;
    }
    operator.launch(&members[..2]);
    advice(&operator);
    operator.launch(&[Meta(2)]);
    // Two clocks that agree may be the right ones, so the third does not take over yet.
    operator.status_when(|status| status["meta"]["members"][2]["clock_ms"].is_u64());
    assert_ne!(operator.run("put b 1 --timeout 3s").code, 0);
    jump(&mut operator, Meta(1), 2 * WEEKEND_SECONDS).await;
    operator.eventually_ok("put b 1");
    operator.eventually_ok("get a");

    let clocks =
        |status: &Value| [0, 1, 2].map(|n| status["meta"]["members"][n]["clock_ms"].as_i64());
    let status = operator
        .status_when(|status| status["meta"]["leader"] == 3 && !clocks(status).contains(&None));
    let [first, second, right] = clocks(&status).map(Option::unwrap);
    assert!(((first - right) / 1000 - WEEKEND_SECONDS).abs() < 60, "{status}");
    assert!(second - first > 86_400_000, "{status}");
    operator.until("status -o table", |output| {
        output.code == 0
            && output.out.matches(" shows 2").count() == 3
            && output.out.contains("ahead of that of member 3")
    });
}
