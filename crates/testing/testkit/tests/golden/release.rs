//! What the releases with cluster versions 8 to 12 have stored opens whole. `scripts/golden.py` wrote the archives.

use super::unpack;
use crate::common::operated::{PATIENCE, with_members, with_redis};
use crate::common::operator::{DENIED, DISCONNECTED, Operator};
use crate::common::sql_answer::answer;
use crate::common::{eventually, metric_as};
use isotherm_testkit::{ClusterOptions, ProcessCluster, isotherm_binary};
use isotherm_types::ClusterVersion;
use serde_json::{Value, json};
use std::path::Path;
use std::time::SystemTime;

/// Starts a cluster in `dir`, where an archive was unpacked. Also returns what the release printed.
fn start(dir: &Path, options: ClusterOptions) -> (Operator, ProcessCluster, Value) {
    let expected = std::fs::read_to_string(dir.join("expected.json")).unwrap();
    let (root, cluster) = Operator::launch(isotherm_binary().unwrap(), dir.to_owned(), options);
    // A cluster with deadlines waits for this, because it has been down since the archive was written.
    let now = humantime::format_rfc3339_seconds(SystemTime::now());
    root.until_ok(&format!("config set expiry.confirmed_time {now}"));
    root.wait_ready(&cluster);
    let mut expected = serde_json::from_str(&expected).unwrap();
    forget_removed_setting(&mut expected);
    (root, cluster, expected)
}

/// Archives have a value for `sql.tables`, which no process reads or lists.
fn forget_removed_setting(answers: &mut Value) {
    match answers {
        Value::Object(fields) => {
            fields.remove("sql.tables");
            fields.values_mut().for_each(forget_removed_setting);
        }
        Value::Array(all) => all.iter_mut().for_each(forget_removed_setting),
        _ => {}
    }
}

/// Whether `found` is `expected`, but for further fields of objects.
fn extends(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        (Value::Object(found), Value::Object(expected)) => {
            expected.iter().all(|(key, value)| found.get(key).is_some_and(|f| extends(f, value)))
        }
        (Value::Array(found), Value::Array(expected)) => {
            found.len() == expected.len() && found.iter().zip(expected).all(|(f, e)| extends(f, e))
        }
        _ => found == expected,
    }
}

async fn assert_answers(root: &Operator, cluster: &ProcessCluster, answers: &Value) {
    for answer in answers.as_array().unwrap() {
        if let Some(line) = answer["redis"].as_str() {
            // The node learns restored prefixes with its next heartbeat.
            eventually(PATIENCE, async || {
                let found = root.redis(cluster).await.run(line).await.text();
                if answer["output"] == found { Ok(()) } else { Err(format!("{answer}: {found}")) }
            })
            .await;
            continue;
        }
        let (line, expected) = (answer["command"].as_str().unwrap(), &answer["output"]);
        let args = line.split(' ').chain(answer["statement"].as_str()).chain(["-o", "json"]);
        let output = root.run_args(&Vec::from_iter(args));
        assert_eq!(output.code, 0, "{answer}: {output:?}");
        let found: Value = output.out.lines().map(|text| text.parse::<Value>().unwrap()).collect();
        assert!(extends(&found, expected), "{line}\n  expected: {expected}\n  found: {found}");
    }
    // The nodes of tests compare every answer of an index with the rows.
    root.until("index show sales", |output| {
        output.code == 0
            && output.json().as_array().unwrap().iter().all(|range| range["state"] == "ready")
    });
    root.ok("aggregate --prefix sales/ --fn count,sum --group-by prefix:7");
}

fn assert_rights(root: &Operator) {
    let holder = |name: &str| root.with_token(&format!("golden-{name}"));
    let shop = holder("shop");
    // A process that has just started may refuse users until it knows the policy.
    assert_eq!(shop.until_ok("get sales/a/000").out, "1000\n");
    assert_eq!(shop.until_ok("get counter").out, "42\n");
    shop.until_ok("put cart/1 pears");
    shop.until_ok("delete cart/1");
    holder("ops").until_ok("user list");
    root.acting_as("trusted").until_ok("get counter");
    for line in ["put sales/a/000 0", "get overwritten", "user create other"] {
        assert_eq!(shop.run(line).code, DENIED, "{line}");
    }
    for name in ["idle", "revoked", "dropped"] {
        assert_eq!(holder(name).run("get counter").code, DENIED, "{name}");
    }
    assert_eq!(root.acting_as("stolen").run("get counter --timeout 1s").code, DISCONNECTED);
}

