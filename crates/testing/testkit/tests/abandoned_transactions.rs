//! Transactions whose coordinator or primary range has failed: `status`, `hot` and `recover`.

use crate::common::operated::{Operated, PATIENCE, with_members};
use crate::common::{client, metric};
use isotherm_client::Action;
use isotherm_testkit::{ClusterOptions, Member, faults_binary};
use isotherm_types::Fault;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// In the first range.
const PRIMARY: &str = "0home";
/// In the second range. It has a command for a terminal.
const OTHER: &str = "~other\u{1b}[2J";

/// Two ranges, and coordinators that end between any two steps.
async fn start(nodes: usize, replicas: usize) -> Operated {
    let env = BTreeMap::from([(Fault::CoordinatorStops.variable().to_owned(), "1".to_owned())]);
    let binary = Some(faults_binary().unwrap());
    let operator =
        Operated::start_empty(ClusterOptions { nodes, replicas, env, binary, ..with_members(1) })
            .await;
    operator.ok("config set scheduler.enabled false");
    write_both(&operator);
    operator
}

#[track_caller]
fn write_both(operator: &Operated) {
    for key in [PRIMARY, OTHER] {
        operator.eventually_ok(&format!("put {key} 0"));
    }
}

/// The leaders of the first and of the second range.
fn leaders(operator: &Operated) -> [Member; 2] {
    let listed = operator
        .until("range list", |output| output.code == 0 && !output.out.contains("\"leader\":null"));
    let ranges = listed.json();
    [0_usize, 1].map(|at| {
        (0..3).map(Member::Node).find(|node| ranges[at]["leader"] == operator.id(*node)).unwrap()
    })
}

