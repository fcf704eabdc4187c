//! `erase`, on real processes. An erasure takes over a minute, because ranges remember results for that long.

mod search;

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, replicas_are_equal};
use crate::stored_columns::wait_until_stored;
use isotherm_client::{Action, Bytes};
use isotherm_net::Credentials;
use isotherm_testkit::{ClusterOptions, Member};
use search::{Place, find};
use serde_json::Value;
use std::time::Duration;

const SECRET: &str = "Qx7-forget-me";
const KEPT: &str = "Zk4-keep-me";

fn places(operator: &Operated, member: Member, text: &str) -> Vec<Place> {
    find(&operator.cluster, member, text).into_iter().map(|found| found.0).collect()
}

/// The control: waits until the search finds the secret in all of these places.
async fn wait_until_found(operator: &Operated, node: Member, wanted: &[Place]) {
    eventually(PATIENCE, async || {
        let found = places(operator, node, SECRET);
        let has_all = wanted.iter().all(|place| found.contains(place));
        has_all.then_some(()).ok_or(format!("{node} has it only in {found:?}"))
    })
    .await;
}

/// Runs an erasure that cannot end, and returns its report.
fn blocked(operator: &Operated, flags: &str, kind: &str) -> Value {
    let output = operator.run(&format!("erase --prefix acme/ --keep-rows {flags}"));
    let report = output.json();
    let is_named = report["waits_for"].as_array().unwrap().iter().any(|own| own["kind"] == kind);
    assert!(output.code == 7 && report["done"] == false && is_named, "{output:?}");
    report
}

