//! What can be observed of the processes of a cluster: the directories that they leave, and where the time of
//! requests goes.

use crate::common::script::Script;
use isotherm_client::{Client, ClientOptions};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

async fn start(options: &ClusterOptions) -> (ProcessCluster, Script) {
    let mut cluster = ProcessCluster::start(options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let script = Script { meta: cluster.meta_addresses().join(",") };
    (cluster, script)
}

/// Every file and directory below `dir`, with its content and the time of its last change.
fn content(dir: &Path) -> BTreeMap<PathBuf, (std::time::SystemTime, Vec<u8>)> {
    let mut found = BTreeMap::new();
    for path in fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()) {
        let changed = fs::metadata(&path).unwrap().modified().unwrap();
        let bytes = if path.is_dir() {
            found.extend(content(&path));
            Vec::new()
        } else {
            fs::read(&path).unwrap()
        };
        found.insert(path, (changed, bytes));
    }
    found
}

/// Runs `debug dump` with these arguments, and asserts that it succeeds and changes nothing.
#[track_caller]
fn dump(script: &Script, dir: &Path, more: &[&str]) -> Value {
    let before = content(dir);
    let args = [&["debug", "dump", dir.to_str().unwrap()], more].concat();
    let output = script.run(&args);
    assert_eq!((output.code, output.err.as_str()), (0, ""), "{output:?}");
    assert!(content(dir) == before, "{args:?} has changed the directory");
    output.json()
}

