//! The meta service has lost its quorum for good: `isotherm recover meta`.

use crate::checked_writes::{COUNTED, assert_used, execute};
use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::operator::{DENIED, Operator};
use crate::common::script::{CommandOutput, Script};
use crate::common::{client, ranges};
use isotherm_testkit::Member::{Meta, Node};
use isotherm_testkit::{
    ClusterOptions, Member, PortBlock, ProcessCluster, faults_binary, isotherm_binary,
};
use isotherm_types::Fault;
use serde_json::json;
use std::fs;
use std::process::Command;
use tempfile::TempDir;

/// The command that continues with `member`, without `--yes`.
fn recover(cluster: &ProcessCluster, member: Member) -> String {
    let (spec, node) = (cluster.process(member).spec(), cluster.process(Node(0)).spec().listen);
    format!(
        "recover meta -o json --data-dir {} --advertise {} --node {node}",
        spec.data_dir.display(),
        spec.listen
    )
}

async fn with_three_members() -> Operated {
    let operator = Operated::start(with_members(3)).await;
    // A cluster whose members start slowly begins at an old version, at which nodes keep no copy.
    operator.eventually_ok("upgrade finalize");
    // Takes a heartbeat.
    operator.run(&format!("node can-stop {}", operator.id(Node(2))));
    operator
}

