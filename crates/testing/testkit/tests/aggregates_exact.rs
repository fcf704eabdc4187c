//! Aggregates on the real binary: every stored number is included, or with `try:` counted as skipped, similar values are
//! distinguished, and the load of scans is not attributed to a single key.

use isotherm_client::aggregate::{Figure, Fold, Query, QueryText};
use isotherm_client::{AggregateOptions, Client, Write};
use isotherm_testkit::{ClusterOptions, ProcessCluster, isotherm_command};
use isotherm_types::KeyRange;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::process::Stdio;
use std::time::{Duration, Instant};

/// Exit code and output of one call.
#[derive(Debug)]
struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

/// `text` without its numbers, to compare messages that differ only in them.
fn shape(text: &str) -> String {
    text.split(|c: char| c.is_ascii_digit())
        .filter(|part| !part.is_empty())
        .collect::<Vec<_>>()
        .join("#")
}

/// Runs the command and collects failed checks, so that one failure does not hide the next.
struct Script {
    meta: String,
    failures: RefCell<Vec<String>>,
}

impl Script {
    fn new(cluster: &ProcessCluster) -> Self {
        Self { meta: cluster.meta_addresses().join(","), failures: RefCell::default() }
    }

    fn check(&self, is_right: bool, what: String) {
        if !is_right {
            self.failures.borrow_mut().push(what);
        }
    }

    fn finish(self) {
        let failures = self.failures.into_inner();
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }

    fn run(&self, args: &[&str]) -> CommandOutput {
        let mut command = isotherm_command();
        command.args(args).env("ISOTHERM_META", &self.meta).stdin(Stdio::null());
        for name in ["ISOTHERM_OUTPUT", "ISOTHERM_CONFIG", "ISOTHERM_TIMEOUT"] {
            command.env_remove(name);
        }
        let output = command.output().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let code = output.status.code().unwrap();
        CommandOutput { code, out: text(output.stdout), err: text(output.stderr) }
    }

    /// JSON output of `aggregate --prefix PREFIX ARGS`, as text: a parser would round its numbers.
    fn total(&self, prefix: &str, args: &[&str]) -> String {
        let ended = self.run(&[&["aggregate", "-o", "json", "--prefix", prefix], args].concat());
        self.check(ended.code == 0, format!("{args:?}: {ended:?}"));
        ended.out
    }

    /// Like [`Script::total`], parsed.
    fn json(&self, prefix: &str, args: &[&str]) -> Value {
        serde_json::from_str(&self.total(prefix, args)).unwrap_or_default()
    }

    /// Checks that the JSON output contains every part of `expected`.
    fn prints(&self, prefix: &str, args: &[&str], expected: &[&str]) {
        let total = self.total(prefix, args);
        for part in expected {
            let is_there = total.contains(part);
            self.check(is_there, format!("{prefix} {args:?} lacks {part}: {total}"));
        }
    }
}

async fn load(client: &Client, prefix: &str, values: &[&str]) {
    let writes = values.iter().enumerate();
    let writes =
        writes.map(|(n, value)| Write::put(format!("{prefix}{n:05}"), (*value).to_owned()));
    client.write_all(writes.collect()).await.unwrap();
}

/// Doubles as programming languages print them, small ones with exponents and many digits.
fn printed_doubles() -> Vec<String> {
    let mut state = 0x9E37_79B9_7F4A_7C15_u64;
    let mut doubles = Vec::new();
    for _ in 0..2_000 {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        doubles.push(format!("{:e}", (state >> 11) as f64 / (1_u64 << 53) as f64));
    }
    doubles
}

