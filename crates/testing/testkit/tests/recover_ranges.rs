//! `recover plan`, `apply` and `acknowledge`, after the loss of nodes.

use crate::checked_writes::execute;
use crate::common::operated::{Operated, with_members};
use crate::common::script::CommandOutput;
use crate::common::sql_answer::answer;
use crate::common::{client, ranges, replicas_are_equal};
use crate::watch::{changes_up_to, described, failure, of_prefix};
use isotherm_client::ErrorKind;
use isotherm_proto::internal::TimestampsRequest;
use isotherm_proto::internal::meta_service_client::MetaServiceClient;
use isotherm_testkit::{ClusterOptions, Member, faults_binary};
use isotherm_types::{BEFORE_RECOVERY, Fault};
use serde_json::{Value, json};
use std::process::Command;

const LOST: [Member; 2] = [Member::Node(1), Member::Node(2)];

/// Runs `recover` with the file of the plan after `words`.
fn recover(operator: &Operated, words: &str) -> CommandOutput {
    operator.run(&format!("recover {words} {} --timeout 30s", operator.path("plan.json").display()))
}

#[track_caller]
fn expect(output: &CommandOutput, code: i32, text: &str) {
    assert!(
        output.code == code && (output.out.contains(text) || output.err.contains(text)),
        "{output:?}"
    );
}

#[track_caller]
fn plan(operator: &Operated) -> Value {
    expect(&recover(operator, "plan"), 0, "lost_nodes");
    serde_json::from_slice(&std::fs::read(operator.path("plan.json")).unwrap()).unwrap()
}

#[track_caller]
fn apply(operator: &Operated) {
    expect(&recover(operator, "apply --yes"), 0, "\"changed\":true");
}

/// Runs an `apply` that ends after `step`.
#[track_caller]
fn apply_until(operator: &Operated, step: u64) {
    let usual = operator.script.command(&["recover", "apply", "--yes", "--timeout", "30s"]);
    let mut command = Command::new(faults_binary().unwrap());
    command.args(usual.get_args()).arg(operator.path("plan.json"));
    command.envs(usual.get_envs().filter_map(|(name, value)| value.map(|value| (name, value))));
    command.env(Fault::StopAtRecoveryStep.variable(), step.to_string());
    expect(&command.output().unwrap().into(), 1, "stopped by a fault switch");
}

/// Asks as `node` does when it wakes from a pause, before its next heartbeat.
async fn gets_timestamps(operator: &Operated, node: Member) -> bool {
    let address = operator.cluster.process(Member::Meta(0)).spec().listen.to_string();
    let mut meta = MetaServiceClient::new(isotherm_transport::channel(&address).unwrap());
    let request = TimestampsRequest { count: 1, node_id: operator.id(node), ..Default::default() };
    let mut responses =
        meta.timestamps(futures::stream::iter([request])).await.unwrap().into_inner();
    responses.message().await.unwrap().unwrap().error.is_none()
}

