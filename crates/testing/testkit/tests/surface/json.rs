//! The place and the type of each field in the JSON of commands, and of the console's routes.

use crate::common::script::{CommandOutput, Script};
use isotherm_compat::{Lines, Snapshot};
use isotherm_testkit::{ClusterOptions, Member, ProcessCluster, http};
use serde_json::Value;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Commands that run once, in this order. Each line is the name of its fields in the snapshot. `$BEGAN` is a
/// timestamp before the first of them.
const CHANGES: &[&str] = &[
    "config set scheduler.enabled false",
    "put k1 1 --trace",
    "cas k2 2 --absent",
    "incr k3",
    "import rows.tsv",
    "import rows.tsv --record --no-header --key-template gone{}",
    "txn txn.txt",
    "expire gone1 1h",
    "ttl gone1",
    "get gone1",
    "persist gone1",
    "watch --prefix gone --after $BEGAN --until -0s --previous",
    "undo --prefix gone --to $BEGAN --dry-run",
    "delete gone1",
    "delete --prefix gone --yes",
    "put undone 1",
    "undo --prefix undone --to $BEGAN --yes",
    "erase --prefix gone --dry-run",
    "index create total --prefix k --fn count,sum --group-by prefix:2",
    "table create keys --key k{id} --column _value:date",
    "user create shop",
    "grant shop read --prefix k",
    "token create shop",
    "range split m",
    "range merge r1 --wait",
    "range transfer-leader r1 --to 1",
    "meta transfer-leader 1",
    "backup create backups/full --prefix k",
    "backup create backups/next --prefix k --base backups/full",
    "restore backups/next --into copy/",
    "backup prune backups --keep 2 --yes",
    "backup create followed/first --prefix k",
    "backup follow followed --prefix k --once",
    "restore followed --latest --into latest/",
    "backup prune followed --keep 1 --yes",
    "cert create-ca ca",
    "cert create-client shop --read k --ca ca --out shop",
    "upgrade finalize",
    "recover acknowledge",
    "bench put --seconds 1 --clients 1 --keys 10 --prefix b/",
    "bench meter --seconds 1 --clients 1 --dashboard",
    "bench meter --resume --rates 5:1",
];

/// Commands and routes that are repeated: some fields appear only after a heartbeat.
const READS: &[&str] = &[
    "get k1 --trace",
    "scan --prefix k",
    "export --prefix k",
    "aggregate --prefix k --fn count,sum,avg,min,max --explain",
    // Comments stand for spaces, which would divide the argument. The quotient causes a warning.
    r#"sql SELECT/**/_key,_value,1/3*3=1/**/FROM""WHERE(_key='k1')"#,
    "top total --once",
    "status",
    "health",
    "meta list",
    "node list",
    "node show 1",
    "range list",
    "range show r1",
    "range checksum r1",
    "range explain r1",
    "operation list",
    "operation show 1",
    "query list",
    "upgrade status",
    "hot --once",
    "heatmap",
    "table list",
    "table show keys",
    "table check keys",
    "table suggest b/",
    "index list",
    "index show total",
    "config show",
    "user list",
    "token list",
    "backup list backups",
    "backup show backups/next",
    "backup verify backups/next --deep",
    "backup list followed",
    "backup verify followed",
    "cert list shop",
    "version",
    "/api/load/0",
    "/api/ranges",
    "/api/ranges/1",
    "/api/keys/6b",
    "/api/indexes",
    "/api/indexes/total",
    "/api/settings",
];

/// Commands that run after the processes have ended.
const DUMPS: &[&str] = &["debug dump meta-1-data", "debug dump node-1-data --range r1"];

/// Fields whose content depends on timing or on the machine: only their presence is compared.
const VARYING: &[&str] = &[
    "split m: $[].leader",
    "split m: $[].load",
    "split m: $[].size",
    ".blockers",
    ".committed",
    ".decision",
    ".entries",
    ".environment",
    ".events",
    ".hot",
    ".keys",
    ".problems",
    ".purged",
    ".why",
];

