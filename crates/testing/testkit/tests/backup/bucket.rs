//! Backups in a bucket: names, retries, conditional puts and errors.

use super::fixture::Fixture;
use super::follow_faults::{ended, spawn, until};
use super::mock_s3::{Fault, MockS3};
use super::{protections, signal};
use crate::common::script::{CommandOutput, Script};
use isotherm_testkit::ClusterOptions;
use rustix::process::Signal;
use tokio::net::TcpSocket;

async fn start() -> (MockS3, Fixture) {
    let s3 = MockS3::start();
    let f = Fixture::with(ClusterOptions { env: s3.env(), ..ClusterOptions::default() }).await;
    f.ok("put a 1");
    (s3, f)
}

/// The error of a listing that has reached the empty bucket.
const EMPTY: &str = "there is no complete backup";

/// Lists the bucket, with further variables.
#[track_caller]
fn assert_list(s3: &MockS3, env: &[(&str, &str)], code: i32, text: &str) {
    let mut command = Script { meta: String::new() }.command(&["backup", "list", "s3://bucket/b"]);
    command.envs(s3.env()).envs(env.iter().copied());
    let output: CommandOutput = command.output().unwrap().into();
    assert!(output.code == code && output.err.contains(text), "{env:?}: {output:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn backups_with_encoded_names_are_listed_kept_and_pruned() {
    let (s3, f) = start().await;
    f.ok("backup create s3://bucket/b~/full");
    let mut base = "full";
    for name in ["build#12", "März", "100%25[*?]"] {
        f.ok(&format!("backup create s3://bucket/b~/{name} --base s3://bucket/b~/{base}"));
        let listed = f.ok("backup list s3://bucket/b~");
        assert!(listed.out.contains(&format!("\"s3://bucket/b~/{name}\"")), "{listed:?}");
        base = name;
    }
    // Existing backups are stored under such names.
    assert!(s3.state().objects.contains_key("b%7E/M%C3%A4rz/manifest.json"));
    let prune = "backup prune s3://bucket/b~ --keep 1 --yes";
    assert_eq!(f.ok(prune).out, "0 backups deleted\n");
    let restored = f.ok("restore s3://bucket/b~ --at 2099-01-01T00:00:00Z --into r/").json();
    assert_eq!(restored["place"], format!("s3://bucket/b~/{base}"));
    f.ok("backup create s3://bucket/b~/new");
    assert_eq!(f.ok(prune).out, "4 backups deleted\n");
    assert!(s3.state().objects.keys().all(|key| key.starts_with("b%7E/new/")));
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_that_another_tool_has_uploaded_is_found_by_its_plain_name() {
    let (s3, f) = start().await;
    f.ok("backup create März");
    for file in [f.object("März"), f.path("März/manifest.json")] {
        let key = format!("b/März/{}", file.file_name().unwrap().to_str().unwrap());
        s3.state().objects.insert(key, std::fs::read(file).unwrap());
    }
    assert_eq!(f.ok("backup list s3://bucket/b").json()["place"], "s3://bucket/b/März");
    f.ok("backup create s3://bucket/b/April --base s3://bucket/b/März");
    assert_eq!(f.ok("restore s3://bucket/b/April --into r/").json()["rows"], 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_response_to_a_conditional_put_does_not_fail_a_backup() {
    let (s3, f) = start().await;
    s3.state().faults = vec![
        ("PUT /bucket/b/plan.json", Fault::LostResponse),
        ("PUT /bucket/b/manifest.json", Fault::Status(409)),
        ("PUT /bucket/b/manifest.json", Fault::LostResponse),
    ];
    f.ok("backup create s3://bucket/b");
    assert!(s3.state().faults.is_empty());
    assert_eq!(protections(&f.script), 0);
    assert_ne!(f.ok("config show").json()["backup.last"], "");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_backup_names_the_setting_that_protects_its_history() {
    let (s3, f) = start().await;
    s3.state().faults = vec![("PUT /bucket/b/manifest.json", Fault::Status(403)); 10];
    f.ends("backup create s3://bucket/b", 1, "config set protected.backup-");
    s3.state().faults.clear();
    f.ok("backup create s3://bucket/b");
    assert_eq!(protections(&f.script), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_checks_the_right_to_delete_also_in_a_dry_run() {
    let (s3, f) = start().await;
    f.ok("backup create s3://bucket/b/1");
    f.ok("backup create s3://bucket/b/2");
    for mode in ["--yes", "--dry-run"] {
        s3.state().faults = vec![("POST ", Fault::Status(403)), ("DELETE ", Fault::Status(403))];
        f.ends(&format!("backup prune s3://bucket/b --keep 1 {mode}"), 1, "Nothing was deleted");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn folder_that_a_web_console_has_made_is_empty() {
    let (s3, f) = start().await;
    s3.state().objects.insert("made/".to_owned(), Vec::new());
    f.ok("backup create s3://bucket/made");
}

#[test]
fn busy_bucket_is_retried_more_than_ten_times() {
    let s3 = MockS3::start();
    s3.state().faults = vec![("GET ", Fault::Status(503)); 11];
    assert_list(&s3, &[], 4, EMPTY);
}

#[test]
fn silent_request_is_repeated_although_the_retries_are_used_up() {
    let s3 = MockS3::start();
    s3.state().faults = vec![("GET ", Fault::Silence)];
    assert_list(&s3, &[("AWS_TIMEOUT", "2s"), ("AWS_MAX_ATTEMPTS", "1")], 4, EMPTY);
}

#[test]
fn wrong_variables_of_a_bucket_are_named() {
    let s3 = MockS3::start();
    let (bare, spaced) = (s3.address.to_string(), format!("http://{} ", s3.address));
    for (name, value) in [
        ("AWS_ENDPOINT_URL_S3", bare.as_str()),
        ("AWS_ENDPOINT_URL_S3", spaced.as_str()),
        ("AWS_ALLOW_HTTP", "false"),
        ("AWS_ACCESS_KEY_ID", "test\n"),
        ("AWS_MAX_ATTEMPTS", "0"),
    ] {
        assert_list(&s3, &[(name, value)], 2, name);
    }
}

#[tokio::test]
async fn error_of_a_bucket_names_its_cause() {
    // The port belongs to this test, and does not listen.
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let url = format!("http://{}", socket.local_addr().unwrap());
    let env = [("AWS_ENDPOINT_URL_S3", url.as_str()), ("AWS_MAX_ATTEMPTS", "1")];
    assert_list(&MockS3::start(), &env, 1, "Connection refused");
}

#[test]
fn bucket_without_tls_needs_no_ca_files() {
    let none = tempfile::tempdir().unwrap();
    let env = [("SSL_CERT_FILE", "/dev/null"), ("SSL_CERT_DIR", none.path().to_str().unwrap())];
    assert_list(&MockS3::start(), &env, 4, EMPTY);
}

#[tokio::test(flavor = "multi_thread")]
async fn continuous_backup_in_a_bucket_restores_an_instant_and_outlasts_a_lost_response() {
    let (s3, f) = start().await;
    let follow = "backup follow s3://bucket/b --once";
    f.ok(follow);
    f.ok("put a 2");
    let instant = f.client.timestamp().await.unwrap();
    f.ok("put a 3");
    s3.state().faults = vec![("PUT /bucket/b/segments/0", Fault::LostResponse); 2];
    f.ok(follow);
    assert!(s3.state().faults.is_empty());
    assert_eq!(f.ok("backup verify s3://bucket/b --deep").json()["gaps"], serde_json::json!([]));
    f.ok(&format!("restore s3://bucket/b --at {instant} --into then/"));
    f.ok("restore s3://bucket/b --latest --into now/");
    for (key, value) in [("then/a", "2"), ("now/a", "3")] {
        assert_eq!(f.client.get(key).await.unwrap().unwrap().value, value);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn segments_in_a_bucket_are_read_in_parallel_and_not_for_a_time_after_them() {
    let (s3, f) = start().await;
    let refusal = || {
        s3.state().requests = 0;
        f.ends("restore s3://bucket/b --at -0s --into copy/", 4, "nearest earlier time");
        s3.state().requests
    };
    let requests = [1, 2, 3].map(|round| {
        f.ok(&format!("put a {round}"));
        f.ok("backup follow s3://bucket/b --once");
        refusal()
    });
    for (line, files) in [
        ("backup list s3://bucket/b", "GET /bucket/b/segments/0"),
        ("restore s3://bucket/b --latest --into copy/", ".rows "),
    ] {
        s3.state().faults = vec![(files, Fault::Paired); 2];
        f.ok(line);
        assert!(s3.state().faults.is_empty());
    }
    assert_eq!(requests, [requests[0]; 3]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_single_follower_writes_to_a_store_that_ignores_conditions() {
    let (s3, f) = start().await;
    let follow = "backup follow s3://bucket/b --once";
    assert_eq!([f.ok(follow).err, f.ok(follow).err], ["", ""]);
    s3.state().ignores_conditions = true;
    f.ok("put b 2");
    let names = || Vec::from_iter(s3.state().objects.keys().cloned());
    let before = names();
    f.ends(follow, 5, "add --single-follower");
    let endless = ended(spawn(&f, "backup follow s3://bucket/b")).await;
    assert!(endless.code == 5 && endless.err.contains("ignores If-None-Match"), "{endless:?}");
    assert_eq!(names(), before);
    assert_eq!(f.ok(&format!("{follow} --single-follower")).err, "");
    assert_eq!(f.ok("restore s3://bucket/b --latest --into copy/").json()["rows"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn backlog_is_continued_after_a_failure_of_the_bucket() {
    let (s3, f) = start().await;
    f.ok("backup follow s3://bucket/b --once");
    let written = f.client.put("b", "2").await.unwrap();
    while f.client.timestamp().await.unwrap().minus_ms(200) < written {
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    s3.state().faults = vec![("PUT /bucket/b/segments/0", Fault::Status(403)); 2];
    let follower = spawn(&f, "backup follow s3://bucket/b --interval 100ms");
    until("the object is written", || {
        s3.state().objects.keys().any(|key| key.contains("segments/") && key.ends_with(".rows"))
    })
    .await;
    signal(&follower, Signal::TERM);
    let output = ended(follower).await;
    // An attempt that began anew would give its object another name.
    let failed = output.err.split("cannot access s3://bucket/").skip(1);
    let is_stored = |rest: &str| s3.state().objects.contains_key(rest.split(':').next().unwrap());
    assert_eq!(Vec::from_iter(failed.map(is_stored)), [true, true], "{output:?}");
    assert_eq!(f.ok("restore s3://bucket/b --latest --into copy/").json()["rows"], 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_continues_a_backup_whose_rows_are_in_an_archive() {
    let (s3, f) = start().await;
    f.ok("backup follow s3://bucket/b --once");
    s3.state().faults = vec![(".rows ", Fault::Status(403)); 10];
    assert_eq!(f.ok("backup follow s3://bucket/b --once").err, "");
}
