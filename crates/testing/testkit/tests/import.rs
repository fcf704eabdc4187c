//! `isotherm import`: the last line of a key in a file determines its value, whatever happens meanwhile.

use crate::common::{client, ranges};
use isotherm_client::Client;
use isotherm_testkit::{ClusterOptions, ProcessCluster, isotherm_command};
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write as _;
use std::path::Path;
use std::process::{Child, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

const KEYS: usize = 50;
/// Number of lines that a file has for each key, enough for many batches; `ISOTHERM_IMPORT_TIMES` overrides it.
const TIMES: usize = 8000;

async fn started() -> (ProcessCluster, Client) {
    let options = ClusterOptions { ranges: 4, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = client(&cluster);
    (cluster, client)
}

/// Transfers leaderships to random replicas until `stop` is set. Returns the number of transfers.
async fn move_leaders(client: Client, stop: Arc<AtomicBool>) -> u64 {
    let mut moved = 0;
    while !stop.load(Ordering::Relaxed) {
        for range in ranges(&client).await {
            let replicas = &range.descriptor.replicas;
            let to = replicas[fastrand::usize(..replicas.len())].node;
            // Refused if the node leads already or its replica is behind.
            let done = client.admin().transfer_leader(range.descriptor.id, to).await;
            moved += u64::from(done.is_ok());
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    moved
}

fn spawn(cluster: &ProcessCluster, args: &[&str], stdin: Option<Vec<u8>>) -> Child {
    let mut command = isotherm_command();
    command.args(args).env("ISOTHERM_META", cluster.meta_addresses().join(","));
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    command.stdin(if stdin.is_some() { Stdio::piped() } else { Stdio::null() });
    let mut child = command.spawn().unwrap();
    if let Some(bytes) = stdin {
        let mut pipe = child.stdin.take().unwrap();
        // The write fails if the command ends early.
        std::thread::spawn(move || pipe.write_all(&bytes));
    }
    child
}

async fn output_of(child: Child) -> Output {
    tokio::task::spawn_blocking(move || child.wait_with_output().unwrap()).await.unwrap()
}

fn key(n: usize) -> String {
    // The first character is spread over the printable ones, as the ranges are.
    format!(
        "{}{n:02}",
        char::from(b'!' + (n * 37 % 94) as u8).to_string().replace(['"', '\\', ','], "x")
    )
}

fn value(round: usize, time: usize) -> String {
    format!("round {round} time {time}")
}

/// `times` lines for each key; the keys take turns.
fn lines(round: usize, times: usize, line: impl Fn(&str, &str) -> String) -> String {
    let at = |time| (0..KEYS).map(move |n| (n, time));
    (0..times).flat_map(at).map(|(n, time)| line(&key(n), &value(round, time))).collect()
}

/// Asserts that every key has the value of its last line.
async fn assert_last_values(client: &Client, round: usize, times: usize) {
    let mut wrong = Vec::new();
    for n in 0..KEYS {
        let row = client.get(key(n)).await.unwrap().unwrap();
        if row.value != value(round, times - 1) {
            wrong.push((key(n), row.value));
        }
    }
    assert!(wrong.is_empty(), "round {round}: {} of {KEYS}: {wrong:?}", wrong.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_line_of_a_key_wins_while_leaderships_move() {
    let times = std::env::var("ISOTHERM_IMPORT_TIMES").map_or(TIMES, |t| t.parse().unwrap());
    let (cluster, client) = started().await;
    let stop = Arc::new(AtomicBool::new(false));
    let moving = tokio::spawn(move_leaders(client.clone(), stop.clone()));
    let dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: String| {
        let path = dir.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let tsv = |key: &str, value: &str| format!("{key}\t{value}\n");
    let csv = |key: &str, value: &str| format!("{key},\"{value}\"\n");
    let jsonl = |key: &str, value: &str| format!("{{\"key\":\"{key}\",\"value\":\"{value}\"}}\n");

    let started_at = Instant::now();
    for round in 0..3 {
        let path = file("rows.tsv", lines(round, times, tsv));
        let done = output_of(spawn(&cluster, &["import", &path], None)).await;
        assert!(done.status.success(), "{done:?}");
        assert_last_values(&client, round, times).await;
    }
    println!("3 imports of {} lines took {:?}", KEYS * times, started_at.elapsed());
    let text = format!("key,value\n{}", lines(3, times, csv)).into_bytes();
    let done = output_of(spawn(&cluster, &["import", "-", "--format", "csv"], Some(text))).await;
    assert!(done.status.success(), "{done:?}");
    assert_last_values(&client, 3, times).await;
    let text = lines(4, times, jsonl).into_bytes();
    let done = output_of(spawn(&cluster, &["import", "-", "--format", "jsonl"], Some(text))).await;
    assert!(done.status.success(), "{done:?}");
    assert_last_values(&client, 4, times).await;

    // An interrupted import reports the line up to which all rows are written. Repeated, it gives the same
    // result as an import without interruption.
    let path = file("rows.jsonl", lines(5, times, jsonl));
    let child = spawn(&cluster, &["import", &path], None);
    crate::common::eventually(Duration::from_secs(60), async || {
        let row = client.get(key(0)).await.unwrap().unwrap();
        row.value
            .starts_with(b"round 5")
            .then_some(())
            .ok_or_else(|| "no row is written".to_owned())
    })
    .await;
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let done = output_of(child).await;
    let names_line = String::from_utf8_lossy(&done.stderr).contains("up to line");
    assert!(done.status.code() == Some(130) && names_line, "{done:?}");
    let done = output_of(spawn(&cluster, &["import", &path], None)).await;
    assert!(done.status.success(), "{done:?}");
    assert_last_values(&client, 5, times).await;
    stop.store(true, Ordering::Relaxed);
    let moved = moving.await.unwrap();
    println!("{moved} leaderships moved");
    assert!(moved > 10, "{moved}");
}

fn import_of(cluster: &ProcessCluster, dir: &Path, name: &str, text: &[u8], prefix: &str) -> Child {
    let path = dir.join(name);
    std::fs::write(&path, text).unwrap();
    spawn(cluster, &["import", path.to_str().unwrap(), "--prefix", prefix], None)
}

/// A file for `isotherm import`.
struct Case {
    /// Name of the file; its extension decides the format.
    name: &'static str,
    text: &'static str,
    /// Expected rows.
    rows: &'static [(&'static str, &'static str)],
    /// Numbers of the lines that cannot be imported.
    bad_lines: &'static [u64],
}

const NUMBERS: &str = "{\"key\": \"n1\", \"value\": 12345678901234567890123}\n\
    {\"key\": \"n2\", \"value\": 1.10}\n{\"key\": \"n3\", \"value\": 1e2}\n\
    {\"key\": \"n4\", \"value\": -0}\n\
    {\"key\": \"n6\", \"value\": {\"b\": 1.10, \"a\": [1e400]}}\n";

/// Files that users of similar tools had trouble with.
const UNUSUAL: [Case; 8] = [
    Case {
        name: "numbers.jsonl",
        text: NUMBERS,
        rows: &[
            ("n1", "12345678901234567890123"),
            ("n2", "1.10"),
            ("n3", "1e2"),
            ("n4", "-0"),
            ("n6", "{\"b\": 1.10, \"a\": [1e400]}"),
        ],
        bad_lines: &[],
    },
    Case {
        name: "quotes.csv",
        text: "key,value\n1a,plain\n2a,\"two b\" is the string\n3a,\"open quote\n4a,found\n",
        rows: &[("1a", "plain"), ("4a", "found")],
        bad_lines: &[3, 4],
    },
    Case { name: "swapped.CSV", text: "value,key\n1,a\n", rows: &[("a", "1")], bad_lines: &[] },
    Case {
        name: "bom.jsonl",
        text: "\u{feff}{\"key\": \"bom\", \"value\": \"1\"}\n{\"key\": \"next\", \"value\": \"2\"}\n",
        rows: &[("bom", "1"), ("next", "2")],
        bad_lines: &[],
    },
    Case {
        name: "blank.tsv",
        text: "a\t1\n\n\nbad\nc\t3\n",
        rows: &[("a", "1"), ("c", "3")],
        bad_lines: &[4],
    },
    Case {
        name: "crlf.tsv",
        text: "a\t1\r\nb\t2\r\nbad\r\n",
        rows: &[("a", "1"), ("b", "2")],
        bad_lines: &[3],
    },
    Case { name: "extra.tsv", text: "a\tx\ty\nb\tz\n", rows: &[("b", "z")], bad_lines: &[1] },
    Case {
        name: "multi.csv",
        text: "key,value\r\nk,\"two\nlines, \"\"quoted\"\"\"\r\n",
        rows: &[("k", "two\nlines, \"quoted\"")],
        bad_lines: &[],
    },
];

/// The rows of the file keep their bytes, and bad lines are reported.
async fn import_case(cluster: &ProcessCluster, client: &Client, dir: &Path, case: &Case) {
    let Case { name, text, rows, bad_lines } = case;
    let prefix = format!("{name}/");
    let done = output_of(import_of(cluster, dir, name, text.as_bytes(), &prefix)).await;
    let stderr_text = String::from_utf8_lossy(&done.stderr).into_owned();
    let code = i32::from(!bad_lines.is_empty());
    assert_eq!(done.status.code(), Some(code), "{name}: {stderr_text}");
    let reported: Vec<u64> = stderr_text
        .lines()
        .filter_map(|line| line.strip_prefix("line ")?.split(':').next()?.parse().ok())
        .collect();
    assert_eq!(reported, *bad_lines, "{name}: {stderr_text}");
    let span = isotherm_types::KeyRange::prefix(prefix.as_bytes());
    let options = isotherm_client::ScanOptions { span, ..Default::default() };
    let found = client.scan(options).collect().await.unwrap();
    let found: Vec<_> =
        found.iter().map(|(key, row)| (key[prefix.len()..].to_vec(), row.value.to_vec())).collect();
    let bytes = |(k, v): &(&str, &str)| (k.as_bytes().to_vec(), v.as_bytes().to_vec());
    let expected: Vec<_> = rows.iter().map(bytes).collect();
    assert_eq!(found, expected, "{name}");
}

/// Exporting and importing the rows of the case in either format does not change them.
async fn export_and_import_again(cluster: &ProcessCluster, client: &Client, case: &Case) {
    let prefix = format!("{}/", case.name);
    for format in ["csv", "jsonl"] {
        let args = ["export", "--prefix", &prefix, "--format", format];
        let text = output_of(spawn(cluster, &args, None)).await.stdout;
        let args = ["import", "-", "--format", format, "--prefix", "back/"];
        let done = output_of(spawn(cluster, &args, Some(text))).await;
        assert!(done.status.success(), "{done:?}");
        for (key, value) in case.rows {
            let row = client.get(format!("back/{prefix}{key}")).await.unwrap().unwrap();
            assert_eq!(row.value, *value, "{prefix} {format}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unusual_files_keep_their_bytes_or_their_lines_are_reported() {
    let (cluster, client) = started().await;
    let dir = tempfile::tempdir().unwrap();
    for case in &UNUSUAL {
        import_case(&cluster, &client, dir.path(), case).await;
        export_and_import_again(&cluster, &client, case).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn import_is_not_faster_than_its_max_rate() {
    let (cluster, _) = started().await;
    // 4 MB. Without the limit, the pauses of a gentle import of so few batches add up to about a second.
    let rows: String = (0..16).map(|n| format!("k{n}\t{}\n", "v".repeat(250_000))).collect();
    let args = ["import", "-", "--format", "tsv", "--gentle", "--max-rate", "1"];
    let began = Instant::now();
    let output = output_of(spawn(&cluster, &args, Some(rows.into_bytes()))).await;
    assert!(output.status.success(), "{output:?}");
    // The first batch does not wait.
    assert!(began.elapsed() >= Duration::from_millis(3750), "{:?}", began.elapsed());
}
