//! `up` and `down` under realistic conditions: two at the same time, killed before their end, with other
//! flags than the first time, and on ports of another cluster.

use fastrand::Rng;
use isotherm_testkit::redis::RedisClient;
use isotherm_testkit::{PortBlock, isotherm_command};
use rustix::fs::{FlockOperation, flock};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Environment variable for the number of rounds of the random test.
const ROUNDS_ENV: &str = "ISOTHERM_UP_DOWN_ROUNDS";
/// Environment variable for the seed of the random test, to repeat a run.
const SEED_ENV: &str = "ISOTHERM_UP_DOWN_SEED";

/// Directories for local clusters, all on the same ports. Dropping it kills the processes of these clusters.
struct Sandbox {
    root: TempDir,
    base_port: u16,
    _ports: PortBlock,
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        self.processes(self.root.path()).iter().for_each(|pid| kill(*pid, Signal::KILL));
    }
}

fn kill(pid: u32, signal: Signal) {
    let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal);
}

/// Exit code, output and duration of one call.
#[derive(Debug)]
struct CommandOutput {
    code: Option<i32>,
    out: String,
    err: String,
    took: Duration,
}

/// A running command.
struct Call {
    child: Child,
    started_at: Instant,
}

impl Call {
    fn wait(self) -> CommandOutput {
        let output = self.child.wait_with_output().unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        CommandOutput {
            code: output.status.code(),
            out: text(&output.stdout),
            err: text(&output.stderr),
            took: self.started_at.elapsed(),
        }
    }
}

impl Sandbox {
    fn new() -> Self {
        let mut ports = PortBlock::take().unwrap();
        let base_port = ports.next_address().unwrap().port();
        let root = tempfile::Builder::new().prefix("isotherm-up-").tempdir().unwrap();
        Self { root, base_port, _ports: ports }
    }

    fn dir(&self, name: &str) -> PathBuf {
        self.root.path().canonicalize().unwrap().join(name)
    }

    fn call(&self, name: &str, args: &[&str]) -> Call {
        let mut command = isotherm_command();
        let meta = format!("127.0.0.1:{}", self.base_port);
        command.args(args).env("ISOTHERM_META", meta).env("ISOTHERM_DIR", self.dir(name));
        for name in ["ISOTHERM_OUTPUT", "ISOTHERM_CONFIG", "ISOTHERM_TIMEOUT"] {
            command.env_remove(name);
        }
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        Call { child: command.spawn().unwrap(), started_at: Instant::now() }
    }

    fn run(&self, name: &str, args: &[&str]) -> CommandOutput {
        self.call(name, args).wait()
    }

    /// Arguments that start a small cluster, followed by `more`.
    fn up(&self, more: &[&str]) -> Vec<String> {
        let port = self.base_port.to_string();
        let mut all = vec!["up", "-o", "json", "--base-port", &port, "--nodes", "1"];
        all.extend(["--replicas", "1", "--ranges", "2"]);
        all.extend(more);
        all.into_iter().map(str::to_owned).collect()
    }

    fn start_up(&self, name: &str, more: &[&str]) -> Call {
        let args = self.up(more);
        self.call(name, &args.iter().map(String::as_str).collect::<Vec<_>>())
    }

    fn run_up(&self, name: &str, more: &[&str]) -> CommandOutput {
        self.start_up(name, more).wait()
    }

