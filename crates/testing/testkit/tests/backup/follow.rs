//! `backup follow`, and restores to the instants that it has copied.

use super::fixture::Fixture;
use super::{digest, flip, text};
use crate::common::eventually;
use isotherm_backup::{Place, Segments};
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, Bytes, ScanOptions};
use isotherm_types::{KeyRange, Timestamp, ValueKind};
use std::process::{Child, Stdio};
use std::time::Duration;

pub const PATIENCE: Duration = Duration::from_secs(30);

type Row = (Bytes, Bytes, ValueKind, Option<Timestamp>);

/// A follower of the directory `b`, which gets SIGKILL when it is dropped.
struct Follower(Child);

impl Follower {
    fn start(f: &Fixture) -> Self {
        Self(f.command("backup follow b --interval 200ms").stdout(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

pub fn segments(f: &Fixture) -> Segments {
    Place::parse(f.path("b").to_str().unwrap()).unwrap().segments().unwrap()
}

/// Waits until the directory has all changes up to now.
pub async fn catch_up(f: &Fixture) {
    let now = f.client.timestamp().await.unwrap();
    eventually(PATIENCE, async || {
        let end = segments(f).newest().unwrap().map_or(0, |segment| segment.until);
        (end >= now.get()).then_some(()).ok_or_else(|| format!("at {end}, before {now}"))
    })
    .await;
}

/// The rows with `prefix`, without it.
pub async fn rows(f: &Fixture, prefix: &str, at: Option<Timestamp>) -> Vec<Row> {
    let span = KeyRange::prefix(prefix.as_bytes());
    let mut scan = f.client.scan(ScanOptions { span, at, ..ScanOptions::default() });
    let mut rows = Vec::new();
    while let Some(page) = scan.next_entries().await.unwrap() {
        for (key, row) in page.entries {
            rows.push((key.slice(prefix.len()..), row.value, row.kind, row.expires_at));
        }
    }
    rows
}

/// Makes changes of every kind, and returns an instant among them.
async fn change(f: &Fixture, round: u64) -> Timestamp {
    let value = format!("v{round}");
    let key = |name: &str, n: u64| format!("{name}{}", n % 3);
    f.client.put(key("a", round), value.clone()).await.unwrap();
    f.client
        .put_with_ttl(key("long", round), value.clone(), Duration::from_secs(3600))
        .await
        .unwrap();
    let fields = vec![(Bytes::from(value.clone()), Bytes::from_static(b"1"))];
    let set = Action::value_op("hash", ValueOp::HashSet { fields, only_new: false });
    f.client.execute(set, None).await.unwrap();
    f.client.put_with_ttl("short", value.clone(), Duration::from_millis(100)).await.unwrap();
    let moved = vec![Action::delete(key("a", round + 2)), Action::put(key("z", round), value)];
    let _ = f.client.transact(moved).await.unwrap();
    let instant = f.client.timestamp().await.unwrap();
    f.client.put(key("z", round), "later").await.unwrap();
    f.client.delete(key("long", round + 1)).await.unwrap();
    instant
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_to_an_instant_equals_the_scan_at_it_although_the_follower_was_killed() {
    let (f, new) = (Fixture::start().await, Fixture::start().await);
    f.split("m").await;
    change(&f, 0).await;
    let follower = Follower::start(&f);
    catch_up(&f).await;
    let mut instants = vec![change(&f, 1).await];
    catch_up(&f).await;
    instants.push(change(&f, 2).await);
    drop(follower);
    instants.push(change(&f, 3).await);
    let follower = Follower::start(&f);
    instants.push(change(&f, 4).await);
    eventually(PATIENCE, async || {
        f.client.get("short").await.unwrap().map_or(Ok(()), |row| Err(format!("{row:?}")))
    })
    .await;
    catch_up(&f).await;
    let count = segments(&f).numbers().len();
    catch_up(&f).await;
    assert_eq!(segments(&f).numbers().len(), count, "an idle cluster adds no segment");
    drop(follower);

    let place = f.path("b").display().to_string();
    for at in instants {
        let report = new.ok(&format!("restore {place} --at {at} --into {at}/")).json();
        assert_eq!(text(&report["digest"]), digest(&f.script, Some(&at.to_string())).1);
        let mut expected = rows(&f, "", Some(at)).await;
        expected.retain(|row| row.0 != "short");
        assert_eq!(rows(&new, &format!("{at}/"), None).await, expected, "at {at}");
    }
    new.ok(&format!("restore {place} --latest --into latest/"));
    assert_eq!(rows(&new, "latest/", None).await, rows(&f, "", None).await);
    new.ends(&format!("backup follow {place}"), 5, "another cluster");
    new.ok(&format!("backup create {place}/nightly"));
    new.ends(&format!("restore {place} --latest --into stale/"), 5, "several clusters");
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_or_damaged_segment_is_named_and_nothing_is_restored_past_it() {
    let f = Fixture::start().await;
    let mut instants = Vec::new();
    for round in 0..4 {
        f.client.put("k", format!("{round}")).await.unwrap();
        instants.push(f.client.timestamp().await.unwrap());
        f.ok("backup follow b --once");
    }
    let restore = |at: Timestamp| format!("restore b --at {at} --into copy/");
    f.ends(&restore(f.client.timestamp().await.unwrap()), 4, "nearest earlier time");
    let found = segments(&f);
    let object = &found.newest().unwrap().unwrap().objects[0].name;
    flip(&f.path("b/segments").join(object));
    assert!(f.ends("backup verify b", 6, "1 problem").out.contains(object));
    f.ends(&restore(instants[3]), 6, object);

    std::fs::remove_file(f.path(&format!("b/segments/{:020}.json", found.numbers()[2]))).unwrap();
    let missing = format!("missing between the timestamps {}", found.numbers()[2]);
    assert!(f.ends("backup verify b", 6, "2 problems").out.contains(&missing));
    f.ends("backup list b", 0, &missing);
    f.ends(&restore(instants[2]), 6, &missing);
    assert!(rows(&f, "copy/", None).await.is_empty());
    f.ok(&restore(instants[1]));
    assert_eq!(rows(&f, "copy/", None).await[0].1, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn two_followers_write_one_history_and_prune_keeps_what_is_needed() {
    let f = Fixture::start().await;
    let followers = [Follower::start(&f), Follower::start(&f)];
    catch_up(&f).await;
    let early = change(&f, 0).await;
    catch_up(&f).await;
    change(&f, 1).await;
    catch_up(&f).await;
    f.ok("backup create b/newer");
    let late = change(&f, 2).await;
    catch_up(&f).await;
    let dry = f.ok("backup prune b --keep 1 --dry-run -o json").json();
    assert!(dry["unneeded_segments"].as_u64().unwrap() > 0, "{dry}");
    f.ok(&format!("restore b --at {early} --into copy/ --dry-run"));
    f.ends("backup prune b --keep 1", 2, "segment");
    f.ok("backup prune b --keep 1 --yes");
    let last = change(&f, 3).await;
    catch_up(&f).await;
    drop(followers);

    assert_eq!(f.ok("backup verify b --deep").json()["gaps"], serde_json::json!([]));
    f.ends(&format!("restore b --at {early} --into copy/"), 4, "nearest later time");
    for at in [late, last] {
        let report = f.ok(&format!("restore b --at {at} --into copy/ --dry-run")).json();
        assert_eq!(text(&report["digest"]), digest(&f.script, Some(&at.to_string())).1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_of_another_prefix_disturbs_neither_the_follower_nor_a_restore() {
    let f = Fixture::start().await;
    f.ok("backup follow b --once");
    f.ok("put orders/1 a");
    f.ok("put users/1 b");
    f.ok("backup create b/orders --prefix orders/");
    f.ok("backup follow b --once");
    f.ok("backup create b/orders-again --prefix orders/");
    assert_eq!(f.ok("restore b --latest --into copy/").json()["rows"], 2);
    f.ends("restore b/base-000001 --latest --into old/", 0, "segments beside this backup");
    // It is no base for the segments either.
    std::fs::remove_dir_all(f.path("b/base-000001")).unwrap();
    f.ok("backup follow b --once");
    assert_eq!(f.ok("restore b --latest --into again/").json()["rows"], 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn instant_is_restored_with_the_settings_of_its_time_also_after_a_prune() {
    let (f, new) = (Fixture::start().await, Fixture::start().await);
    let restore =
        |flags: &str| format!("restore {} {flags} --overwrite --yes", f.path("b").display());
    let revoked = |flags: &str| {
        new.ok(&restore(&format!("{flags} --settings")));
        new.ok("config show").json()["certificate.revoked"].clone()
    };
    f.ok("backup follow b --once");
    let early = f.client.timestamp().await.unwrap();
    f.ok("backup follow b --once");
    f.ok("config set certificate.revoked old-app");
    f.ok("backup follow b --once");
    assert_eq!(revoked(&format!("--at {early}")), "");
    assert_eq!(revoked("--latest"), "old-app");

    for line in ["put a 1", "backup create b/newer", "put a 2"] {
        f.ok(line);
        f.ok("backup follow b --once");
    }
    f.ok("backup prune b --keep 1 --yes");
    let mut files = segments(&f).folder().names().unwrap();
    files.retain(|name| name.starts_with("settings-"));
    assert_eq!(files.len(), 1, "only the settings that are still needed");
    f.ok("backup verify b");

    flip(&f.path("b/segments").join(&files[0]));
    f.ends("backup verify b", 6, "1 problem");
    new.ends(&restore("--latest --settings"), 6, &files[0]);
    new.ends(&restore("--latest"), 6, "--no-tables and --no-revocations");
    new.ok(&restore("--latest --no-tables --no-revocations"));
    f.ok("backup follow b --once");
    new.ok(&restore("--latest --settings"));
}

#[tokio::test(flavor = "multi_thread")]
async fn part_of_a_backup_is_restored_under_another_prefix() {
    let f = Fixture::start().await;
    for key in ["t/a", "t/h", "t/m", "old/a", "old/i", "old0"] {
        f.client.put(key, key).await.unwrap();
    }
    f.ok("backup create b --prefix t/");
    let values = async || Vec::from_iter(rows(&f, "old", None).await.into_iter().map(|row| row.1));
    f.ok("restore b --from t/h --to t/m --into old/ --overwrite --yes");
    assert_eq!(values().await, ["old/a", "t/h", "old0"]);
    f.ok("restore b --from t/m --to u --into old/");
    assert_eq!(values().await, ["old/a", "t/h", "t/m", "old0"]);
    f.ends("restore b --from old/ --to old0 --into old/", 2, "other keys");
}