/// The sum of the same values as doubles, whose error is below the tolerance of this test.
fn sum_as_doubles(texts: &[String]) -> f64 {
    let query = QueryText { functions: "sum".into(), value: "f64".into(), ..Default::default() };
    let query = Query::parse(&query).unwrap();
    let mut fold = Fold::new(&query);
    texts.iter().for_each(|text| fold.add(b"k", text.as_bytes()).unwrap());
    let result = fold.finish().finish(&query);
    let Figure::Number(digits) = &result.groups[0].figures[0].1 else { panic!("{result:?}") };
    digits.parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregates_are_exact_and_distinguish_similar_values() {
    let options = ClusterOptions { ranges: 2, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = crate::common::client(&cluster);
    let doubles = printed_doubles();
    load(&client, "d/", &doubles.iter().map(String::as_str).collect::<Vec<_>>()).await;
    let ids = [r#"{"id":200000000000000000001}"#, r#"{"id":200000000000000000002}"#];
    let types = [r#"{"n":null}"#, r#"{"n":"null"}"#, r#"{"n":5}"#, r#"{"n":"5"}"#];
    let rows: [(&str, &[&str]); 9] = [
        ("far/", &["1.7976931348623157e308", "5e-324", "-1.7976931348623157e308"]),
        ("tiny/", &["1e-18", "0", "0"]),
        ("q/", &["1e-18", "2e-18", "3e-18", "1e20"]),
        ("odd/", &["1e400", "abc", "6", "7"]),
        ("inf/", &["1e999", "6", "-inf"]),
        ("id/", &ids),
        ("path/", &[r#"{"id":1,"$id":2,"a]b":3}"#]),
        ("same/", &["abcdefgh", "abcdefgh\0"]),
        ("type/", &types),
    ];
    for (prefix, values) in rows {
        load(&client, prefix, values).await;
    }
    let script = Script::new(&cluster);
    tokio::task::block_in_place(|| {
        sums(&script, sum_as_doubles(&doubles));
        skipped_values(&script);
        similar_values(&script);
        bad_times(&script);
        loads(&script);
    });
    script.finish();
}

/// Sums and averages are exact; `of_doubles` is the sum of the values below `d/`.
fn sums(script: &Script, of_doubles: f64) {
    let total = script.json("d/", &["--fn", "count,sum"]);
    let is_exact = total["sum"].as_f64().is_some_and(|sum| (sum - of_doubles).abs() < 1e-9);
    script.check(total["skipped"] == 0 && is_exact, format!("{total}, not {of_doubles}"));
    script.prints(
        "far/",
        &["--fn", "sum,max"],
        &["\"sum\":5e-324", "\"max\":1.7976931348623157e308", "\"skipped\":0"],
    );
    script.prints("tiny/", &["--fn", "avg"], &["\"avg\":3.33333333333333333e-19"]);
    // Quantiles of values that span 38 powers of ten.
    let total = script.json("q/", &["--fn", "p50"]);
    let is_near = |p50: f64| (p50 - 2e-18).abs() <= 0.0101 * 2e-18;
    script.check(total["p50"].as_f64().is_some_and(is_near), total.to_string());
}

/// With `try:`, numbers beyond the range of doubles and other text count as skipped, with `--where` too.
fn skipped_values(script: &Script) {
    let sum = ["--fn", "sum", "--value", "try:text"];
    script.prints("odd/", &sum, &["\"rows\":4", "\"skipped\":2", "\"sum\":13"]);
    let filtered = [&sum[..], &["--where", "value > 5"]].concat();
    script.prints("odd/", &filtered, &["\"rows\":3", "\"skipped\":1", "\"sum\":13"]);
    let f64s = ["--fn", "sum,max", "--value", "try:f64"];
    script.prints("inf/", &f64s, &["\"max\":6", "\"sum\":\"-Infinity\"", "\"skipped\":1"]);
    let filtered = [&f64s[..], &["--where", "value > 5"]].concat();
    script.prints("inf/", &filtered, &["\"rows\":2", "\"skipped\":1", "\"sum\":6"]);
    let table = script.run(&[&["aggregate", "-o", "table", "--prefix", "odd/"], &sum[..]].concat());
    let is_shown = table.out.lines().any(|line| line.split_whitespace().eq(["skipped", "2"]));
    script.check(is_shown, format!("{table:?}"));
    let grouped = "aggregate -o table --prefix odd/ --fn sum --value try:text --group-by prefix:4";
    let table = script.run(&grouped.split(' ').collect::<Vec<_>>());
    script.check(table.out.contains("SKIPPED"), format!("{table:?}"));
}

/// Similar numbers, JSON paths and types are different in conditions, groups and `distinct`.
fn similar_values(script: &Script) {
    let one = ["--fn", "count", "--where", "json:id = 200000000000000000001"];
    script.prints("id/", &one, &["\"rows\":1"]);
    script.prints("path/", &["--fn", "sum", "--value", "json:$id"], &["\"sum\":2"]);
    script.prints("path/", &["--fn", "sum", "--value", "json:$.id"], &["\"sum\":1"]);
    script.prints("path/", &["--fn", "count", "--where", "json:[\"a]b\"] = 3"], &["\"rows\":1"]);
    script.prints("same/", &["--fn", "distinct"], &["\"distinct\":2"]);
    script.prints("type/", &["--fn", "distinct", "--value", "json:n"], &["\"distinct\":4"]);
    let refused = script.run(&["aggregate", "--prefix", "type/", "--group-by", "json:n"]);
    let names_both = refused.err.contains(r#"json:n is "5" in some rows and 5 in others"#);
    script.check(refused.code == 2 && names_both, format!("{refused:?}"));
    let groups = script.json("type/", &["--fn", "count", "--group-by", "try:json:n"]);
    script.check(groups["groups"].as_array().is_some_and(|g| g.len() == 4), groups.to_string());
}

/// All reads refuse an invalid `--at` with the same exit code and error, and accept an empty span.
fn bad_times(script: &Script) {
    for at in [
        "0",
        "18446744073709551615",
        "18446744073709551616",
        "-1",
        "-100years",
        "2900-01-01T00:00:00Z",
        "yesterday",
    ] {
        let at = format!("--at={at}");
        let reads = [
            &["get", "d/00001"][..],
            &["scan", "--prefix", "d/"],
            &["aggregate", "--prefix", "d/"],
            &["export", "--prefix", "d/"],
        ];
        let ended: Vec<_> =
            reads.iter().map(|read| script.run(&[*read, &[at.as_str()][..]].concat())).collect();
        for other in &ended {
            // Compared without numbers, because the error contains the current time.
            let is_same = (other.code, shape(&other.err)) == (ended[0].code, shape(&ended[0].err));
            let is_refused = other.code != 0 && other.out.is_empty();
            script.check(is_same && is_refused, format!("{at}: {other:?}, not as {:?}", ended[0]));
        }
    }
    for read in ["scan", "export", "aggregate"] {
        let ended = script.run(&[read, "--from", "d/00001", "--to", "d/00001"]);
        script.check(ended.code == 0, format!("{read} of an empty span: {ended:?}"));
    }
    script.prints("d/", &["--fn", "count", "--where", "key < ''"], &["\"rows\":0"]);
}

/// Keys that `bench` loads for one distribution are found with every other distribution.
fn loads(script: &Script) {
    let common = "bench get --prefix bench/ --keys 300 --seconds 1 --clients 2 -o json";
    let bench = |args: &[&str]| {
        let args = [&common.split(' ').collect::<Vec<_>>()[..], args].concat();
        let ended = script.run(&args);
        script.check(ended.code == 0, format!("{args:?}: {ended:?}"));
        serde_json::from_str::<Value>(&ended.out).unwrap_or_default()
    };
    bench(&["--dist", "hotspot"]);
    for dist in ["uniform", "zipfian", "latest", "hotspot"] {
        let found = bench(&["--no-load", "--dist", dist]);
        script.check(found["misses"] == 0, format!("{dist}: {found}"));
    }
}

/// Constant aggregates over a few rows: `hot` does not attribute the load to one key, and names only keys
/// that exist.
#[tokio::test(flavor = "multi_thread")]
async fn load_of_aggregates_is_attributed_to_existing_keys() {
    let options = ClusterOptions { ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let client = crate::common::client(&cluster);
    let rows: Vec<String> = (0..3_000).map(|n: u32| (n % 977).to_string()).collect();
    let rows: Vec<&str> = rows.iter().map(String::as_str).collect();
    load(&client, "ds/", &rows).await;
    load(&client, "other/", &["1"; 100]).await;
    let script = Script::new(&cluster);
    let until = Instant::now() + Duration::from_secs(12);
    let loops: Vec<_> = (0..6)
        .map(|_| {
            let client = client.clone();
            tokio::spawn(async move {
                while Instant::now() < until {
                    let query = QueryText { functions: "count,sum".into(), ..Default::default() };
                    let span = KeyRange::prefix(b"ds/");
                    let options = AggregateOptions { span, query, ..Default::default() };
                    assert_eq!(client.aggregate(options).await.unwrap().response.rows, 3_000);
                }
            })
        })
        .collect();
    let mut named = BTreeSet::new();
    while Instant::now() < until {
        let hot = tokio::task::block_in_place(|| script.run(&["hot", "--once", "-o", "json"]));
        for line in hot.out.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok()) {
            let ranges = line.as_array().cloned().unwrap_or_else(|| vec![line]);
            for range in ranges {
                assert_eq!(range["one_key"], false, "{range}");
                for key in range["keys"].as_array().into_iter().flatten() {
                    named.insert(key["key"].as_str().unwrap().to_owned());
                }
            }
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    for task in loops {
        task.await.unwrap();
    }
    for key in named {
        assert!(
            client.get(key.clone()).await.unwrap().is_some(),
            "{key} is reported as hot and does not exist"
        );
    }
}