/// A cluster in which every replica has all rows.
async fn start(options: ClusterOptions) -> Operated {
    let operator = Operated::start(options).await;
    replicas_are_equal(&client(&operator.cluster)).await;
    operator
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_replicas_and_indexes_return_after_two_of_three_nodes_are_lost() {
    let mut operator = start(with_members(1)).await;
    operator.ok("index create total --prefix 0 --fn count,sum");
    // From now on every acknowledged write is in the log of the survivor.
    operator.lose_disks(&LOST[..1]);
    let client = client(&operator.cluster);
    operator.eventually_ok("put 0a 3");
    let counted = "CREATE TABLE events (id text PRIMARY KEY, units bigint) WITH (key = 'E/{id}');
        CREATE COUNTER used ON events () SUM (units) MAX 100; INSERT INTO events VALUES ('e1', 30)";
    execute(&client, counted).await;
    let written = client.put("0b", "4").await.unwrap();
    let mut watch = client.watch(of_prefix("0"));
    changes_up_to(&mut watch, written).await;
    operator.lose_disks(&LOST[1..]);
    operator.launch(&LOST);

    let file = plan(&operator);
    assert_eq!(file["ranges"][0]["continues_on_node"], operator.id(Member::Node(0)), "{file}");
    assert!(file["ranges"][0]["writes_may_be_missing_after"].is_string(), "{file}");
    expect(&recover(&operator, "apply"), 2, "--yes");
    apply(&operator);
    operator.assert_serves();
    assert_eq!(client.get("0b").await.unwrap().unwrap().value, "4");
    expect(&operator.run(&format!("get 0b --at {written}")), 8, BEFORE_RECOVERY);

    // The watch may have delivered a write that is lost now. A new write spares it the wait for its next round.
    let written = client.put("0b", "4").await.unwrap();
    let ended = failure(&mut watch).await;
    assert_eq!(ended.kind, ErrorKind::SnapshotTooOld, "{ended}");
    let mut watch = client.watch(of_prefix("0").snapshot());
    assert_eq!(described(&changes_up_to(&mut watch, written).await), "Put 0a=3; Put 0b=4");
    let written = client.put("0a", "3").await.unwrap();
    assert_eq!(described(&changes_up_to(&mut watch, written).await), "Put 0a=3");

    expect(&operator.run("status"), 6, "may lack writes");
    operator.ok("recover acknowledge");
    operator.eventually_ok("status");
    assert!(ranges(&client).await.iter().all(|range| range.descriptor.voters().count() == 3));
    replicas_are_equal(&client).await;
    let indexed = operator.until("aggregate --prefix 0 --fn sum --explain", |output| {
        output.code == 0 && !output.out.contains("\"by\":\"scan")
    });
    assert_eq!(indexed.json()["sum"], 7);
    assert_eq!(operator.ok("aggregate --prefix 0 --fn sum --no-index").json()["sum"], 7);
    assert_eq!(answer(&client, r#"SELECT sum(_value) FROM "" WHERE _key LIKE '0%'"#).await, "7");

    operator.ok("table check events");
    execute(&client, "INSERT INTO events VALUES ('e2', 3)").await;
    let over = client.execute_sql("INSERT INTO events VALUES ('e3', 68)").await;
    assert_eq!(over.unwrap_err().sqlstate(), Some("23514"));
    assert_eq!(answer(&client, "SELECT count, units FROM used").await, "2 33");
}

#[tokio::test(flavor = "multi_thread")]
async fn excluded_nodes_end_when_they_reach_the_meta_service_or_a_survivor() {
    let mut operator = start(with_members(1)).await;
    operator.kill(&LOST);
    plan(&operator);
    apply(&operator);
    operator.eventually_ok("put a later");
    assert!(gets_timestamps(&operator, Member::Node(0)).await);
    assert!(!gets_timestamps(&operator, LOST[0]).await);
    for has_meta in [true, false] {
        if !has_meta {
            operator.kill(&[Member::Meta(0), Member::Node(0)]);
            operator.launch(&[Member::Node(0)]);
        }
        let logged = LOST.map(|member| operator.log(member).len());
        operator.launch(&LOST);
        for (member, logged) in LOST.into_iter().zip(logged) {
            assert!(operator.exit_code(member).await.is_some_and(|code| code != 0));
            let log = operator.log(member);
            assert!(log[logged..].contains("excluded by a recovery"), "{log}");
        }
    }
    operator.launch(&[Member::Meta(0)]);
    assert_eq!(operator.eventually_ok("get a").out.trim(), "later");
}

#[tokio::test(flavor = "multi_thread")]
async fn excluded_nodes_that_wake_from_a_pause_serve_no_old_value() {
    let mut operator = start(with_members(1)).await;
    let stale = client(&operator.cluster);
    let all = ranges(&stale).await;
    let range = all.iter().find(|range| range.descriptor.span.contains(b"a")).unwrap();
    let (range, to) = (range.descriptor.id.get(), operator.id(LOST[0]));
    operator.eventually_ok(&format!("range transfer-leader {range} --to {to}"));
    stale.put("a", "old").await.unwrap();
    for member in LOST {
        operator.cluster.process_mut(member).pause().unwrap();
    }
    plan(&operator);
    apply(&operator);
    operator.eventually_ok("put a new");

    // The others respond a moment later than the read arrives.
    let others = [Member::Meta(0), Member::Node(0)];
    for member in others {
        operator.cluster.process_mut(member).pause().unwrap();
    }
    for member in LOST {
        operator.cluster.process_mut(member).resume().unwrap();
    }
    let early = tokio::time::timeout(std::time::Duration::from_millis(500), stale.get("a")).await;
    // A process can still respond between a signal and its stop.
    if let Ok(Ok(row)) = early {
        assert_eq!(row.unwrap().value, "new");
    }
    for member in others {
        operator.cluster.process_mut(member).resume().unwrap();
    }
    for member in LOST {
        assert!(operator.exit_code(member).await.is_some_and(|code| code != 0));
    }
    assert_eq!(operator.eventually_ok("get a").out.trim(), "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn needless_edited_and_outdated_plans_are_refused_and_change_nothing() {
    let mut operator = start(with_members(1)).await;
    expect(&recover(&operator, "plan"), 5, "nothing to recover");
    operator.kill(&LOST);
    let (file, path) = (plan(&operator), operator.path("plan.json"));

    let mut edited = file.clone();
    edited["ranges"] = json!([]);
    edited["spans_without_copy"] = json!([{"from": "", "to": ""}]);
    std::fs::write(&path, edited.to_string()).unwrap();
    expect(&recover(&operator, "apply --yes --allow-empty"), 5, "does not match the copies");
    plan(&operator);
    let kept = std::fs::read_to_string(operator.path("plan.json~")).unwrap();
    assert_eq!(kept, edited.to_string());

    std::fs::write(&path, file.to_string()).unwrap();
    operator.launch(&LOST);
    operator.eventually_ok("status");
    expect(&recover(&operator, "apply --yes"), 5, "responds");
    operator.eventually_ok("status");
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_completes_after_all_processes_end_at_each_step() {
    let mut operator = start(with_members(1)).await;
    operator.lose_disks(&LOST);
    plan(&operator);
    for step in 1..=4 {
        apply_until(&operator, step);
        expect(&operator.run("recover acknowledge"), 5, "not complete");
        operator.kill(&[Member::Meta(0), Member::Node(0)]);
        operator.launch(&[Member::Meta(0), Member::Node(0)]);
        operator.until("node list", |output| output.out.contains("\"up\""));
    }
    apply(&operator);
    expect(&recover(&operator, "apply"), 0, "\"changed\":false");
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn new_plan_recovers_from_a_further_loss_during_a_recovery() {
    let mut operator =
        start(ClusterOptions { nodes: 5, replicas: 5, ranges: 1, ..ClusterOptions::default() })
            .await;
    operator.ok("config set scheduler.enabled false");
    operator.kill(&[2, 3, 4].map(Member::Node));
    let chosen = plan(&operator)["ranges"][0]["continues_on_node"].clone();
    apply_until(&operator, 4);
    let next = Member::Node(usize::from(chosen == operator.id(Member::Node(1))));
    operator.kill(&[next]);
    expect(&recover(&operator, "apply --yes"), 5, "outdated");
    plan(&operator);
    apply(&operator);
    operator.assert_serves();
}

#[tokio::test(flavor = "multi_thread")]
async fn span_without_a_copy_is_emptied_on_request_and_restored_alone() {
    let mut operator =
        start(ClusterOptions { nodes: 2, replicas: 1, ranges: 1, ..ClusterOptions::default() })
            .await;
    operator.ok("config set scheduler.enabled false");
    let backup = operator.path("backup").display().to_string();
    operator.ok(&format!("backup create {backup}"));
    operator.ok("range split h");
    operator.ok("range split m");
    operator.until("range list", |output| output.out.contains("\"m\""));
    let all = ranges(&client(&operator.cluster)).await;
    let middle = &all.iter().find(|range| range.descriptor.span.contains(b"h")).unwrap().descriptor;
    let host = middle.replicas[0].node;
    let other = Member::Node(usize::from(operator.id(Member::Node(0)) == host.get()));
    operator.ok(&format!(
        "range move {} --from {host} --to {} --wait --timeout 30s",
        middle.id,
        operator.id(other)
    ));
    operator.ok("put m later");
    operator.lose_disks(&[other]);

    // The first node keeps its copy for a moment after the move.
    let line = format!("recover plan {}", operator.path("plan.json").display());
    operator.until(&line, |output| output.out.contains("\"spans_without_copy\":1"));
    assert_eq!(plan(&operator)["spans_without_copy"], json!([{"from": "h", "to": "m"}]));
    expect(&recover(&operator, "apply --yes"), 5, "--allow-empty");
    expect(&recover(&operator, "apply --yes --allow-empty"), 0, "\"changed\":true");
    assert_eq!(operator.eventually_ok("scan --from h --to m").out, "");
    expect(&operator.run("status"), 6, "1 spans became empty");

    assert_eq!(operator.ok(&format!("restore {backup} --from h --to m")).json()["rows"], 5);
    for key in ["g", "h", "lz"] {
        operator.ok(&format!("put {key} later"));
    }
    operator.ok(&format!("restore {backup} --from h --to m --overwrite --yes"));
    for (key, value) in [("g", "later"), ("h", "h"), ("m", "later")] {
        assert_eq!(operator.ok(&format!("get {key}")).out.trim(), value);
    }
    operator.assert_serves();
}

/// Two nodes with one replica of each range. The returned one has only the keys from `bound` on.
async fn divided_at(bound: &str) -> (Operated, Member) {
    let options = ClusterOptions { nodes: 2, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let operator = start(options).await;
    operator.ok("config set scheduler.enabled false");
    operator.ok(&format!("range split {bound}"));
    operator.until("range list", |output| output.out.contains(&format!("\"{bound}\"")));
    let last = ranges(&client(&operator.cluster)).await.pop().unwrap().descriptor;
    let host = last.replicas[0].node;
    let other = Member::Node(usize::from(operator.id(Member::Node(0)) == host.get()));
    let to = operator.id(other);
    operator.ok(&format!("range move {} --from {host} --to {to} --wait --timeout 30s", last.id));
    (operator, other)
}

/// Recovers the cluster of [`divided_at`] without the rows of its lost node.
fn apply_empty(operator: &Operated) -> Value {
    // The first node keeps its copy for a moment after the move.
    let line = format!("recover plan {}", operator.path("plan.json").display());
    operator.until(&line, |output| output.out.contains("\"spans_without_copy\":1"));
    let applied = recover(operator, "apply --yes --allow-empty");
    expect(&applied, 0, "\"changed\":true");
    applied.json()
}

#[tokio::test(flavor = "multi_thread")]
async fn time_before_a_recovery_is_neither_read_nor_backed_up_nor_undone() {
    let (mut operator, lost) = divided_at("h").await;
    let (client, dir) = (client(&operator.cluster), operator.path("b").display().to_string());
    operator.ok(&format!("backup create {dir}/monday"));
    let at = client.timestamp().await.unwrap();
    operator.lose_disks(&[lost]);
    let tuesday = format!("backup create {dir}/tuesday");
    operator.until(&format!("{tuesday} --timeout 1s"), |output| output.err.contains("stays in"));
    apply_empty(&operator);

    for line in [
        "get k".to_owned(),
        "scan --from h".to_owned(),
        "aggregate --fn count".to_owned(),
        "sql SELECT\tcount(*)\tFROM\tk".to_owned(),
        format!("backup create {dir}/full"),
        format!("backup create {dir}/incremental --base {dir}/monday"),
    ] {
        expect(&operator.run(&format!("{line} --at {at}")), 8, BEFORE_RECOVERY);
    }
    expect(&operator.run(&format!("undo --prefix k --to {at} --yes")), 8, "recover");
    assert!(!operator.ok("config show").out.contains("protected.backup-"));
    expect(&operator.run(&tuesday), 8, "--restart");

    // A part of the recovered range moves to a new node, and all processes restart.
    operator.launch(&[lost]);
    operator.eventually_ok("range split k");
    operator.until("range list", |output| output.out.contains("\"k\""));
    operator.until("node list", |output| output.out.matches("\"up\"").count() == 2);
    let last = ranges(&client).await.pop().unwrap().descriptor;
    let (from, to) = (last.replicas[0].node, operator.id(lost));
    operator.ok(&format!("range move {} --from {from} --to {to} --wait --timeout 30s", last.id));
    let all = [Member::Meta(0), Member::Node(0), Member::Node(1)];
    operator.kill(&all);
    operator.launch(&all);
    for key in ["i", "k"] {
        operator.eventually_ok(&format!("put {key} later"));
        assert_eq!(client.get_at(key, at).await.unwrap_err().kind, ErrorKind::SnapshotTooOld);
    }
    operator.ok(&format!("{tuesday} --restart"));
}

#[tokio::test(flavor = "multi_thread")]
async fn command_that_a_recovery_prints_restores_the_span_from_a_continuous_backup() {
    for (bound, name) in [("h", "b"), ("h;$x", "it's")] {
        let (mut operator, lost) = divided_at(bound).await;
        let follow = format!("backup follow {} --once", operator.path(name).display());
        operator.ok(&follow);
        operator.ok("put k later");
        operator.ok(&follow);
        operator.lose_disks(&[lost]);
        let applied = apply_empty(&operator);
        expect(&operator.run("status"), 6, "has a gap");
        operator.ok(&follow);

        let printed = applied["restore_commands"][0].as_str().unwrap();
        let words = Command::new("sh").args(["-c", &format!("echo {printed}")]).output().unwrap();
        let words = String::from_utf8(words.stdout).unwrap();
        operator.ok(words.trim().strip_prefix("isotherm ").unwrap());
        assert_eq!(operator.ok("get k").out.trim(), "later");
        operator.assert_serves();
    }
}
