//! A follower that is stopped, behind, or faced with damaged files or another cluster.

use super::fixture::Fixture;
use super::follow::{PATIENCE, catch_up, rows, segments};
use super::{digest, flip, signal, text};
use crate::common::eventually;
use crate::common::script::CommandOutput;
use isotherm_client::Write;
use isotherm_testkit::Member;
use rustix::process::Signal;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use tokio::process::{Child, Command};

pub fn spawn(f: &Fixture, line: &str) -> Child {
    let mut command = Command::from(f.command(line));
    command.env("TMPDIR", f.path("tmp")).stdout(Stdio::piped()).stderr(Stdio::piped());
    command.kill_on_drop(true).spawn().unwrap()
}

pub async fn ended(command: Child) -> CommandOutput {
    let output = tokio::time::timeout(2 * PATIENCE, command.wait_with_output()).await;
    output.expect("the command has not ended").unwrap().into()
}

pub async fn until(what: &str, holds: impl Fn() -> bool) {
    eventually(PATIENCE, async || holds().then_some(()).ok_or_else(|| what.to_owned())).await;
}

/// Starts a follower of a directory that has segments, and waits until it has found their end.
async fn resume(f: &Fixture, flags: &str) -> Child {
    let protection = || {
        let settings = f.ok("config show").json();
        let mut all = settings.as_object().unwrap().iter();
        all.find(|(name, _)| name.starts_with("protected.follow-")).map(|(_, value)| value.clone())
    };
    let before = protection();
    let follower = spawn(f, &format!("backup follow b {flags}"));
    until("the follower renews its protection", || protection() != before).await;
    follower
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_follower_writes_a_last_segment() {
    let f = Fixture::start().await;
    f.ok("backup follow b --once");
    let follower = resume(&f, "--interval 1m").await;
    let written = f.client.put("last", "1").await.unwrap();
    signal(&follower, Signal::TERM);
    let output = ended(follower).await;
    assert_eq!(f.ok("restore b --latest --into copy/").json()["rows"], 1);
    assert!(output.code == 0 && output.err.contains("protected.follow-"), "{output:?}");
    assert!(text(&output.json()["until"]).parse::<u64>().unwrap() >= written.get());
}

#[tokio::test(flavor = "multi_thread")]
async fn stopped_follower_fails_if_it_has_not_copied_all_changes() {
    let (mut f, node) = Fixture::divided_at("m").await;
    f.ok("backup follow b --once");
    f.cluster.kill(&[node]).unwrap();
    for flags in ["--once --timeout 60s", "--timeout 3s"] {
        let follower = resume(&f, flags).await;
        signal(&follower, Signal::TERM);
        let output = ended(follower).await;
        assert!(output.code == 130 && output.err.contains("/b end at "), "{flags}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_ends_when_another_cluster_has_the_address() {
    let mut f = Fixture::start().await;
    let follower = spawn(&f, "backup follow b --interval 200ms --timeout 3s");
    catch_up(&f).await;
    let members = f.cluster.members();
    f.cluster.kill(&members).unwrap();
    for member in members {
        fs::remove_dir_all(&f.cluster.process(member).spec().data_dir).unwrap();
    }
    f.cluster.start_all().unwrap();
    let output = ended(follower).await;
    assert!(output.code == 5 && output.err.contains("another cluster"), "{output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_makes_a_backup_if_its_segments_build_on_a_bad_file() {
    let f = Fixture::start().await;
    let newest_object = |key: &str| {
        f.ok(&format!("put {key} 1"));
        assert_eq!(f.ok("backup follow b --once").err, "");
        f.path("b/segments").join(&segments(&f).last().unwrap().unwrap().objects[0].name)
    };
    let restored = || f.ok("restore b --latest --into copy/ --dry-run").json()["rows"].clone();
    f.ok("backup follow b --once");
    fs::remove_file(newest_object("a")).unwrap();
    f.ends("backup follow b --once", 0, "bad file");
    assert_eq!(restored(), 1);
    flip(&f.object("b/base-000002"));
    f.ends("backup follow b --once", 0, "bad file");
    flip(&newest_object("b"));
    let _follower = spawn(&f, "backup follow b --interval 200ms");
    until("a new backup", || f.path("b/base-000004/manifest.json").exists()).await;
    assert_eq!(restored(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn instant_is_restored_from_an_older_backup_if_the_newer_one_is_damaged() {
    let f = Fixture::start().await;
    f.ok("backup follow b --once");
    f.ok("put a 1");
    let newer = f.ok("backup create b/newer").json();
    f.ok("put b 1");
    f.ok("backup follow b --once");
    let restore = |choice: &str, code| {
        f.ends(&format!("restore b {choice} --into copy/ --dry-run"), code, "b/newer")
    };
    let exact = format!("--at {}", text(&newer["at"]));
    flip(&f.object("b/newer"));
    assert_eq!(restore("--latest", 0).json()["rows"], 2);
    assert_eq!(restore(&exact, 0).json()["rows"], 1);
    // Now it could be newer than the segments.
    flip(&f.path("b/newer/manifest.json"));
    assert!(restore("--latest", 6).err.contains("nearest earlier time"));
    assert_eq!(restore(&exact, 0).json()["rows"], 1);
    fs::remove_dir_all(f.path("b/newer")).unwrap();
    // No segment reaches this one, so an older instant would take its place.
    f.ok("backup create b/newest");
    flip(&f.object("b/newest"));
    let refused = f.ends("restore b --latest --into copy/", 6, "b/newest");
    assert!(refused.err.contains("nearest earlier time"), "{refused:?}");
    assert!(rows(&f, "copy/", None).await.is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_restore_leaves_no_temporary_rows() {
    let mut f = Fixture::start().await;
    f.ok("backup follow b --once");
    f.ok("put card secret");
    f.ok("backup follow b --once");
    fs::create_dir(f.path("tmp")).unwrap();
    // The restore sorts the changes, and then waits for the cluster.
    f.cluster.kill(&[Member::Node(0)]).unwrap();
    let mut restore = spawn(&f, "restore b --latest --into copy/ --timeout 60s");
    let names = || fs::read_dir(f.path("tmp")).unwrap().count();
    let is_temporary =
        |link: &Path| fs::read_link(link).is_ok_and(|file| file.starts_with(f.path("tmp")));
    let open = || fs::read_dir(format!("/proc/{}/fd", restore.id().unwrap())).unwrap().flatten();
    until("a temporary file", || names() > 0 || open().any(|file| is_temporary(&file.path())))
        .await;
    restore.kill().await.unwrap();
    assert_eq!(names(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_is_copied_in_one_pass_and_restores_the_instants_in_it() {
    let (f, quiet) = Fixture::divided_at("m").await;
    f.ok("backup follow b --once");
    let mut instants = Vec::new();
    // Several objects, and more versions of each key than a page has room for.
    for round in 0..24_u8 {
        let row = |key: &'static str| Write::put(key, vec![round; 500_000]);
        f.client.write_all(["a", "b", "c"].map(row).into()).await.unwrap();
        instants.push(f.client.put("z", vec![round]).await.unwrap());
    }
    let address = f.cluster.process(quiet).http();
    let pages = async || {
        let (_, all) = isotherm_testkit::http::get(address, "/metrics", PATIENCE).await.unwrap();
        let own = all.lines().filter(|line| line.starts_with("isotherm_watch_reads_total"));
        own.map(|line| line.rsplit(' ').next().unwrap().parse::<u64>().unwrap()).sum::<u64>()
    };
    let before = pages().await;
    f.ok("backup follow b --once --timeout 60s");
    assert_eq!(pages().await - before, 1, "pages of the range with few changes");
    for at in [instants[9], instants[23]] {
        let report = f.ok(&format!("restore b --at {at} --into copy/ --dry-run")).json();
        assert_eq!(text(&report["digest"]), digest(&f.script, Some(&at.to_string())).1);
    }
}