#[tokio::test(flavor = "multi_thread")]
async fn after_an_erasure_no_decoded_file_of_any_node_has_the_values() {
    let mut options = ClusterOptions { nodes: 3, ranges: 1, ..ClusterOptions::default() };
    options.env.insert("ISOTHERM_FLUSH_INTERVAL".into(), "300ms".into());
    let mut operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    let (client, file) = (client(&operator.cluster), operator.path("rows.csv"));
    let lines: String = (10_000..30_000).map(|id| format!("{id},{SECRET}-{}\n", id % 50)).collect();
    std::fs::write(&file, format!("id,note\n{lines}")).unwrap();
    operator.ok(&format!("import {} --record --prefix acme/ --key id", file.display()));
    assert!(answer(&client, "SELECT count(*), max(note) FROM acme").await.contains(SECRET));
    wait_until_stored(&operator.cluster, &Credentials::process()).await;

    // The log of the parent keeps the values, and the transaction leaves a patch, an intent and deduplication records.
    operator.ok("range split b");
    let actions = vec![
        Action::put("other", KEPT),
        Action::get("acme/10000"),
        Action::put("acme/10001", SECRET),
    ];
    client.transact(actions).await.unwrap();
    let seeing = vec![Action::put("other", "never"), Action::check_value("acme/10001", "else")];
    client.transact(seeing).await.unwrap();
    client.put("acme/replaced", SECRET).await.unwrap();
    for node in operator.cluster.nodes() {
        wait_until_found(&operator, node, &[Place::CompressedBlock, Place::Log, Place::Columns])
            .await;
    }

    // One node loses its replica, one gets it by a snapshot, and one misses the delete.
    let (left, absent) = (Member::Node(0), Member::Node(1));
    let joined = operator.cluster.add_node(&[]).unwrap();
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    let range = client.admin().range_of_key(&Bytes::from("acme/")).await.unwrap().descriptor.id;
    let (from, to) = (operator.id(left), operator.id(joined));
    operator.eventually_ok(&format!("range move {range} --from n{from} --to n{to} --wait"));
    let absent_id = operator.id(absent);
    operator.kill(&[absent]);
    let hold = client.hold(client.timestamp().await.unwrap()).await.unwrap();
    operator.eventually_ok("delete --prefix acme/ --yes");
    client.put("acme/replaced", KEPT).await.unwrap();
    operator.ok("config set history.retention 1s");

    let report = blocked(&operator, "--timeout 8s", "absent");
    assert!(report["waits_for"].as_array().unwrap().iter().any(|own| own["node"] == absent_id));
    assert_eq!(report["has_rows"], true);
    let before = report["before"].as_str().unwrap();
    operator.launch(&[absent]);
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    blocked(&operator, &format!("--before {before} --timeout 25s"), "hold");
    assert!(operator.ok(&format!("get acme/10001 --at {}", hold.at())).out.contains(SECRET));
    for node in operator.cluster.nodes() {
        assert!(!places(&operator, node, SECRET).is_empty(), "{node} has nothing to erase");
    }

    hold.release().await;
    let erased =
        operator.ok(&format!("erase --prefix acme/ --keep-rows --before {before} --timeout 3min"));
    assert_eq!(erased.json()["done"], true);
    for member in operator.cluster.members() {
        let found = find(&operator.cluster, member, SECRET);
        assert!(found.is_empty(), "{member}: {found:?}");
    }
    assert!(!places(&operator, joined, KEPT).is_empty(), "the search still finds rows");

    // The rewritten logs and files outlast a crash.
    let nodes = operator.cluster.nodes();
    operator.kill(&nodes);
    operator.launch(&nodes);
    for key in ["other", "acme/replaced"] {
        assert!(operator.eventually_ok(&format!("get {key}")).out.contains(KEPT));
    }
    assert_eq!(operator.run("get acme/10001").code, 4);
    replicas_are_equal(&client).await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_removes_expired_values_and_the_file_of_deadlines() {
    let (mut options, node) = (with_redis(1), Member::Node(0));
    // An eighth of it holds 600 expiry times.
    options.env.insert("ISOTHERM_INDEX_MEMORY_BYTES".into(), (512 << 10).to_string());
    let operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    operator.ok("config set history.retention 1s");
    let client = client(&operator.cluster);
    let write = async |prefix: &str, value: &'static str, seconds: u64| {
        for first in (0..2000).step_by(250) {
            let ttl = Duration::from_secs(seconds);
            let row = |n| Action::put(format!("{prefix}{n:04}"), value).ttl(ttl);
            client.transact((first..first + 250).map(row).collect()).await.unwrap();
        }
    };
    // The first rows keep the file in use, and the last ones cause the scan that writes it.
    write("other/", KEPT, 3600).await;
    write(&format!("acme/long/{SECRET}"), "1", 7200).await;
    write("acme/short/", "Wd2-expired", 3).await;
    wait_until_found(&operator, node, &[Place::Unnamed]).await;
    assert!(!places(&operator, node, "Wd2-expired").is_empty());
    operator.ok("delete --prefix acme/long/ --yes");
    operator.until("get acme/short/1999", |output| output.code == 4);

    let report = operator.ok("erase --prefix acme/ --timeout 3min").json();
    assert!(report["done"] == true && report["has_rows"] == false, "{report}");
    assert!(!places(&operator, node, SECRET).contains(&Place::Unnamed));
    assert!(places(&operator, node, "Wd2-expired").is_empty());
    assert_eq!(answer(&client, "SELECT count(*) FROM other").await, "2000");
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_names_the_absent_nodes_of_a_range_without_a_quorum() {
    let options = ClusterOptions { nodes: 3, ranges: 1, ..ClusterOptions::default() };
    let mut operator = Operated::start_empty(options).await;
    operator.kill(&[Member::Node(0), Member::Node(1)]);
    operator.until("erase --prefix acme/ --dry-run --timeout 2s", |output| {
        output.code == 0 && output.out.matches("is absent").count() == 2
    });
    let output = operator.ok("erase --prefix acme/ --dry-run --timeout 2s");
    assert!(output.json()["has_rows"].is_null(), "{output:?}");
}
