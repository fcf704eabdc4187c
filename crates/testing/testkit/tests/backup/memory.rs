//! The memory of `import` and `restore` does not grow with the size of values.

use super::fixture::Fixture;
use crate::common::eventually;
use std::fs::{self, File};
use std::io::Write;
use std::time::Duration;
use tokio::process::Command;

const ROWS: usize = 200;
const PEAK_MIB_MAX: u64 = 140;

fn write_rows(f: &Fixture) {
    let (mut file, value) = (File::create(f.path("rows.tsv")).unwrap(), "0".repeat(1 << 20));
    (0..ROWS).for_each(|n| writeln!(file, "{n:03}\t{value}").unwrap());
}

/// Lets a command write slowly until `key` exists. By then its reader is as far ahead as it may be.
async fn assert_bounded(f: &Fixture, line: &str, key: &'static str) {
    let mut command = Command::from(f.command(&format!("{line} --gentle --max-rate 1")));
    let input = File::open(f.path("rows.tsv")).unwrap();
    let mut child = command.stdin(input).kill_on_drop(true).spawn().unwrap();
    eventually(Duration::from_secs(60), async || {
        f.client.get(key).await.unwrap().map(drop).ok_or_else(|| format!("{line}: no {key}"))
    })
    .await;
    let status = fs::read_to_string(format!("/proc/{}/status", child.id().unwrap())).unwrap();
    child.kill().await.unwrap();
    let peak = status.lines().find(|line| line.starts_with("VmHWM:")).unwrap();
    let mib = peak.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10;
    assert!(mib < PEAK_MIB_MAX, "{line}: {mib} MiB");
}

#[tokio::test(flavor = "multi_thread")]
async fn import_of_large_values_has_bounded_memory() {
    let f = Fixture::start().await;
    write_rows(&f);
    assert_bounded(&f, "import rows.tsv --prefix a/", "a/002").await;
    assert_bounded(&f, "import - --presplit 2 --prefix b/", "b/001").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_of_large_values_has_bounded_memory() {
    let f = Fixture::start().await;
    write_rows(&f);
    f.ok("import rows.tsv --timeout 60s");
    f.ok("backup create b --timeout 60s");
    assert_bounded(&f, "restore b --into r/", "r/002").await;
}