    /// Runs `up` and asserts that it started `started` processes. Returns its JSON output.
    #[track_caller]
    fn expect_up(&self, name: &str, started: u64) -> Value {
        let ended = self.run_up(name, &["--detach"]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        let ready: Value = serde_json::from_str(&ended.out).unwrap();
        assert_eq!((&ready["ready"], ready["started"].as_u64()), (&true.into(), Some(started)));
        ready
    }

    /// Runs `down` and asserts that no process is left.
    #[track_caller]
    fn expect_down(&self, name: &str) {
        let ended = self.run(name, &["down"]);
        assert_eq!(ended.code, Some(0), "{ended:?}");
        let left = self.processes(&self.dir(name));
        assert!(left.is_empty(), "{left:?} are left by {ended:?}");
    }

    /// Processes whose data directory is below `dir`.
    fn processes(&self, dir: &Path) -> Vec<u32> {
        let dir = dir.canonicalize().unwrap_or_else(|_| dir.to_owned());
        let pids = fs::read_dir("/proc").unwrap().flatten();
        let pids = pids.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        let is_of = |pid: &u32| {
            let line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            let mut args = line.split(|b| *b == 0).map(String::from_utf8_lossy);
            let data = args.position(|arg| arg == "--data-dir").and_then(|_| args.next());
            data.is_some_and(|data| Path::new(data.as_ref()).starts_with(&dir))
        };
        pids.filter(is_of).collect()
    }
}

#[track_caller]
fn fails(ended: &CommandOutput, code: i32, word: &str) {
    let is_right = ended.code == Some(code) && ended.out.is_empty() && ended.err.contains(word);
    assert!(is_right, "must exit with {code} and print {word:?}: {ended:?}");
}

#[test]
fn up_and_down_refuse_wrong_flags_ports_and_directories() {
    let sandbox = Sandbox::new();
    // Invalid flags start nothing.
    fails(&sandbox.run("a", &["up", "--detach", "--base-port", "0"]), 2, "--base-port");
    fails(&sandbox.run("a", &["up", "--detach", "--replicas", "16"]), 2, "--replicas");
    fails(&sandbox.run("a", &["up", "--detach", "--ranges", "0"]), 2, "--ranges");
    fails(&sandbox.run("a", &["down"]), 4, "cluster.json");
    // A first `up` that fails leaves no settings that the next one would have to keep.
    let hasty = sandbox.run_up("a", &["--detach", "--timeout", "1ms", "--ranges", "5"]);
    fails(&hasty, 3, "not ready");
    assert!(
        !sandbox.dir("a").join("cluster.json").exists()
            && !sandbox.dir("a").join("meta-1").exists()
    );
    assert!(sandbox.processes(&sandbox.dir("a")).is_empty());
    let made = sandbox.expect_up("a", 2);
    assert_eq!(sandbox.run("a", &["put", "who", "a"]).code, Some(0));
    // Other flags than at the first `up`.
    let other = sandbox.run_up("a", &["--detach", "--ranges", "4"]);
    fails(&other, 2, "--ranges 2, not 4");
    assert_eq!(sandbox.expect_up("a", 0)["cluster_id"], made["cluster_id"]);
    let omitted = sandbox.run("a", &["up", "--detach", "-o", "json"]);
    assert_eq!(omitted.code, Some(0), "omitted flags must keep their values: {omitted:?}");

    // Another directory on the same ports.
    let second = sandbox.run_up("b", &["--detach"]);
    fails(&second, 5, "is in use by process");
    assert!(
        second.took < Duration::from_secs(5) && !sandbox.dir("b").join("cluster.json").exists()
    );
    sandbox.expect_down("a");
    let other = sandbox.expect_up("b", 2);
    assert_ne!(other["cluster_id"], made["cluster_id"]);
    assert_eq!(sandbox.run("b", &["get", "who"]).code, Some(4));
    fails(&sandbox.run_up("a", &["--detach"]), 5, "is in use by process");
    assert!(
        sandbox.processes(&sandbox.dir("a")).is_empty(),
        "a process was started without free ports"
    );
    sandbox.expect_down("b");

    // A copy of a directory is refused.
    let copy = Command::new("cp").arg("-r").args([sandbox.dir("a"), sandbox.dir("c")]).status();
    assert!(copy.unwrap().success());
    fails(&sandbox.run_up("c", &["--detach"]), 5, "copied or moved");
    fails(&sandbox.run("c", &["down"]), 5, "copied or moved");

    // Another command has locked the directory.
    let lock = File::create(sandbox.dir("a").join("cluster.lock")).unwrap();
    flock(&lock, FlockOperation::LockExclusive).unwrap();
    for command in [&["down", "--timeout", "1s"][..], &["up", "--detach", "--timeout", "1s"]] {
        let refused = sandbox.run("a", command);
        fails(&refused, 5, "is locked by");
        assert!(refused.took < Duration::from_secs(3), "{refused:?}");
    }
    drop(lock);
    assert_eq!(sandbox.expect_up("a", 2)["cluster_id"], made["cluster_id"]);
    assert_eq!(sandbox.run("a", &["get", "who"]).out, "a\n");
    sandbox.expect_down("a");
}

#[test]
fn processes_of_a_killed_up_are_found_by_the_next_command() {
    let sandbox = Sandbox::new();
    // `up` is killed when its first process appears: `down` finds that without a recorded process id.
    let mut killed = sandbox.start_up("a", &["--detach"]);
    let deadline = Instant::now() + Duration::from_secs(20);
    while sandbox.processes(&sandbox.dir("a")).is_empty() {
        assert!(Instant::now() < deadline, "nothing was started");
        std::thread::sleep(Duration::from_millis(1));
    }
    killed.child.kill().unwrap();
    killed.wait();
    sandbox.expect_down("a");
    // A foreground `up` stops its cluster when the terminal is closed, and on SIGTERM.
    for signal in [Signal::HUP, Signal::TERM] {
        let mut call = sandbox.start_up("a", &[]);
        let mut line = String::new();
        BufReader::new(call.child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert!(line.contains("\"ready\":true"), "{line} {:?}", call.wait());
        kill(call.child.id(), signal);
        assert_eq!(call.wait().code, Some(0), "{signal:?}");
        let left = sandbox.processes(&sandbox.dir("a"));
        assert!(left.is_empty(), "{left:?} are left after {signal:?}");
    }
    // A second signal ends `up` at once, and its processes with it.
    let mut call = sandbox.start_up("a", &[]);
    BufReader::new(call.child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    kill(call.child.id(), Signal::TERM);
    kill(call.child.id(), Signal::INT);
    assert_eq!(call.wait().code, Some(130));
    let deadline = Instant::now() + Duration::from_secs(10);
    while !sandbox.processes(&sandbox.dir("a")).is_empty() {
        assert!(Instant::now() < deadline, "processes are left after a second signal");
        std::thread::sleep(Duration::from_millis(10));
    }
    // The processes of a killed `up` keep running, and the next `up` takes them over.
    let mut call = sandbox.start_up("a", &[]);
    BufReader::new(call.child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    call.child.kill().unwrap();
    call.wait();
    sandbox.expect_up("a", 0);
    // `down` stops a paused process too.
    let node = sandbox.processes(&sandbox.dir("a"))[0];
    kill(node, Signal::STOP);
    let started_at = Instant::now();
    sandbox.expect_down("a");
    assert!(started_at.elapsed() < Duration::from_secs(15), "{:?}", started_at.elapsed());
    // A foreground `up` ends when another command stops its cluster.
    let mut call = sandbox.start_up("a", &[]);
    BufReader::new(call.child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
    sandbox.expect_down("a");
    let ended = call.wait();
    assert!(ended.code == Some(0) && ended.err.contains("another command"), "{ended:?}");
}

/// Expected content of the cluster in a directory.
#[derive(Default)]
struct Known {
    /// Acknowledged keys.
    keys: Vec<String>,
}

/// Asserts that the running cluster is that of the directory `name` and has all its acknowledged keys, and
/// writes another key.
fn check(sandbox: &Sandbox, name: &str, known: &mut Known, round: usize) {
    let named = sandbox.run(name, &["cas", "name", name, "--absent"]);
    assert!(matches!(named.code, Some(0 | 5)), "{named:?}");
    assert_eq!(
        sandbox.run(name, &["get", "name"]).out.trim(),
        name,
        "the cluster of another directory runs"
    );
    let rows = sandbox.run(name, &["scan", "--prefix", "round/", "--keys-only"]);
    let rows: Vec<_> = rows.out.lines().map(str::to_owned).collect();
    let lost: Vec<_> = known.keys.iter().filter(|key| !rows.contains(key)).collect();
    assert!(lost.is_empty(), "{name} lost {lost:?} and has {rows:?}");
    let key = format!("round/{round:04}");
    assert_eq!(sandbox.run(name, &["put", &key, name]).code, Some(0));
    known.keys.push(key);
}

/// One `up` or `down` of a round.
struct Ended {
    name: &'static str,
    is_up: bool,
    output: CommandOutput,
}

/// Starts one or two random commands at the same time, kills some of them, and waits for their ends.
fn run_random_commands(sandbox: &Sandbox, rng: &mut Rng) -> Vec<Ended> {
    let count = if rng.u8(..3) == 0 { 1 } else { 2 };
    let mut calls = Vec::new();
    for _ in 0..count {
        let name = if rng.bool() { "a" } else { "b" };
        let is_up = rng.u8(..3) != 0;
        let mut call = match is_up {
            true => sandbox.start_up(name, &["--detach"]),
            false => sandbox.call(name, &["down"]),
        };
        let kill_after = (rng.u8(..3) == 0).then(|| Duration::from_millis(rng.u64(..1200)));
        if let Some(after) = kill_after.filter(|_| count == 1 || !calls.is_empty()) {
            std::thread::sleep(after);
            call.child.kill().unwrap();
        }
        calls.push((name, is_up, call));
    }
    let ended = |(name, is_up, call): (_, _, Call)| Ended { name, is_up, output: call.wait() };
    calls.into_iter().map(ended).collect()
}

/// Asserts that the command ended in time with a known exit code, and that it printed something.
fn check_output(round: usize, Ended { name, is_up, output }: &Ended) {
    println!("round {round}: {name} up={is_up} {:?} {:?}", output.code, output.took);
    let context = format!("round {round}, {name}, up={is_up}: {output:?}");
    assert!(output.took < Duration::from_secs(45), "{context}");
    match output.code {
        // Killed by this test.
        None => {}
        Some(0) => assert!(!output.out.is_empty(), "{context}"),
        Some(1 | 3 | 4 | 5) => assert!(!output.err.trim().is_empty(), "{context}"),
        Some(_) => panic!("{context}"),
    }
}

/// Asserts that the directory `name` is in the state that the commands of this round reported. Returns whether
/// its cluster runs for certain.
fn check_directory(
    sandbox: &Sandbox,
    round: usize,
    ended: &[Ended],
    name: &str,
    known: &mut Known,
) -> bool {
    let of_kind = |is_up| ended.iter().filter(move |e| e.name == name && e.is_up == is_up);
    let succeeded = |is_up| of_kind(is_up).any(|e| e.output.code == Some(0));
    if succeeded(false) && of_kind(true).count() == 0 {
        let left = sandbox.processes(&sandbox.dir(name));
        assert!(left.is_empty(), "round {round}: down left {left:?}");
    }
    let is_serving = succeeded(true) && of_kind(false).count() == 0;
    if is_serving {
        check(sandbox, name, known, round);
    }
    is_serving
}

/// Runs `up` and `down` in random order on two directories with the same ports, one or two at a time, and
/// kills some of them.
#[test]
fn any_order_of_up_and_down_gives_consistent_results() {
    let number = |name| std::env::var(name).ok().and_then(|n| n.parse::<u64>().ok());
    let seed = number(SEED_ENV).unwrap_or(7);
    let rounds = number(ROUNDS_ENV).unwrap_or(20) as usize;
    println!("{SEED_ENV}={seed} {ROUNDS_ENV}={rounds}");
    let mut rng = Rng::with_seed(seed);
    let sandbox = Sandbox::new();
    let mut known = BTreeMap::from([("a", Known::default()), ("b", Known::default())]);
    for round in 0..rounds {
        let ended = run_random_commands(&sandbox, &mut rng);
        ended.iter().for_each(|ended| check_output(round, ended));
        let mut serving = 0;
        for (name, known) in &mut known {
            serving += u32::from(check_directory(&sandbox, round, &ended, name, known));
        }
        assert!(serving < 2, "round {round}: two clusters are ready on the same ports");
    }
    for name in ["a", "b"] {
        if sandbox.dir(name).join("cluster.json").exists() {
            sandbox.expect_down(name);
        }
    }
    for (name, known) in &mut known {
        let up = sandbox.run_up(name, &["--detach"]);
        assert_eq!(up.code, Some(0), "{up:?}");
        check(&sandbox, name, known, rounds);
        println!("{name}: {} acknowledged keys are there", known.keys.len());
        sandbox.expect_down(name);
    }
}

/// Whether they do merge depends on how busy the machine is, so this checks what the scheduler considers.
#[test]
fn initial_ranges_may_merge_under_load_unless_their_number_was_given() {
    for (flag, is_kept) in [("", false), (" --ranges 8", true)] {
        let sandbox = Sandbox::new();
        let call = |line: &str| sandbox.call("a", &line.split(' ').collect::<Vec<_>>());
        let port = sandbox.base_port;
        let up =
            call(&format!("up --detach --nodes 1 --replicas 1 --base-port {port}{flag}")).wait();
        assert_eq!(up.code, Some(0), "{up:?}");
        let mut load = call("bench put --clients 256 --seconds 60 --prefix= --overwrite");
        let explained = loop {
            let text = call("range explain r1 -o json").wait().out;
            if text.contains("writes per entry") || load.started_at.elapsed().as_secs() > 60 {
                break text;
            }
            std::thread::sleep(Duration::from_millis(200));
        };
        load.child.kill().unwrap();
        load.wait();
        assert!(explained.contains("writes per entry"), "{explained}");
        assert_eq!(explained.contains("counts as an operator's"), is_kept, "{explained}");
    }
}

#[test]
fn node_that_replaced_a_lost_disk_is_started_again() {
    let sandbox = Sandbox::new();
    let run = |line: &str| {
        let ended = sandbox.run("a", &line.split(' ').collect::<Vec<_>>());
        assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
    };
    let nodes = || {
        let file = fs::read(sandbox.dir("a").join("cluster.json")).unwrap();
        serde_json::from_slice::<Value>(&file).unwrap()["nodes"].as_array().unwrap().clone()
    };
    let up = format!("up --detach --nodes 3 --ranges 1 --base-port {}", sandbox.base_port);
    run(&up);
    run("put k v --timeout 30s");
    run("range checksum --all");
    run("down");
    fs::remove_dir_all(nodes()[1]["data_dir"].as_str().unwrap()).unwrap();
    run(&up);
    run("put k w --timeout 30s");
    run("node decommission 2 --wait --timeout 60s");
    run("down");
    run(&up);
    let ids: Vec<_> = nodes().iter().map(|node| node["id"].clone()).collect();
    assert_eq!(ids, [1, 4, 3]);
}

#[test]
fn up_after_a_long_downtime_names_the_command_that_lets_rows_expire() {
    let sandbox = Sandbox::new();
    let ok = |line: &str| {
        let ended = sandbox.run("a", &line.split(' ').collect::<Vec<_>>());
        assert_eq!(ended.code, Some(0), "{line}: {ended:?}");
    };
    sandbox.expect_up("a", 2);
    ok("put k 1 --ttl 1h");
    ok("config set expiry.downtime_max 1s");
    ok("down");
    // The downtime counts from the end of the last window of timestamps, three seconds ahead.
    std::thread::sleep(Duration::from_secs(5));
    let mut up = sandbox.start_up("a", &["--detach"]);
    let lines = BufReader::new(up.child.stderr.as_mut().unwrap()).lines();
    let advice = lines.map(Result::unwrap).find(|line| line.contains("expiry.confirmed_time"));
    let advice = advice.expect("no advice on stderr");
    ok(advice.split('`').find_map(|part| part.strip_prefix("isotherm ")).unwrap());
    let ended = up.wait();
    assert_eq!(ended.code, Some(0), "{ended:?}");
    ok("get k");
}

#[tokio::test]
async fn client_ports_are_added_to_a_stopped_cluster_and_kept() {
    let sandbox = Sandbox::new();
    let address = format!("127.0.0.1:{}", sandbox.base_port + 20);
    let turn_on = || sandbox.run_up("a", &["--detach", "--redis", "--postgres"]);
    assert!(sandbox.expect_up("a", 2)["redis"].is_null());
    fails(&turn_on(), 5, "isotherm down");
    sandbox.expect_down("a");
    let holder = std::net::TcpListener::bind(&address).unwrap();
    fails(&turn_on(), 5, &address);
    drop(holder);
    let ended = turn_on();
    assert!(ended.code == Some(0) && ended.out.contains(&address), "{ended:?}");
    sandbox.expect_down("a");

    let ready = sandbox.expect_up("a", 2);
    assert_eq!(ready["redis"][0], address);
    let postgres = format!("127.0.0.1:{}", sandbox.base_port + 30);
    assert_eq!(ready["psql"], format!("psql postgresql://root@{postgres}/isotherm"));
    std::net::TcpStream::connect(postgres).unwrap();
    let stored = fs::read(sandbox.dir("a").join("cluster.json")).unwrap();
    assert_eq!(serde_json::from_slice::<Value>(&stored).unwrap()["nodes"][0]["redis"], address);
    let plain = isotherm_net::Credentials::plain();
    let mut client = RedisClient::connect_as(address.parse().unwrap(), &plain).await.unwrap();
    assert_eq!(client.run("PING").await.text(), "PONG");
}