/// Waits until the manifest in `dir` contains a table that starts or ends with `key`. A table without an entry in
/// the manifest is ignored at the next start.
async fn wait_until_flushed(dir: &Path, key: &str) {
    let deadline = Instant::now() + Duration::from_secs(20);
    let is_in = |path: &PathBuf| {
        let bytes = fs::read(path).unwrap_or_default();
        bytes.windows(key.len()).any(|window| window == key.as_bytes())
    };
    let is_manifest = |path: &PathBuf| {
        path.file_name().is_some_and(|name| name.to_string_lossy().starts_with("MANIFEST"))
    };
    loop {
        let files = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
        if files.filter(is_manifest).any(|path| is_in(&path)) {
            return;
        }
        assert!(Instant::now() < deadline, "{key:?} is not flushed");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The last write-ahead file of the log engine.
fn last_log_file(dir: &Path) -> PathBuf {
    let files = fs::read_dir(dir.join("raft")).unwrap().map(|entry| entry.unwrap().path());
    let logs = files.filter(|path| path.extension().is_some_and(|e| e == "log"));
    // An idle file that waits for its turn has a higher number and no entries.
    logs.max_by_key(|path| fs::metadata(path).unwrap().modified().unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn directories_of_killed_processes_are_shown_and_stay_unchanged() {
    let env = BTreeMap::from([("ISOTHERM_FLUSH_INTERVAL".to_owned(), "300ms".to_owned())]);
    let options = ClusterOptions { ranges: 2, env, ..ClusterOptions::default() };
    let (mut cluster, script) = start(&options).await;
    let options = ClientOptions { meta: cluster.meta_addresses(), ..ClientOptions::default() };
    let client = Client::connect(options).unwrap();
    for n in 0..20 {
        client.put(format!("k{n:02}"), format!("value {n}")).await.unwrap();
    }
    let range = script.run(&["range", "show", "--key", "k00"]).json()["id"].to_string();
    let dir = |cluster: &ProcessCluster, member| cluster.process(member).spec().data_dir.clone();
    let node = dir(&cluster, Member::Node(0));
    let running = script.run(&["debug", "dump", node.to_str().unwrap()]);
    assert_eq!(running.code, 5, "{running:?}");
    assert!(running.err.contains("in use by a running process"), "{running:?}");

    // Flushed rows are visible, and the log keeps the newest entries.
    wait_until_flushed(&node.join("data"), "k19").await;
    cluster.kill(&[Member::Node(0), Member::Meta(0)]).unwrap();

    let all = dump(&script, &node, &[]);
    assert_eq!((&all["kind"], &all["damage"]), (&"node".into(), &Value::Null), "{all}");
    assert_eq!(all["log_damage"], Value::Null, "{all}");
    assert!(all["last_start"]["number"].as_u64() > Some(0), "{all}");
    assert_eq!(all["replicas_total"], 2, "{all}");
    for replica in all["replicas"].as_array().unwrap() {
        assert!(replica["vote"]["term"].as_u64() > Some(0), "{replica}");
        assert!(replica["last"]["index"].as_u64() >= replica["applied"]["index"].as_u64());
        assert_eq!(replica["unreadable"], Value::Array(Vec::new()), "{replica}");
    }

    let one = dump(&script, &node, &["--range", &range, "--limit", "5", "--values"]);
    let entries = one["entries"].as_array().unwrap();
    let rows = one["rows"].as_array().unwrap();
    assert!(entries.len() == 5 && rows.len() == 5, "{one}");
    assert_eq!(one["locks"], Value::Array(Vec::new()), "{one}");
    assert_eq!((&rows[0]["key"], &rows[0]["value"]), (&"k00".into(), &"value 0".into()), "{one}");
    assert!(entries.iter().any(|entry| entry["first_ops"][0]["kind"] == "put"), "{one}");
    let missing = script.run(&["debug", "dump", node.to_str().unwrap(), "--range", "r99"]);
    assert_eq!(missing.code, 4, "{missing:?}");

    // A torn write at the end of the log.
    let log = last_log_file(&node);
    fs::File::options().append(true).open(&log).unwrap().write_all(&[0x5a; 1000]).unwrap();
    assert_eq!(dump(&script, &node, &[])["replicas_total"], 2);

    let meta = dump(&script, &dir(&cluster, Member::Meta(0)), &[]);
    let state = &meta["state"];
    assert_eq!((&meta["kind"], &state["cluster_id"]), (&"meta".into(), &all["cluster_id"]));
    assert_eq!((&state["ranges"], &state["nodes"]), (&2.into(), &3.into()), "{meta}");
    assert!(state["window"]["last"].as_str().unwrap().len() > 15, "{meta}");

    // The processes start as if nobody had looked.
    cluster.start_all().unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let row = client.get("k19").await.unwrap().unwrap();
    assert_eq!(row.value, "value 19");
}

/// The parts of a trace with their milliseconds.
fn parts(trace: &Value) -> BTreeMap<String, f64> {
    let parts = trace["parts"].as_array().unwrap().iter();
    let part = |part: &Value| {
        let ms = part["ms"].as_f64().unwrap_or_else(|| panic!("not measured: {trace}"));
        (part["part"].as_str().unwrap().to_owned(), ms)
    };
    parts.map(part).collect()
}

/// Asserts that the parts of a trace have these names, and add up to its total but for a few milliseconds,
/// which the client itself needs.
#[track_caller]
fn assert_adds_up(trace: &Value, names: &[&str], at_most: Duration) {
    let parts = parts(trace);
    for name in names {
        assert!(parts.contains_key(*name), "{name} is missing: {trace}");
    }
    let (sum, total) = (parts.values().sum::<f64>(), trace["ms"].as_f64().unwrap());
    let tolerance = 5.0 + total / 10.0;
    assert!(sum <= total + 0.1 && sum > total - tolerance, "{sum} of {total} ms: {trace}");
    assert!(total <= at_most.as_secs_f64() * 1000.0, "{trace}");
}

#[tokio::test(flavor = "multi_thread")]
async fn traces_name_all_parts_and_add_up() {
    let (_cluster, script) = start(&ClusterOptions::default()).await;
    let on_node = ["network", "node_queue", "timestamp", "log_sync", "quorum", "apply"];
    let of_put = [&["session", "routing"][..], &on_node].concat();
    for n in 0..5 {
        let started = Instant::now();
        let put = script.run(&["put", &format!("k{n}"), "1", "--trace", "-o", "json"]);
        assert_eq!(put.code, 0, "{put:?}");
        assert_adds_up(&put.json()["trace"], &of_put, started.elapsed());
    }
    let started = Instant::now();
    let get = script.run(&["get", "k1", "--trace", "-o", "json"]).json();
    let of_get = ["routing", "network", "pending_writes", "leadership", "read"];
    assert_adds_up(&get["trace"], &of_get, started.elapsed());
    let started = Instant::now();
    let total = script.run(&["aggregate", "--fn", "sum", "--trace", "-o", "json"]).json();
    assert_eq!(total["sum"], 5, "{total}");
    assert_adds_up(&total["trace"], &["timestamp", "routing", "read", "result"], started.elapsed());
    let slowest = &total["trace"]["slowest"];
    assert!(slowest[0]["node"].is_u64() && slowest[0]["ms"].is_f64(), "{total}");

    // On a terminal the output stays as it is, and the trace goes to stderr.
    let shown = script.run(&["get", "k1", "--trace"]);
    assert_eq!((shown.code, shown.out.as_str()), (0, "1\n"));
    assert!(shown.err.starts_with("trace: ") && shown.err.contains("leadership"), "{shown:?}");
    assert_eq!(script.run(&["get", "k1"]).err, "");
}
