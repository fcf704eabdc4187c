//! Backups of a cluster under load, and restoring them into others.

mod after_recovery;
mod bucket;
mod catch_up;
mod compact;
mod deadlines;
mod directory;
mod failed_create;
mod fixture;
mod follow;
mod follow_faults;
mod hashes;
mod library;
mod memory;
mod mock_s3;
mod prune;
mod restore_checks;
mod settings;
mod terminal;

use crate::common::load::Load;
use crate::common::script::Script;
use crate::common::{client, eventually, metric, ranges};
use isotherm_client::{Client, ScanOptions, Write};
use isotherm_testkit::{
    Ballast, ClusterOptions, Member, PowerLossDisk, ProcessCluster, skip, unsupported,
};
use isotherm_types::{Key, NodeId, Timestamp};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use tokio::process::{Child, Command};

const ROWS: usize = 60_000;

async fn start(nodes: usize, replicas: usize, ranges: usize) -> (ProcessCluster, Script) {
    let options = ClusterOptions { nodes, replicas, ranges, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    (cluster, script)
}

/// Number of rows, and their digest as the cluster computes it, at a timestamp or now.
fn digest(script: &Script, at: Option<&str>) -> (u64, String) {
    let mut args = vec!["aggregate", "--fn", "digest", "--number-strings"];
    args.extend(at.into_iter().flat_map(|at| ["--at", at]));
    let found = script.run(&args);
    assert_eq!(found.code, 0, "{found:?}");
    let found = found.json();
    (found["rows"].as_u64().unwrap(), found["digest"].as_str().unwrap().to_owned())
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn backup_names(script: &Script, dir: &str) -> Vec<String> {
    let listed = script.run(&["backup", "list", dir]);
    let name = |line: &str| {
        let backup: Value = serde_json::from_str(line).unwrap();
        text(&backup["place"]).rsplit('/').next().unwrap().to_owned()
    };
    listed.out.lines().map(name).collect()
}

/// Flips one bit in the middle of a file.
fn flip(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(path, bytes).unwrap();
}

/// Number of settings that protect a timestamp.
fn protections(script: &Script) -> usize {
    let settings = script.run(&["config", "show"]).json();
    settings.as_object().unwrap().keys().filter(|name| name.starts_with("protected.")).count()
}

async fn write_rows(client: &Client, rows: usize) {
    let row = |n: usize| Write::put(format!("row/{n:06}"), format!("{n}{}", "x".repeat(n % 200)));
    for first in (0..rows).step_by(5_000) {
        client.write_all((first..first + 5_000).map(row).collect()).await.unwrap();
    }
}

/// Begins a backup in `place`, and stops its command (SIGSTOP) as soon as there is a plan. Also returns its timestamp.
fn begin(script: &Script, place: &Path, more: &[&str]) -> (Child, String) {
    let mut command = Command::from(script.command(&["backup", "create", place.to_str().unwrap()]));
    let mut command = command.args(more).kill_on_drop(true).spawn().unwrap();
    loop {
        if let Ok(plan) = std::fs::read(place.join("plan.json")) {
            signal(&command, Signal::STOP);
            return (
                command,
                text(&serde_json::from_slice::<Value>(&plan).unwrap()["at"]).to_owned(),
            );
        }
        assert!(command.try_wait().unwrap().is_none(), "the command has ended");
        std::thread::sleep(Duration::from_micros(200));
    }
}

fn signal(command: &Child, signal: Signal) {
    kill_process(Pid::from_raw(command.id().unwrap().cast_signed()).unwrap(), signal).unwrap();
}

async fn scan(client: &Client, at: Option<Timestamp>) -> Vec<(Key, Key)> {
    let rows = client.scan(ScanOptions { at, ..ScanOptions::default() }).collect().await.unwrap();
    rows.into_iter().map(|(key, row)| (key, row.value)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_beside_writes_a_split_a_move_and_a_kill_is_restored_exactly_into_any_cluster() {
    let (mut cluster, script) = start(4, 3, 4).await;
    let client = client(&cluster);
    client.admin().set_setting("scheduler.enabled", "false").await.unwrap();
    write_rows(&client, ROWS).await;
    let load = Load::increments(&client, 4, 20);
    eventually(Duration::from_secs(30), async || {
        (load.done() > 0).then_some(()).ok_or_else(String::new)
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let (mut backup, at) = begin(&script, dir.path(), &[]);
    client.admin().split("row/030000").await.unwrap();
    let moved = ranges(&client).await.remove(0).descriptor;
    let to = (1..=4).map(NodeId).find(|node| moved.replica_on(*node).is_none()).unwrap();
    client
        .admin()
        .move_range(moved.id, moved.replicas[0].node, to, Duration::from_secs(60))
        .await
        .unwrap();
    signal(&backup, Signal::CONT);
    cluster.kill(&[Member::Node(2)]).unwrap();
    assert!(backup.wait().await.unwrap().success());
    load.finish().await;
    let (expected, rows) =
        (digest(&script, Some(&at)), scan(&client, Some(Timestamp(at.parse().unwrap()))).await);
    assert!(rows.len() > ROWS);
    assert_ne!(digest(&script, None), expected, "clients have written since");
    drop(cluster);

    for (nodes, replicas) in [(1, 1), (3, 3), (5, 3)] {
        let (other, script) = start(nodes, replicas, 1).await;
        let restored = script.run(&["restore", dir.path().to_str().unwrap()]);
        assert_eq!(restored.code, 0, "{nodes} nodes: {restored:?}");
        let client = crate::common::client(&other);
        assert_eq!(digest(&script, None), expected);
        assert!(scan(&client, None).await == rows, "{nodes} nodes have other rows");
        assert!(ranges(&client).await.len() >= 4, "the ranges are as they were");
    }
}

/// Both are proved range by range: the prefix begins and ends inside of ranges here, and one range is empty.
#[tokio::test(flavor = "multi_thread")]
async fn gentle_backup_and_restore_have_the_same_rows_as_fast_ones() {
    let (cluster, script) = start(1, 1, 1).await;
    let client = client(&cluster);
    write_rows(&client, 5_000).await;
    for key in ["row/002000", "row/x", "row/y"] {
        client.admin().split(key).await.unwrap();
    }
    for key in ["before", "row/z", "s"] {
        client.put(key, "v").await.unwrap();
    }
    let [fast, gentle] = [&[][..], &["--gentle"]].map(|pace| {
        let dir = tempfile::tempdir().unwrap();
        let create = ["backup", "create", dir.path().to_str().unwrap(), "--prefix", "row/"];
        let made = script.run(&[&create, pace].concat());
        assert_eq!(made.code, 0, "{made:?}");
        (made.json(), dir)
    });
    assert_eq!(gentle.0["rows"], 5_001);
    assert_eq!(gentle.0["digest"], fast.0["digest"]);

    let place = gentle.1.path().to_str().unwrap();
    let restore = ["restore", place, "--into", "copy/", "--gentle", "--resume", "--yes"];
    let restored = script.run(&restore);
    assert_eq!(restored.code, 0, "{restored:?}");
    client.put("copy/zz of another client", "v").await.unwrap();
    let differs = script.run(&restore);
    assert!(differs.code == 6 && differs.err.contains("has 5002 rows"), "{differs:?}");
}

/// Also by another leader of the meta service, and after all other history is gone.
#[tokio::test(flavor = "multi_thread")]
async fn backup_whose_command_is_killed_is_completed_by_the_cluster_or_by_the_same_command() {
    let (mut cluster, script) = start(1, 1, 2).await;
    write_rows(&client(&cluster), ROWS).await;
    let (dir, expected) = (tempfile::tempdir().unwrap(), digest(&script, None));
    let [seen, hidden, moved] = ["seen", "hidden", "moved"].map(|name| dir.path().join(name));
    for place in [&hidden, &seen] {
        begin(&script, place, &[]).0.kill().await.unwrap();
    }
    std::fs::rename(&hidden, &moved).unwrap();
    assert_eq!(protections(&script), 2);
    assert_eq!(script.run(&["put", "row/000000", "later"]).code, 0);
    assert_eq!(script.run(&["config", "set", "history.retention", "1s"]).code, 0);
    cluster.kill(&[Member::Meta(0)]).unwrap();
    cluster.start_all().unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let meta = cluster.process(Member::Meta(0)).http();
    eventually(Duration::from_secs(120), async || {
        let last = metric(meta, "isotherm_meta_last_backup_timestamp_seconds").await;
        if last > 0.0 { Ok(()) } else { Err("no backup is complete".to_owned()) }
    })
    .await;
    assert_eq!(script.until(&["get", "k", "--at", "1"], |output| output.code == 8).code, 8);
    for (command, place) in [("show", seen), ("create", moved)] {
        let backup = script.run(&["backup", command, place.to_str().unwrap()]).json();
        assert_eq!(
            (backup["rows"].as_u64().unwrap(), text(&backup["digest"]).to_owned()),
            expected
        );
    }
    assert_eq!(protections(&script), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn restores_that_are_killed_or_run_at_once_are_completed_by_another_run() {
    let (cluster, script) = start(1, 1, 2).await;
    let client = client(&cluster);
    write_rows(&client, ROWS).await;
    client.admin().set_setting("certificate.revoked", "early").await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().to_str().unwrap();
    assert_eq!(script.run(&["backup", "create", place]).code, 0);
    let spawn = |into| {
        script.command(&["restore", place, "--into", into]).stdout(Stdio::null()).spawn().unwrap()
    };
    // Each has compared the digest, or found the rows of the other one.
    let codes =
        [spawn("a/"), spawn("a/")].map(|mut restore| restore.wait().unwrap().code().unwrap());
    assert!(matches!(codes, [0, 0 | 5] | [5, 0]), "{codes:?}");

    let mut killed = spawn("b/");
    while client.get("b/row/000000").await.unwrap().is_none()
        && killed.try_wait().unwrap().is_none()
    {}
    killed.kill().unwrap();
    killed.wait().unwrap();
    let refused = script.run(&["restore", place, "--into", "b/"]);
    assert!(refused.code == 5 && refused.err.contains("--resume"), "{refused:?}");
    client.admin().replace_setting("certificate.revoked", "late", "early").await.unwrap();
    assert_eq!(
        script.run(&["restore", place, "--into", "b/", "--resume", "--yes", "--settings"]).code,
        0
    );
    assert_eq!(script.run(&["config", "show"]).json()["certificate.revoked"], "early,late");

    let long = "k".repeat(4090);
    client.put(long.clone(), "stays").await.unwrap();
    assert_eq!(script.run(&["restore", place, "--into", &long, "--overwrite", "--yes"]).code, 2);
    assert_eq!(digest(&script, None).0, 3 * ROWS as u64 + 1);

    // The final digest finds a row that the backup does not have.
    client.put("b/of another client", "1").await.unwrap();
    let differs = script.run(&["restore", place, "--into", "b/", "--resume", "--yes"]);
    assert!(differs.code == 6 && differs.err.contains("another client"), "{differs:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_and_restore_that_find_a_full_disk_say_so_and_are_completed_later() {
    let options = ClusterOptions {
        nodes: 1,
        replicas: 1,
        ranges: 1,
        disk_mib: Some(512),
        ..ClusterOptions::default()
    };
    let mut cluster = match ProcessCluster::start(&options) {
        Ok(cluster) => cluster,
        Err(error) => return skip(&unsupported(&error).unwrap_or_else(|| panic!("{error:?}"))),
    };
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let row = |n| {
        Write::put(
            format!("row/{n}"),
            std::iter::repeat_with(|| fastrand::u8(..)).take(4096).collect::<Vec<_>>(),
        )
    };
    client(&cluster).write_all((0..1_500).map(row).collect()).await.unwrap();
    let disk = PowerLossDisk::create("backups", 64).unwrap();
    let place = disk.path().join("first");
    let place = place.to_str().unwrap();
    let ballast = Ballast::fill(disk.path(), 256 << 10).unwrap();
    let failed = script.run(&["backup", "create", place]);
    assert!(failed.code != 0 && failed.err.contains("No space left"), "{failed:?}");
    assert!(failed.err.contains("config set protected.backup-"), "{failed:?}");
    assert_eq!(
        script.run(&["restore", place, "--into", "copy/"]).code,
        4,
        "half of a backup is none"
    );
    drop(ballast);
    assert_eq!(script.run(&["backup", "create", place]).code, 0);

    let data = &cluster.process(Member::Node(0)).spec().data_dir;
    let ballast = Ballast::fill(data.parent().unwrap(), 18 << 20).unwrap();
    script.until(&["put", "probe", "1"], |output| output.code == 8);
    // A full disk accepts deletions, but not the restored rows.
    let before = digest(&script, None);
    assert_eq!(script.run(&["restore", place, "--overwrite", "--yes"]).code, 8);
    assert_eq!(digest(&script, None), before);
    let restore = ["restore", place, "--into", "copy/", "--resume", "--yes"];
    let failed = script.run(&restore);
    assert!(failed.code == 8 && failed.err.contains("disk"), "{failed:?}");
    drop(ballast);
    assert_eq!(script.until(&restore, |output| output.code == 0).code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn damaged_backup_is_refused_before_anything_is_written() {
    let (_cluster, script) = start(1, 1, 2).await;
    for n in 0..20 {
        assert_eq!(script.run(&["put", &format!("k{n}"), "v"]).code, 0);
    }
    let dir = tempfile::tempdir().unwrap();
    let place = dir.path().join("b");
    let path = place.to_str().unwrap();
    assert_eq!(script.run(&["backup", "create", path]).code, 0);
    let names = std::fs::read_dir(&place).unwrap().map(|entry| entry.unwrap().path());
    let objects: Vec<_> =
        names.filter(|path| path.extension().is_some_and(|e| e == "rows")).collect();
    assert!(objects.len() >= 2);
    for object in &objects {
        let before = std::fs::read(object).unwrap();
        for damage in [flip as fn(&Path), |path| std::fs::remove_file(path).unwrap()] {
            damage(object);
            let found = script.run(&["backup", "verify", path]);
            let name = object.file_name().unwrap().to_str().unwrap();
            assert!(found.code == 6 && found.out.contains(name), "{found:?}");
            let restored = script.run(&["restore", path, "--into", "copy/"]);
            assert!(restored.code == 6 && restored.err.contains(name), "{restored:?}");
            assert_eq!(script.run(&["scan", "--prefix", "copy/"]).out, "", "nothing was written");
            std::fs::write(object, &before).unwrap();
        }
    }
    let restored = script.run(&["restore", path, "--into", "copy/"]);
    assert_eq!(restored.code, 0, "{restored:?}");
}

/// Each backup after the first has only what changed since the one before it, whichever ranges the keys are in by then.
#[tokio::test(flavor = "multi_thread")]
async fn chain_of_backups_is_restored_exactly() {
    let (cluster, script) = start(1, 1, 3).await;
    let client = client(&cluster);
    let row = |n: usize| Write::put(format!("row/{n:05}"), format!("{n}").repeat(20));
    client.write_all((0..5_000).map(row).collect()).await.unwrap();
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let create = |name: &str, base: Option<&str>| {
        let (place, base) = (path(name), base.map(path));
        let mut args = vec!["backup", "create", &place];
        args.extend(base.iter().flat_map(|base| ["--base", base]));
        let made = script.run(&args);
        assert_eq!((made.code, &made.err[..]), (0, ""), "{made:?}");
        assert!(made.json()["by_nodes"].as_u64().unwrap() > 0, "the node copies: {made:?}");
        made.json()["size"].as_u64().unwrap()
    };
    let complete = create("1", None);
    client.admin().split("row/02500").await.unwrap();
    let changes = (0..50).flat_map(|n| {
        let key = |n: usize| format!("row/{n:05}");
        [
            Write::delete(key(n * 90)),
            Write::put(key(n * 90 + 1), "new"),
            Write::put(key(n + 9_000), "more"),
        ]
    });
    client.write_all(changes.collect()).await.unwrap();
    let second = create("2", Some("1"));
    assert!(second < complete / 5, "{second} of {complete} bytes");
    client
        .write_all(vec![Write::delete("row/00001"), Write::put("row/00000", "again")])
        .await
        .unwrap();
    let third = create("3", Some("2"));
    assert!(third < second / 2, "{third} after {second} bytes");
    let expected = digest(&script, None);
    client.put("row/later", "not in the backup").await.unwrap();

    assert_eq!(script.run(&["backup", "verify", &path("3"), "--deep"]).code, 0);
    let restored =
        script.run(&["restore", &path("3"), "--overwrite", "--yes", "--gentle", "--max-rate=5"]);
    assert_eq!(restored.code, 0, "{restored:?}");
    assert_eq!(digest(&script, None), expected);

    let elsewhere = script.run(&["backup", "create", &path("x/4"), "--base", &path("3")]);
    assert!(elsewhere.code == 2 && elsewhere.err.contains("same directory"), "{elsewhere:?}");
    create("4", None);
    let dir_path = dir.path().to_str().unwrap();
    let prune = |keep| script.run(&["backup", "prune", dir_path, "--keep", keep, "--yes"]);
    assert_eq!(prune("2").out, "0 backups deleted\n", "the third one needs the others");
    let second = script.run(&["backup", "show", &path("2")]).json();
    for place in [dir_path, &path("3")] {
        let chosen = script.run(&[
            "restore",
            place,
            "--at",
            text(&second["at"]),
            "--into",
            "old/",
            "--dry-run",
        ]);
        let chosen = chosen.json();
        for field in ["digest", "at", "time"] {
            assert_eq!(chosen[field], second[field], "{field}");
        }
        assert!(text(&chosen["place"]).ends_with("/2"), "{chosen}");
    }
    assert_eq!(script.run(&["restore", dir_path, "--at", "-1h"]).code, 4);
    write_rows(&client, ROWS).await;
    begin(&script, Path::new(&path("5")), &["--base", &path("3")]).0.kill().await.unwrap();
    assert_eq!(prune("1").out, "0 backups deleted\n", "one that is not complete needs them");
    // Moved, not removed: the node may still be writing there.
    std::fs::rename(path("5"), path("x/5")).unwrap();
    assert_eq!(prune("1").out, "3 backups deleted\n");
    assert_eq!(backup_names(&script, dir_path), ["4"]);
}
