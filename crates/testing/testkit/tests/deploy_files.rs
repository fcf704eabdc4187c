//! The Helm chart, the Compose file and the dashboard. Most checks are in `deploy/tests/test_files.py`.

use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, skip};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Whether `program` is installed. If not, the test is reported as skipped.
fn has(program: &str) -> bool {
    let started = Command::new(program).arg("--help").output();
    started.inspect_err(|error| skip(&format!("{program} cannot be run: {error}"))).is_ok()
}

/// The output of a program that has to succeed in `deploy`.
fn run(program: &str, args: &str) -> String {
    let deploy = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../../deploy");
    let ended = Command::new(program).args(args.split(' ')).current_dir(deploy).output().unwrap();
    let ended = CommandOutput::from(ended);
    assert_eq!(ended.code, 0, "{}{}", ended.out, ended.err);
    ended.out
}

fn assert_python_tests_pass(class: &str, needed: &str) {
    if has("python3") && has(needed) {
        run("python3", &format!("tests/test_files.py {class}"));
    }
}

#[test]
fn chart_renders_what_its_values_ask_for() {
    assert_python_tests_pass("Chart", "helm");
}

#[test]
fn compose_file_builds_its_image_and_connects_the_command() {
    assert_python_tests_pass("Compose", "helm");
}

#[test]
fn dashboard_shows_only_processes_of_the_selected_cluster() {
    assert_python_tests_pass("Dashboard", "promtool");
}

#[tokio::test(flavor = "multi_thread")]
async fn hook_of_the_chart_holds_a_node_until_the_previous_one_is_back() {
    if !has("helm") {
        return;
    }
    let rendered = run(
        "helm",
        "template helm/isotherm --kube-version 1.31.0 -s templates/node.yaml --set stopWaitSeconds=2,insecure=true",
    );
    let (_, hook) = rendered.split_once("preStop:").expect("nodes have a preStop hook");
    let hook = hook.lines().find_map(|line| line.trim().strip_prefix("command: ")).unwrap();

    let mut cluster = ProcessCluster::start(&ClusterOptions::default()).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let hook = hook.replace("127.0.0.1:8410", &cluster.process(Member::Node(0)).http().to_string());
    let hook: Vec<&str> = serde_json::from_str(&hook).unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let ends_with = |code: i32| {
        // Repeating cannot cure wrong usage.
        let ended = script.until(&hook[1..], |ended| ended.code == code || ended.code == 2);
        assert_eq!(ended.code, code, "{ended:?}");
    };

    ends_with(0);
    cluster.kill(&[Member::Node(1)]).unwrap();
    ends_with(6);
    // The hook of an upgrade keeps a node with replicas, even one that is down.
    let address = cluster.process(Member::Node(1)).spec().listen.to_string();
    let kept = script.until(&["node", "can-remove", address.as_str()], |ended| ended.code != 3);
    assert!(kept.code == 6 && kept.err.contains("isotherm node decommission"), "{kept:?}");
    // A node with an unexpected address may be the one that is dropped.
    let all = [0, 1, 2].map(|n| cluster.process(Member::Node(n)).spec().listen.to_string());
    for (staying, code) in [(all[..2].join(","), 6), (all.join(","), 0)] {
        let ended =
            script.run(&["node", "can-remove", "127.0.0.1:1", "--staying", staying.as_str()]);
        assert_eq!(ended.code, code, "{ended:?}");
    }
    cluster.start_member(Member::Node(1)).unwrap();
    ends_with(0);
}