#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_through_an_upgrade_and_a_restart() {
    upgrade_and_restart(8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_with_deadlines_hashes_and_unfinished_transactions() {
    upgrade_and_restart(9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_with_bulk_writes_and_continues_its_segments() {
    upgrade_and_restart(10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_with_stored_columns_and_their_patches() {
    upgrade_and_restart(11).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_with_declared_tables_and_merged_segments() {
    upgrade_and_restart(12).await;
}

/// Release 5 founds a cluster at version 2 if a process has not reported its version.
#[tokio::test(flavor = "multi_thread")]
async fn released_cluster_keeps_everything_although_it_was_founded_at_the_first_version() {
    upgrade_and_restart(2).await;
}

/// The first query after a start reads the chunks of the release. Right totals do not prove that, because a node
/// drops a chunk that it cannot read, and reads the rows.
async fn assert_columns_are_read(root: &Operator, cluster: &ProcessCluster) {
    let plan = answer(&root.client(), "EXPLAIN ANALYZE SELECT sum(units) FROM usage").await;
    assert!(plan.contains("from disk 5000 of 5000 rows"), "{plan}");
    for node in cluster.nodes() {
        let address = cluster.process(node).http();
        let drops = metric_as(&root.credentials(), address, "isotherm_column_drops_total").await;
        assert!(drops < 1.0, "{node} has dropped {drops} chunks");
    }
}

async fn upgrade_and_restart(released: u16) {
    let dir = unpack(released, &[]);
    let options = ClusterOptions { redis: true, ..with_members(3) };
    let (root, mut cluster, expected) = start(dir.path(), options);
    root.until("upgrade status", |status| {
        status.code == 0 && status.json()["cluster_version"] == ClusterVersion::OLDEST.0
    });
    for name in ["trusted", "stolen"] {
        root.ok(&format!("cert create-client {name} --all --ca ca --out {name}"));
    }
    // Not `status`, which reports the protected timestamp once it is a day old.
    let check = async |cluster: &ProcessCluster, version: ClusterVersion| {
        assert_eq!(root.cluster_version(), version.0);
        assert_answers(&root, cluster, &expected["cluster"]).await;
        assert_rights(&root);
    };
    if ClusterVersion(released) >= ClusterVersion::STORED_COLUMNS {
        assert_columns_are_read(&root, &cluster).await;
    }
    check(&cluster, ClusterVersion::OLDEST).await;
    root.finalize();
    check(&cluster, ClusterVersion::CURRENT).await;

    cluster.kill(&cluster.members()).unwrap();
    cluster.start_all().unwrap();
    root.wait_ready(&cluster);
    check(&cluster, ClusterVersion::CURRENT).await;

    if !dir.path().join("backups").exists() {
        return;
    }
    // The chain of backups goes on, and pruning keeps the bases that the release wrote.
    root.ok("backup create backups/next --base backups/incremental");
    root.ok("backup prune backups --keep 1 --yes");
    root.ok("backup verify backups/next --deep");
    if released >= 10 {
        continue_segments(&root, dir.path());
    }
}

/// Today's follower appends to the segments of the release, and a restore reads both kinds.
fn continue_segments(root: &Operator, dir: &Path) {
    root.ok("put written-after upgrade");
    // A new backup is due on every date. Without it, the restore needs all segments.
    root.ok("backup follow followed --once --base-interval 1m");
    std::fs::remove_dir_all(dir.join("followed/base-000002")).unwrap();
    root.ok("backup verify followed --deep");
    // Restored rows have new timestamps.
    let rows = || -> Vec<_> {
        let out = root.ok("scan --hex -o json").out;
        let rows = out.lines().map(|line| line.parse::<Value>().unwrap());
        rows.map(|row| ["key", "value", "type", "expires_at"].map(|name| row[name].clone()))
            .collect()
    };
    let before = rows();
    root.ok("delete --all --yes");
    root.ok("restore followed --latest");
    assert_eq!(rows(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn released_backups_restore_rows_settings_indexes_and_users() {
    restore(8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_backups_restore_deadlines_and_hashes() {
    restore(9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_backups_restore_bulk_writes() {
    restore(10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_backups_restore_a_table_that_had_stored_columns() {
    restore(11).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_backups_restore_declared_tables() {
    restore(12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_segments_restore_an_instant_inside_of_a_merged_one() {
    restore_segments(12).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_segments_restore_each_recorded_instant() {
    restore_segments(10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn released_segments_restore_the_settings_that_changed_after_their_backup() {
    restore_segments(11).await;
}

async fn restore_segments(released: u16) {
    let dir = unpack(released, &["expected.json", "followed"]);
    let (root, cluster, expected) = start(dir.path(), with_redis(1));
    root.ok("backup verify followed --deep");
    root.ok("restore followed --latest --settings --yes");
    assert_answers(&root, &cluster, &expected["latest"]).await;
    for instant in expected["instants"].as_array().unwrap() {
        let at = instant["at"].as_str().unwrap();
        root.ok(&format!("restore followed --at {at} --overwrite --no-tables --yes"));
        assert_answers(&root, &cluster, &instant["rows"]).await;
    }
}

async fn restore(released: u16) {
    for name in ["full", "incremental"] {
        let dir = unpack(released, &["expected.json", "backups"]);
        let (root, cluster, expected) = start(dir.path(), with_redis(1));
        root.ok(&format!("backup verify backups/{name} --deep"));
        root.ok(&format!("restore backups/{name} --settings --yes"));
        assert_answers(&root, &cluster, &expected[name]).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn table_that_needs_the_newest_version_stops_a_restore_before_it_removes_a_row() {
    let source = tempfile::tempdir().unwrap();
    let backup = source.path().join("backup");
    let (newer, cluster) =
        Operator::start(isotherm_binary().unwrap(), source.path().to_owned(), with_redis(1));
    newer.until_ok("upgrade finalize");
    newer.ok("table create shifts --key shift/{id} --column begins:timestamp");
    newer.ok(&format!("backup create {}", backup.display()));
    drop(cluster);

    let dir = unpack(12, &[]);
    let (root, _cluster, _) = start(dir.path(), ClusterOptions { redis: true, ..with_members(3) });
    let refused = root.run(&format!("restore {} --overwrite --yes", backup.display()));
    assert!(refused.code == 5 && refused.err.contains("newer version: shifts"), "{refused:?}");
    assert_eq!(root.ok("get counter").out, "42\n");
}

#[test]
fn answer_may_gain_fields_and_nothing_else() {
    let expected = json!([{"key": "a"}]);
    assert!(extends(&json!([{"key": "a", "more": 1}]), &expected));
    for other in [json!([]), json!([{}]), json!([{"key": "b"}]), json!([{"key": "a"}, {}])] {
        assert!(!extends(&other, &expected), "{other}");
    }
}
