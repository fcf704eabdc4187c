//! The contract of the command as tables: each row has a command line, and the exit code, output and messages
//! that it must produce in the situation of its table.

mod changes;
mod row;
mod running;
mod transactions;
mod usage;

use crate::common::script::{CommandOutput, Script};
use changes::CHANGES;
use isotherm_testkit::{ClusterOptions, Member, PortBlock, ProcessCluster};
use row::{Mismatch, Row, matches};
use running::{HANGING, HISTORY, INTERRUPTED, LOCAL, RUNNING, UNHEALTHY};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use transactions::{EXPIRY, TRANSACTIONS};
use usage::{NO_CLUSTER, USAGE};

const TABLES: [&[Row]; 11] = [
    USAGE,
    NO_CLUSTER,
    RUNNING,
    HISTORY,
    HANGING,
    UNHEALTHY,
    INTERRUPTED,
    LOCAL,
    TRANSACTIONS,
    EXPIRY,
    CHANGES,
];
/// Number of commands that run at the same time, for rows that do not depend on each other.
const PARALLEL: usize = 8;

fn no_cluster() -> Script {
    Script { meta: "127.0.0.1:1".to_owned() }
}

#[track_caller]
fn assert_no_mismatch(mismatches: Vec<Mismatch>) {
    let shown: Vec<_> = mismatches.iter().map(ToString::to_string).collect();
    assert!(shown.is_empty(), "{} rows failed:\n{}", shown.len(), shown.join("\n"));
}

/// Checks the rows one after the other.
#[track_caller]
fn check_in_order(rows: &[Row], script: &Script, dir: &Path) {
    assert_no_mismatch(rows.iter().filter_map(|row| row.check(script, dir, &[])).collect());
}

/// Checks the rows in parallel and without a cluster, with the additional arguments `more`.
#[track_caller]
fn check_in_parallel(rows: &'static [Row], dir: &Path, more: &[&str]) {
    let script = &no_cluster();
    let mut mismatches = Vec::new();
    for some in rows.chunks(PARALLEL) {
        std::thread::scope(|scope| {
            let check = |row: &'static Row| scope.spawn(move || row.check(script, dir, more));
            let calls: Vec<_> = some.iter().map(check).collect();
            mismatches.extend(calls.into_iter().filter_map(|call| call.join().unwrap()));
        });
    }
    assert_no_mismatch(mismatches);
}

/// Adds the command `path`, and every command that its help lists, to `found`.
fn commands(path: &[String], found: &mut BTreeSet<String>) {
    let mut args: Vec<&str> = path.iter().map(String::as_str).collect();
    args.push("--help");
    let help = no_cluster().run(&args);
    assert_eq!(help.code, 0, "{args:?}: {help:?}");
    if !path.is_empty() {
        found.insert(path.join(" "));
    }
    let named = help.out.lines().skip_while(|line| *line != "Commands:").skip(1);
    for line in named.take_while(|line| !line.is_empty()) {
        let name = line.strip_prefix("  ").and_then(|rest| rest.split(' ').next()).unwrap();
        // A line without a name continues the explanation of the line before.
        if !name.is_empty() && name != "help" {
            commands(&[path, &[name.to_owned()]].concat(), found);
        }
    }
}

/// Commands that no line of `lines` calls.
fn without_row(commands: &BTreeSet<String>, lines: &[&str]) -> Vec<String> {
    let of = |line: &&str| {
        let is_of = |command: &&String| {
            let rest = line.strip_prefix(command.as_str());
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        };
        commands.iter().filter(is_of).max_by_key(|command| command.len())
    };
    let seen: BTreeSet<_> = lines.iter().filter_map(of).collect();
    commands.iter().filter(|command| !seen.contains(command)).cloned().collect()
}