async fn with_one_node() -> Operated {
    Operated::start(ClusterOptions { nodes: 1, ..with_members(1) }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn state_is_rebuilt_from_restarted_nodes_after_an_emptied_member_founded_a_cluster() {
    let mut operator = with_one_node().await;
    for line in [
        "config set scheduler.enabled false",
        "index create rows --fn count",
        "table create t --key t/{id}",
        "range split m",
    ] {
        operator.ok(line);
    }
    operator.status_when(|status| status["ranges"]["total"] == 3);
    execute(&client(&operator.cluster), COUNTED).await;
    // Takes a heartbeat, so that the node has all of that.
    operator.run(&format!("node can-stop {}", operator.id(Node(0))));
    let settings = operator.ok("config show").out;
    let before = client(&operator.cluster);
    let used = ranges(&before).await.iter().map(|range| range.descriptor.id).max().unwrap();
    let issued = before.timestamp().await.unwrap();
    operator.lose_disks(&[Meta(0)]);
    operator.launch(&[Meta(0)]);
    assert_eq!(operator.exit_code(Node(0)).await, Some(8), "{}", operator.log(Node(0)));
    operator.kill(&[Meta(0)]);
    operator.launch(&[Node(0)]);

    let line = recover(&operator.cluster, Meta(0));
    let asked = operator.until(&line, |output| output.code != 3);
    assert!(
        asked.code == 2 && asked.err.contains("ranges: 3") && asked.err.contains("indexes: 1"),
        "{asked:?}"
    );
    let done = operator.ok(&format!("{line} --yes")).json();
    assert!(done["source"] == "nodes" && done["generation"] == 1, "{done}");
    assert!(operator.data_dir(Meta(0)).join("raft.before-1/CURRENT").exists());
    operator.launch(&[Meta(0)]);
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    operator.assert_serves();
    assert_eq!(operator.ok("config show").out, settings);
    operator.ok("range split t --timeout 20s");
    operator.status_when(|status| status["ranges"]["total"] == 4);
    let after = client(&operator.cluster);
    assert!(after.timestamp().await.unwrap() > issued);
    assert_eq!(ranges(&after).await.iter().filter(|range| range.descriptor.id > used).count(), 1);
    assert!(after.delete("events/acme/e1").await.unwrap_err().violation().is_some());
    execute(&after, "INSERT INTO events VALUES ('acme', 'e3', 3)").await;
    assert_used(&after, "acme 33; bolt 5").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_of_a_meta_service_that_responds_is_refused() {
    let mut operator = with_one_node().await;
    let other = operator.cluster.plan_meta().unwrap();
    for (member, why) in [(Meta(0), "a process uses"), (other, "needs no recovery")] {
        let refused = operator.run(&format!("{} --yes", recover(&operator.cluster, member)));
        assert!(refused.code == 5 && refused.err.contains(why), "{refused:?}");
    }
    operator.assert_serves();

    // A node that does not find the member is no proof of its loss.
    let [used, unused] =
        [Meta(0), other].map(|m| operator.cluster.process(m).spec().listen.to_string());
    operator.kill(&[Node(0)]);
    operator.set_flag(Node(0), "--meta", Some(&unused));
    operator.launch(&[Node(0)]);
    let line = recover(&operator.cluster, other).replace(&unused, &used);
    let refused = operator.until(&format!("{line} --yes"), |output| output.code != 3);
    assert!(refused.code == 5 && refused.err.contains("leads a quorum"), "{refused:?}");
    assert!(!operator.data_dir(other).join("FORMAT").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_recovery_of_the_meta_service_completes_when_repeated() {
    let mut operator = with_one_node().await;
    operator.lose_disks(&[Meta(0)]);
    let line = format!("{} --yes", recover(&operator.cluster, Meta(0)));
    let usual = operator.script.command(&line.split(' ').collect::<Vec<_>>());
    // The last attempt finds the state only in the new log of the one before it.
    for step in [1, 2, 3, 4, 5, 6, 3] {
        let mut command = Command::new(faults_binary().unwrap());
        command.args(usual.get_args());
        command.envs(usual.get_envs().filter_map(|(name, value)| value.map(|value| (name, value))));
        command.env(Fault::StopAtRecoveryStep.variable(), step.to_string());
        let stopped: CommandOutput = command.output().unwrap().into();
        assert!(stopped.err.contains("stopped by a fault switch"), "step {step}: {stopped:?}");
    }
    let done = operator.ok(&line).json();
    assert!(done["source"] == "member" && done["generation"] == 7, "{done}");
    operator.launch(&[Meta(0)]);
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn former_quorum_ends_and_all_nodes_follow_the_member_at_another_address() {
    let mut operator = with_three_members().await;
    let former = operator.cluster.metas();
    operator.kill(&[Meta(0), Meta(1), Meta(2), Node(2)]);
    let member = operator.cluster.plan_meta().unwrap();
    let done = operator.ok(&format!("{} --id 4 --yes", recover(&operator.cluster, member))).json();
    assert_eq!(done["missing_nodes"], json!([operator.id(Node(2))]));
    operator.cluster.start_all().unwrap();
    for old in former {
        let (code, log) = (operator.exit_code(old).await, operator.log(old));
        assert!(code == Some(8) && log.contains("was recovered"), "{code:?}: {log}");
        operator.cluster.forget(old).unwrap();
    }
    operator.script.meta = operator.cluster.meta_addresses().join(",");
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    operator.eventually_ok("status");
    // With two members, every timestamp needs both.
    let second = operator.cluster.add_meta().unwrap();
    operator.ok(&format!("meta add {} --wait --timeout 60s", operator.cluster.join_entry(second)));
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn last_of_three_machines_recovers_the_meta_service_and_then_the_ranges() {
    let mut operator = with_three_members().await;
    crate::common::replicas_are_equal(&client(&operator.cluster)).await;
    operator.lose_disks(&[Meta(1), Meta(2), Node(1), Node(2)]);
    operator.kill(&[Meta(0)]);
    let line = recover(&operator.cluster, Meta(0));
    let (without_node, _) = line.split_once(" --node").unwrap();
    let done = operator.ok(&format!("{without_node} --yes")).json();
    assert!(done["source"] == "member" && done["unknown_spans"] == 0, "{done}");
    operator.launch(&[Meta(0)]);
    let plan = operator.path("plan.json");
    operator.eventually_ok(&format!("recover plan {}", plan.display()));
    operator.ok(&format!("recover apply {} --yes", plan.display()));
    operator.assert_serves();
}

#[test]
fn recovery_needs_an_administrator_and_keeps_revocations_that_the_survivor_lacks() {
    let dir = tempfile::tempdir().unwrap();
    let options = ClusterOptions { nodes: 1, ..with_members(3) };
    let (root, mut cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), options);
    root.until_ok("upgrade finalize");
    let [kept, dropped] = ["kept", "dropped"].map(|name| {
        root.ok(&format!("user create {name}"));
        root.ok(&format!("grant {name} write --prefix k"));
        root.ok(&format!("token create {name} --out {name}"));
        root.acting_as(name)
    });
    dropped.until_ok("put k v");
    cluster.kill(&[Meta(0)]).unwrap();
    // Waits for a new leader.
    root.until_ok("put k v");
    root.ok("user drop dropped");
    let policy = cluster.process(Node(0)).spec().data_dir.join("policy.json");
    root.until("version", |_| !fs::read_to_string(&policy).unwrap().contains("dropped"));
    cluster.lose(&[Meta(1), Meta(2)]).unwrap();

    let line = format!("{} --yes", recover(&cluster, Meta(0)));
    let refused = kept.run(&line);
    assert!(refused.code == DENIED && refused.err.contains("role admin"), "{refused:?}");
    let done = root.ok(&line).json();
    assert!(done["source"] == "member" && done["generation"] == 1, "{done}");
    cluster.start_member(Meta(0)).unwrap();
    kept.until_ok("put k w");
    assert_eq!(dropped.run("get k").code, DENIED);
    assert!(!root.ok("user list").out.contains("dropped"));
}

/// A cluster of `isotherm up`, stopped when this is dropped.
struct Local(Script, TempDir);

impl Local {
    fn run(&self, line: &str) -> CommandOutput {
        let mut command = self.0.command(&line.split(' ').collect::<Vec<_>>());
        command
            .env_remove("ISOTHERM_CERTS")
            .env("ISOTHERM_DIR", self.1.path())
            .output()
            .unwrap()
            .into()
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.code, 0, "{line}: {output:?}");
        output.out
    }
}

impl Drop for Local {
    fn drop(&mut self) {
        self.run("down");
    }
}

#[test]
fn local_cluster_returns_after_the_loss_of_its_meta_directory() {
    let mut ports = PortBlock::take().unwrap();
    let address = ports.next_address().unwrap();
    let local = Local(Script { meta: address.to_string() }, tempfile::tempdir().unwrap());
    local.ok(&format!("up --detach --nodes 1 --ranges 2 --base-port {}", address.port()));
    local.ok("put greeting hello");
    assert_eq!(local.run("recover meta --yes").code, 5);
    local.ok("down");
    fs::remove_dir_all(local.1.path().join("meta-1")).unwrap();
    local.ok("recover meta --yes");
    local.ok("up --detach");
    assert!(local.ok("scan").contains("hello"));
}