fn describe(path: &str, value: &Value, lines: &mut Lines) {
    if VARYING.iter().any(|end| path.ends_with(*end)) {
        lines.insert(path.to_owned());
        return;
    }
    let kind = match value {
        Value::Null => None,
        Value::Bool(_) => Some("boolean"),
        Value::Number(_) => Some("number"),
        Value::String(_) => Some("string"),
        Value::Array(items) => {
            for item in items {
                describe(&format!("{path}[]"), item, lines);
            }
            Some("array")
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                // The name of a protected timestamp differs from run to run.
                let name = if name.starts_with("protected.") { "protected.NAME" } else { name };
                describe(&format!("{path}.{name}"), field, lines);
            }
            Some("object")
        }
    };
    lines.insert(path.to_owned());
    lines.extend(kind.map(|kind| format!("{path} is {kind}")));
}

async fn observe(cluster: &ProcessCluster, requests: &[&str], began: &str, lines: &mut Lines) {
    let script = Script { meta: cluster.meta_addresses().join(",") };
    for &request in requests {
        let text = if request.starts_with('/') {
            let address = cluster.process(Member::Node(0)).http();
            let (status, body) = http::get(address, request, TIMEOUT).await.unwrap();
            assert_eq!(status, 200, "{request}: {body}");
            body
        } else {
            let line = request.replace("$BEGAN", began);
            let args: Vec<&str> = line.split(' ').chain(["-o", "json"]).collect();
            let output = script.command(&args).current_dir(cluster.dir()).output().unwrap();
            let output = CommandOutput::from(output);
            let may_fail = matches!(request, "status" | "table check keys");
            assert!(output.code == 0 || may_fail, "{request}: {output:?}");
            output.out
        };
        for value in text.lines().filter_map(|line| line.parse::<Value>().ok()) {
            describe(&format!("{request}: $"), &value, lines);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn json_fields_keep_their_places_and_types() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let mut cluster = ProcessCluster::start(&options).unwrap();
    cluster.wait_ready(TIMEOUT).await.unwrap();
    std::fs::write(cluster.dir().join("rows.tsv"), "gone1\t1\ngone2\t2\n").unwrap();
    std::fs::write(cluster.dir().join("txn.txt"), "add gone1 1\nget gone2\ndelete gone3\n")
        .unwrap();
    let (snapshot, mut lines) = (Snapshot::open("json-fields"), Lines::new());
    let began = crate::common::client(&cluster).timestamp().await.unwrap().to_string();
    observe(&cluster, CHANGES, &began, &mut lines).await;
    let deadline = Instant::now() + TIMEOUT;
    loop {
        observe(&cluster, READS, &began, &mut lines).await;
        let is_awaited = |line: &String| READS.iter().any(|read| line.starts_with(*read));
        if !snapshot.lines().difference(&lines).any(is_awaited) || Instant::now() > deadline {
            break;
        }
        tokio::time::sleep(Duration::from_millis(300)).await;
    }
    for member in [Member::Node(0), Member::Meta(0)] {
        cluster.process_mut(member).terminate().unwrap();
        cluster.process_mut(member).wait_ended(TIMEOUT).await.unwrap();
    }
    observe(&cluster, DUMPS, &began, &mut lines).await;
    snapshot.check(&lines);
}

#[test]
fn moved_or_retyped_json_field_is_a_break() {
    let of = |text: &str| {
        let mut lines = Lines::new();
        describe("$", &text.parse().unwrap(), &mut lines);
        lines
    };
    let before = of(r#"{"a": [{"b": 1}]}"#);
    assert!(before.is_subset(&of(r#"{"a": [{"b": 2, "c": 3}]}"#)));
    assert!(!before.is_subset(&of(r#"{"a": [{"b": "1"}]}"#)));
    assert!(!before.is_subset(&of(r#"{"a": [{}], "b": 1}"#)));
}