#[test]
fn every_command_and_every_exit_code_has_a_row() {
    let mut all = BTreeSet::new();
    commands(&[], &mut all);
    assert!(all.len() > 35 && all.contains("range transfer-leader"), "{all:?}");
    let rows = TABLES.concat();
    let lines: Vec<_> = rows.iter().map(|row| row.line).collect();
    assert_eq!(without_row(&all, &lines), Vec::<String>::new(), "commands without a row");
    // The check finds a missing row.
    let fewer: Vec<_> = lines.iter().copied().filter(|l| !l.starts_with("range split")).collect();
    assert_eq!(without_row(&all, &fewer), ["range split"]);
    // Besides rows that fail, every command has a successful one, with these exceptions.
    let done: Vec<_> = rows.iter().filter(|row| row.code == 0).map(|row| row.line).collect();
    let exceptions = [
        "backup",
        "cert",
        // It needs a cluster with certificates.
        "cert reload",
        "config",
        // It runs until it is interrupted.
        "console",
        "debug",
        "healthcheck",
        "index",
        "meta",
        // They need further members: see `meta_changes.rs`.
        "meta add",
        "meta remove",
        "meta replace",
        "node",
        "node decommission",
        "operation",
        "operation cancel",
        "query",
        // Queries have random ids: see `sql_failures.rs`.
        "query cancel",
        "range",
        "range move",
        "recover",
        // Both need a cluster that has lost a quorum.
        "recover apply",
        "recover plan",
        "table",
        "token",
        // Tokens have random names.
        "token revoke",
        "upgrade",
        "user",
    ];
    assert_eq!(without_row(&all, &done), exceptions, "commands without a successful row");

    let page = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap())
        .join("../../../docs/book/reference/command-line.md");
    let page = std::fs::read_to_string(page).unwrap();
    let documented = page.lines().skip_while(|line| !line.starts_with("| exit code")).skip(2);
    let documented = documented.take_while(|line| line.starts_with("| "));
    let code = |line: &str| line.split('|').nth(1).unwrap().trim().parse::<i32>().unwrap();
    let documented: BTreeSet<_> = documented.map(code).collect();
    assert!(documented.len() > 9, "{documented:?}");
    let met: BTreeSet<_> = rows.iter().map(|row| row.code).collect();
    assert_eq!(met, documented, "exit codes of the rows, and those in the manual");
}

#[test]
fn patterns_match_any_text_and_digits() {
    assert!(matches("", "") && !matches("", "x") && !matches("x", ""));
    assert!(matches("a…c…e", "abcde") && matches("…", "") && matches("a…", "a"));
    assert!(!matches("a…c", "abcd") && !matches("a…c…c", "abc"));
    assert!(matches("#.#s", "12.5s") && !matches("#", "") && !matches("#", "1x"));
    assert!(matches("…a…a", "xaya") && !matches("b…", "ab"));
}

#[test]
fn usage_errors_and_local_commands_match_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    check_in_parallel(USAGE, dir.path(), &[]);
}

#[test]
fn commands_without_a_cluster_match_the_contract() {
    let dir = tempfile::tempdir().unwrap();
    check_in_parallel(NO_CLUSTER, dir.path(), &["--timeout", "1s"]);
}