/// Kills `victim` amid transfers, when the `running` nodes have many intents. Most of these stay for a second.
async fn kill_amid_transfers(operator: &mut Operated, running: &[Member], victim: Member) {
    let (client, began) = (client(&operator.cluster), Instant::now());
    let (mut transfers, mut intents) = (JoinSet::new(), 0.0);
    loop {
        let round = Instant::now();
        assert!(began.elapsed() < PATIENCE, "{intents} intents: {:?}", transfers.try_join_next());
        for _ in 0..4 {
            let (client, actions) =
                (client.clone(), vec![Action::add(PRIMARY, -1), Action::add(OTHER, 1)]);
            transfers.spawn(async move { client.transact(actions).await });
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
        intents = 0.0;
        for node in running {
            intents +=
                metric(operator.cluster.process(*node).http(), "isotherm_transaction_intents")
                    .await;
        }
        if intents >= 20.0 {
            // After a slow round the counted intents may be gone. Unlike a kill, a pause can be undone.
            let process = operator.cluster.process_mut(victim);
            process.pause().unwrap();
            if round.elapsed() < Duration::from_millis(500) {
                break;
            }
            process.resume().unwrap();
        }
    }
    operator.kill(&[victim]);
    transfers.shutdown().await;
}

/// A cluster in which the only replica of the primary range is down, and its node.
async fn without_primary() -> (Operated, Member) {
    let mut operator = start(2, 1).await;
    let [primary, other] = leaders(&operator);
    assert_ne!(primary, other);
    kill_amid_transfers(&mut operator, &[other], primary).await;
    (operator, primary)
}

/// Every transfer was applied to both keys or to none, and neither is blocked.
#[track_caller]
fn assert_balanced_and_free(operator: &Operated) {
    assert_eq!(operator.eventually_ok("aggregate --fn sum --no-index").json()["sum"], 0);
    assert_free(operator);
}

#[track_caller]
fn assert_free(operator: &Operated) {
    write_both(operator);
    operator.eventually_ok(&format!("get {OTHER}"));
    operator.status_when(|status| status["transaction_waits"].as_array().unwrap().is_empty());
}

#[track_caller]
fn assert_reports_lost_primary(report: &Value) {
    let listed = report["transactions_in_doubt"].as_array().unwrap();
    let hex = serde_json::json!([{"hex": "7e6f746865721b5b324a"}]);
    assert!(
        listed
            .iter()
            .any(|one| one["lost"] == "home" && one["home"] == PRIMARY && one["keys"] == hex),
        "{report}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_killed_coordinator_become_free_without_it() {
    let mut operator = start(3, 3).await;
    let [coordinator, _] = leaders(&operator);
    kill_amid_transfers(&mut operator, &[0, 1, 2].map(Member::Node), coordinator).await;
    assert_balanced_and_free(&operator);
}

#[tokio::test(flavor = "multi_thread")]
async fn status_and_hot_name_the_blocked_key_and_its_primary_until_that_returns() {
    let (mut operator, primary) = without_primary().await;
    let reader = client(&operator.cluster);
    let reading = tokio::spawn(async move { while reader.get(OTHER).await.is_err() {} });
    let status = operator.status_when(|status| {
        status["transaction_waits"][0]["waiting_reads"].as_u64() > Some(0)
            && status["problems"].to_string().contains("which has no leader; start its nodes")
    });
    reading.abort();
    let waits = &status["transaction_waits"][0];
    assert!(
        waits["key"] == OTHER && waits["home"] == PRIMARY && waits["home_leader"].is_null(),
        "{status}"
    );
    operator.until("hot --once", |output| {
        output.code == 0
            && output
                .json()
                .as_array()
                .unwrap()
                .iter()
                .any(|range| range["transaction_waits"]["key"] == OTHER)
    });
    for (line, text) in [("status", "blocked key \"~other"), ("hot --once", "b\"~other")] {
        let shown = operator.until(&format!("{line} -o table"), |output| {
            [text, PRIMARY, "(no leader)"].iter().all(|part| output.out.contains(*part))
        });
        assert!(!shown.out.contains('\u{1b}'), "{shown:?}");
    }

    let diagnosis = operator.ok("status --why-slow").json();
    let first = &diagnosis["findings"][0];
    assert!(first["cause"] == "blocked_transaction" && first["key"] == OTHER, "{diagnosis}");

    operator.launch(&[primary]);
    assert_balanced_and_free(&operator);
    operator.eventually_ok("status");
}

#[tokio::test(flavor = "multi_thread")]
async fn recovery_reports_the_transactions_of_a_lost_primary_and_frees_their_keys() {
    let (operator, _) = without_primary().await;
    let path = operator.path("plan.json");
    let shown = operator.ok(&format!("recover plan {} --timeout 30s -o table", path.display()));
    assert!(shown.out.contains("may have committed") && shown.out.contains(PRIMARY), "{shown:?}");
    let mut file: Value = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    assert_reports_lost_primary(&file);

    // As if they had all begun after the plan.
    file["transactions_in_doubt"] = Value::Array(Vec::new());
    std::fs::write(&path, file.to_string()).unwrap();
    let line = format!("recover apply {} --timeout 30s --yes --allow-empty", path.display());
    assert_reports_lost_primary(&operator.ok(&line).json());
    assert_free(&operator);
}

#[tokio::test(flavor = "multi_thread")]
async fn survivor_with_all_entries_keeps_transactions_whole_and_deadlines_in_force() {
    let mut operator = start(3, 3).await;
    operator.ok("index create total --prefix 1 --fn count,sum");
    // From now on every committed entry is in the log of the survivor.
    operator.kill(&[Member::Node(1)]);
    write_both(&operator);
    operator.eventually_ok("put 1kept 0 --ttl 1h");
    let deadline = operator.ok("ttl 1kept -o json").json()["expires_at"].clone();
    assert!(deadline.is_string(), "{deadline}");
    operator.eventually_ok("put 1brief 5 --ttl 3s");
    kill_amid_transfers(&mut operator, &[0, 2].map(Member::Node), Member::Node(2)).await;

    for verb in ["plan", "apply --yes"] {
        let line = format!("recover {verb} {} --timeout 30s", operator.path("plan.json").display());
        assert_reports_lost_primary(&operator.ok(&line).json());
    }
    operator.until("get 1brief", |output| output.code == 4);
    assert_balanced_and_free(&operator);
    assert_eq!(operator.ok("ttl 1kept -o json").json()["expires_at"], deadline);
    let indexed = operator.until("aggregate --prefix 1 --fn sum --explain", |output| {
        output.code == 0 && !output.out.contains("\"by\":\"scan")
    });
    assert_eq!(indexed.json()["sum"], 0);
    operator.eventually_ok("expire 1kept 2h");
}
