//! Members of the meta service are added, removed and replaced while it serves.

use crate::common::client;
use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::script::Script;
use isotherm_testkit::Member::{self, Meta, Node};
use isotherm_testkit::{ClusterOptions, PortBlock};
use isotherm_types::NodeId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

async fn start(members: usize) -> Operated {
    let options = ClusterOptions { nodes: 1, replicas: 1, ..with_members(members) };
    let operator = Operated::start(options).await;
    // A cluster whose members start slowly begins at an old version.
    operator.eventually_ok("upgrade finalize");
    operator
}

/// Such as `1 voter, 2 joining`.
fn listed(operator: &Operated) -> String {
    let list = operator.eventually_ok("meta list").json();
    let members = list.as_array().unwrap().iter();
    members
        .map(|m| format!("{} {}", m["id"], m["state"].as_str().unwrap()))
        .collect::<Vec<_>>()
        .join(", ")
}

fn leader_index(operator: &Operated) -> usize {
    operator.status_when(|_| true)["meta"]["leader"].as_u64().unwrap() as usize - 1
}

#[track_caller]
fn assert_refused(operator: &Operated, line: &str, why: &str) {
    let output = operator.run(line);
    assert!(output.code == 5 && output.err.contains(why), "{line}: {output:?}");
}

async fn assert_ends(operator: &mut Operated, member: Member, code: i32, why: &str) {
    let (ended, log) = (operator.exit_code(member).await, operator.log(member));
    assert!(ended == Some(code) && log.contains(why), "{ended:?}: {log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_member_grows_to_three_and_the_first_can_be_lost() {
    let mut operator = start(1).await;
    // It knows only member 1, and is idle during the changes.
    let early = client(&operator.cluster);
    early.incr("0", 1).await.unwrap();

    let second = operator.cluster.add_meta().unwrap();
    operator.until("version", |_| operator.log(second).contains("isotherm meta add 2="));
    operator.ok(&format!("meta add {} --wait --timeout 60s", operator.cluster.join_entry(second)));

    let third = operator.cluster.plan_meta().unwrap();
    let add = format!("meta add {} --timeout 60s", operator.cluster.join_entry(third));
    assert!(operator.ok(&add).err.contains("isotherm meta --id 3 --join 1="));
    assert_eq!(listed(&operator), "1 voter, 2 voter, 3 joining");
    assert_refused(&operator, "meta remove 2", "still being added");
    // The next leader completes it. Member 1 restarts with its old --join.
    operator.kill(&[Meta(0)]);
    operator.launch(&[Meta(0), third]);
    operator.until("meta list", |list| list.out.matches("voter").count() == 3);
    operator.ok(&add);

    operator.lose_disks(&[Meta(0)]);
    operator.script.meta = operator.cluster.meta_addresses().join(",");
    assert_eq!(listed(&operator), "1 voter, 2 voter, 3 voter");
    assert_eq!(early.admin().meta_members().await.unwrap().len(), 3);
    operator.assert_serves();
    operator.kill(&[Node(0)]);
    operator.launch(&[Node(0)]);
    operator.eventually_ok("incr 0");
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn only_member_is_replaced_without_a_client_error_and_stays_out() {
    let mut operator = start(1).await;
    assert_refused(&operator, "meta remove 1", "only member");
    let (writer, is_done) = (client(&operator.cluster), Arc::new(AtomicBool::new(false)));
    let stop = is_done.clone();
    let writing = tokio::spawn(async move {
        let mut count = 0_u64;
        while count == 0 || !stop.load(Ordering::Relaxed) {
            writer.incr("0", 1).await.unwrap();
            count += 1;
        }
        count
    });
    let new = operator.cluster.add_meta().unwrap();
    operator
        .ok(&format!("meta replace 1 {} --wait --timeout 60s", operator.cluster.join_entry(new)));
    assert_ends(&mut operator, Meta(0), 8, "member 1 was removed").await;
    operator.launch(&[Meta(0)]);
    assert_eq!(operator.exit_code(Meta(0)).await, Some(8));
    is_done.store(true, Ordering::Relaxed);
    let count = writing.await.unwrap();
    operator.script.meta = operator.cluster.meta_addresses().join(",");
    assert_eq!(listed(&operator), "2 voter");
    assert_eq!(operator.ok("get 0").out.trim(), count.to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn node_that_was_down_finds_the_successor_of_the_only_member() {
    let mut operator = start(1).await;
    operator.kill(&[Node(0)]);
    let new = operator.cluster.add_meta().unwrap();
    operator
        .ok(&format!("meta replace 1 {} --wait --timeout 60s", operator.cluster.join_entry(new)));
    assert_ends(&mut operator, Meta(0), 8, "member 1 was removed").await;
    operator.launch(&[Node(0)]);
    operator.script.meta = operator.cluster.meta_addresses().join(",");
    operator.eventually_ok("incr 0");
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_moves_only_to_a_member_that_runs_and_health_shows_which_do() {
    let mut operator = start(3).await;
    let old = leader_index(&operator);
    let new = (old + 1) % 3;
    let health = operator.until("health", |health| {
        health.out.matches("round_trip_ms").count() == 6 && !health.out.contains("null")
    });
    assert_eq!(health.json()["members"][0]["links"][1]["peer"], 3);
    assert_eq!(health.json()["nodes"][0]["verdict"], "ok");

    // A member that still catches up is refused.
    operator.eventually_ok(&format!("meta transfer-leader {}", new + 1));
    assert_eq!(leader_index(&operator), new);
    assert_refused(&operator, "meta transfer-leader 9", "member 9 does not exist");

    operator.kill(&[Meta(old)]);
    assert_refused(&operator, &format!("meta transfer-leader {}", old + 1), "does not respond");
    let silent = format!("member {}: no answer", old + 1);
    operator.until("health -o table", |table| table.out.matches(&silent).count() == 2);
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_are_removed_only_if_a_quorum_remains() {
    let mut operator = start(3).await;
    let leader = leader_index(&operator);
    let [down, last] = [1, 2].map(|n| (leader + n) % 3);
    operator.until("meta list", |list| list.out.matches("\"problem\":null").count() == 3);
    operator.kill(&[Meta(down)]);
    assert_refused(&operator, &format!("meta remove {}", last + 1), "no quorum");
    assert_eq!(listed(&operator), "1 voter, 2 voter, 3 voter");

    operator.ok(&format!("meta remove {} --timeout 60s", down + 1));
    operator.launch(&[Meta(down)]);
    assert_ends(&mut operator, Meta(down), 8, "was removed").await;
    let again = format!("meta add {}", operator.cluster.join_entry(Meta(down)));
    assert_refused(&operator, &again, "choose a new one");
    operator.ok(&format!("meta remove {} --timeout 60s", leader + 1));
    assert_ends(&mut operator, Meta(leader), 8, "was removed").await;

    operator.kill(&[Meta(last)]);
    let join = operator.cluster.join_entry(Meta(last));
    let longer = format!("{join},4={}", operator.cluster.meta_addresses()[down]);
    operator.set_flag(Meta(last), "--join", Some(&longer));
    operator.launch(&[Meta(last)]);
    assert_ends(&mut operator, Meta(last), 2, "`isotherm meta add`").await;
    operator.set_flag(Meta(last), "--join", Some(&join));
    operator.launch(&[Meta(last)]);
    assert_eq!(listed(&operator), format!("{} voter", last + 1));
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn member_of_another_cluster_is_not_added_and_an_addition_can_be_cancelled() {
    let mut operator = start(1).await;
    let stray = operator.cluster.plan_meta().unwrap();
    let address = operator.cluster.meta_addresses().remove(1);
    let connected = client(&operator.cluster);
    connected.admin().add_meta_member(NodeId(2), &address).await.unwrap();
    operator.set_flag(stray, "--join", None);
    operator.launch(&[stray]);
    operator.until("meta list", |list| list.out.contains("belongs to another cluster"));
    operator.assert_serves();
    connected.admin().remove_meta_member(NodeId(2)).await.unwrap();
    assert_eq!(connected.admin().wait_for_meta_members(PATIENCE).await.unwrap().len(), 1);
    assert_refused(&operator, &format!("meta add 2={address}"), "another cluster");
}

#[test]
fn local_cluster_starts_again_without_its_removed_member() {
    let (dir, mut ports) = (tempfile::tempdir().unwrap(), PortBlock::take().unwrap());
    let first = ports.next_address().unwrap();
    let (dir, port) = (dir.path().display(), first.port());
    let script = Script { meta: first.to_string() };
    let up =
        format!("up --detach --dir {dir} --nodes 1 --meta-nodes 3 --ranges 1 --base-port {port}");
    let down = format!("down --dir {dir}");
    let lines: [&str; 5] = [&up, "meta remove 3 --timeout 60s", &down, &up, &down];
    // All of them run, so that no process is left after a failure.
    let outputs = lines.map(|line| script.run(&line.split(' ').collect::<Vec<_>>()));
    assert!(outputs.iter().all(|output| output.code == 0), "{outputs:#?}");
}