/// Runs the command of a row, sends SIGINT after a second, and waits for its end. Its input stays open.
fn interrupt(row: &Row, script: &Script, dir: &Path) -> CommandOutput {
    let words = row.words(dir);
    let args: Vec<&str> = words.iter().map(String::as_str).collect();
    let mut command = script.command(&args);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    std::io::Write::write_all(&mut input, row.stdin.as_bytes()).unwrap();
    std::thread::sleep(Duration::from_secs(1));
    kill_process(Pid::from_raw(child.id().cast_signed()).unwrap(), Signal::INT).unwrap();
    let output = child.wait_with_output().unwrap().into();
    drop(input);
    output
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_on_a_cluster_match_the_contract() {
    let options = ClusterOptions { ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let dir = cluster.dir().to_owned();
    std::fs::write(dir.join("large"), vec![b'x'; (1 << 20) + 1]).unwrap();
    let run = |rows: &[Row]| tokio::task::block_in_place(|| check_in_order(rows, &script, &dir));
    let is_plain = crate::common::node_certs(&cluster).is_none();
    let applies = |row: &Row| is_plain || row.line != "cert reload";
    run(&RUNNING.iter().copied().filter(applies).collect::<Vec<_>>());

    assert_eq!(script.run(&["config", "set", "history.retention", "1s"]).code, 0);
    // For a minute after its start, the meta service keeps all history: it does not know all readers yet.
    let gone = script.until(&["get", "k", "--at", "1"], |output| output.code == 8);
    assert_eq!(gone.code, 8, "{gone:?}");
    run(HISTORY);

    let interrupted = INTERRUPTED.iter();
    let interrupted =
        interrupted.filter_map(|row| row.compare(interrupt(row, &script, &dir), &dir));
    assert_no_mismatch(tokio::task::block_in_place(|| interrupted.collect()));

    cluster.process_mut(Member::Node(2)).pause().unwrap();
    run(HANGING);
    cluster.kill(&[Member::Node(2)]).unwrap();
    let unhealthy = script.until(&["status"], |output| output.code == 6);
    assert_eq!(unhealthy.code, 6, "{unhealthy:?}");
    run(UNHEALTHY);
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_and_expiry_match_the_contract() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let dir = cluster.dir();
    std::fs::write(dir.join("transfer"), "\u{feff}# rent\r\nadd a -30 --min 0\r\nadd z 30\r\n")
        .unwrap();
    std::fs::write(dir.join("long"), "add a 1\n".repeat(2001)).unwrap();
    tokio::task::block_in_place(|| {
        check_in_order(&[TRANSACTIONS, EXPIRY, CHANGES].concat(), &script, dir)
    });
}

/// Right after a split, some replicas of the new range are not reported yet; the merge must wait for them.
#[tokio::test(flavor = "multi_thread")]
async fn range_can_be_merged_right_after_its_split() {
    let options = ClusterOptions { ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    let rounds = || {
        assert_eq!(script.run(&["config", "set", "scheduler.enabled", "false"]).code, 0);
        for round in 0..10 {
            let split = script.run(&["range", "split", "m"]);
            assert_eq!(split.code, 0, "round {round}: {split:?}");
            let merged = script.run(&["range", "merge", "r1", "--wait"]);
            assert_eq!(merged.code, 0, "round {round}: {merged:?}");
        }
    };
    tokio::task::block_in_place(rounds);
}

/// Stops the local cluster when dropped, also if the test fails.
struct Local<'a> {
    script: &'a dyn Fn(&[&str]) -> CommandOutput,
}

impl Drop for Local<'_> {
    fn drop(&mut self) {
        (self.script)(&["down"]);
    }
}

#[test]
fn up_and_down_match_the_contract() {
    let mut ports = PortBlock::take().unwrap();
    let port = ports.next_address().unwrap().port();
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().canonicalize().unwrap();
    let script = Script { meta: format!("127.0.0.1:{port}") };
    let call = |args: &[&str]| {
        let mut command = script.command(args);
        let place = dir.join("local");
        command.env("ISOTHERM_BASE_PORT", port.to_string()).env("ISOTHERM_DIR", place);
        CommandOutput::from(command.output().unwrap())
    };
    let _stopped = Local { script: &call };
    let mut mismatches = Vec::new();
    for row in LOCAL {
        let words = row.words(&dir);
        let args: Vec<&str> = words.iter().map(String::as_str).collect();
        mismatches.extend(row.compare(call(&args), &dir));
        if args[0] == "up" && row.code == 0 {
            let file = std::fs::read_to_string(dir.join("local/cluster.json")).unwrap();
            let cluster: Value = serde_json::from_str(&file).unwrap();
            for process in [&cluster["meta"][0], &cluster["nodes"][0]] {
                for field in ["id", "address", "http", "pid", "data_dir", "log", "argv"] {
                    assert!(!process[field].is_null(), "{field}: {cluster}");
                }
                let log = std::fs::read_to_string(process["log"].as_str().unwrap()).unwrap();
                let line: Value = serde_json::from_str(log.lines().next().unwrap()).unwrap();
                assert!(line["fields"]["message"].is_string(), "{line}");
            }
        }
    }
    assert_no_mismatch(mismatches);
}
