//! Declared tables on real clusters: their commands, ports, rights, cached columns and backups.

use crate::common::operated::Operated;
use crate::common::operator::Operator;
use crate::common::sql_answer::{answer, shown};
use crate::common::{eventually, store_misfit};
use crate::console::Running;
use crate::postgres::fixture::{FIRST, TABLES, one_node};
use crate::postgres::wire::{Wire, describe, parse, sync};
use isotherm_client::{Client, ClientOptions, ErrorKind, Sql, Write};
use isotherm_testkit::{ClusterOptions, isotherm_binary};
use serde_json::json;
use std::io::{BufRead, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Stdio;
use std::time::Duration;

const CREATE: &str = "table create events --key usage/{customer}/{month}/event/{id} --column sent:timestamptz --column units:bigint";
const TOTALS: &str =
    "SELECT customer, sum(units) FROM events WHERE customer IN ('acme', 'bolt') GROUP BY 1";

/// Enough rows for cached columns, with counters between them.
async fn fill(client: &Client) {
    for customer in ["acme", "bolt"] {
        let event = |n| {
            let value = r#"{"sent":"2026-03-01T10:00:00Z","units":2}"#;
            Write::put(format!("usage/{customer}/2026-03/event/{n}"), value)
        };
        for start in (0..6000).step_by(1000) {
            client.batch((start..start + 1000).map(event).collect()).await.unwrap();
        }
        client.put(format!("usage/{customer}/2026-03/used"), "12000").await.unwrap();
    }
}

/// Such files are read together, and a reader takes the types of the first for all.
fn parquet_files_have_the_same_types_whatever_their_rows(operator: &Operated) {
    operator.ok("table create hourly --key h/{hour}/{id} --column usd:numeric --column units:bigint --column note:text");
    operator.ok(r#"put h/10/a {"usd":2,"units":1,"note":"2027-01-01"}"#);
    operator.ok(r#"put h/11/a {"usd":1234.000125,"note":"hi"}"#);
    let schema = |hour| {
        let sql = format!(
            "SELECT usd, usd::DECIMAL(18, 6) AS rounded, units, note, id AS last FROM hourly WHERE hour = '{hour}'"
        );
        let output = operator.script.command(&["sql", "-o", "parquet", &sql]).output().unwrap();
        assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        // The footer begins with the schema. Its length and four letters end the file.
        let (start, end) = output.stdout.split_last_chunk::<8>().unwrap();
        let length = u32::from_le_bytes(*end.first_chunk().unwrap()) as usize;
        let footer = &start[start.len() - length..];
        footer[..footer.windows(4).position(|name| name == b"last").unwrap()].to_vec()
    };
    let [first, second, empty] = [10, 11, 12].map(schema);
    assert_eq!((&first, &second), (&empty, &empty));
    operator.ok("table drop hourly");
}

#[tokio::test(flavor = "multi_thread")]
async fn table_is_suggested_declared_checked_changed_and_restored() {
    let operator = Operated::start_empty(ClusterOptions {
        ranges: 1,
        postgres: true,
        ..ClusterOptions::default()
    })
    .await;
    operator.eventually_ok("upgrade finalize");
    operator.eventually_ok("range split usage/b");
    let client = crate::common::client(&operator.cluster);
    fill(&client).await;
    let suggested = operator.ok("table suggest usage -o json").json();
    assert_eq!(
        suggested[0]["command"],
        "isotherm table create usage_event --key 'usage/{part1}/{month}/event/{id}' --column sent:timestamptz --column units:bigint"
    );
    operator.ok("put events/1 x");
    let hiding = operator.run(CREATE);
    assert!(hiding.code == 5 && hiding.err.contains("hide keys such as events/1"), "{hiding:?}");
    operator.ok("delete events/1");
    assert_eq!(operator.ok(CREATE).err, "");
    for node in 0..3 {
        let node = isotherm_testkit::Member::Node(node);
        let wire = &mut crate::postgres::fixture::connect(&operator.cluster, node).await;
        assert_eq!(wire.rows(TOTALS).await, "acme 12000, bolt 12000");
        assert_eq!(wire.rows(TABLES).await, "events");
        let types = "SELECT data_type FROM information_schema.columns WHERE table_name = 'events' ORDER BY ordinal_position";
        assert_eq!(wire.rows(types).await, "text, text, text, timestamp with time zone, bigint");
    }
    assert_eq!(answer(&client, Sql::new("SHOW TABLES")).await, r#"events usage/; "usage/" usage/"#);

    parquet_files_have_the_same_types_whatever_their_rows(&operator);

    let mut live = client.watch_query("SELECT count(*), sum(units) FROM events");
    assert_eq!(shown(&live.next().await.unwrap()), "12000 24000");
    client.put("usage/acme/2026-03/refused", r#"{"units":1000}"#).await.unwrap();
    client.put("usage/acme/2026-03/event/0", r#"{"units":3}"#).await.unwrap();
    assert_eq!(shown(&live.next().await.unwrap()), "12000 24001");
    drop(live);

    store_misfit(&client, "usage/odd/2026-03/event/1", r#"{"units":0.5}"#).await;
    assert_eq!(answer(&client, Sql::new(TOTALS)).await, "acme 12001; bolt 12000");
    let failed = client.query("SELECT sum(units) FROM events").await.unwrap_err();
    assert!(
        failed.kind == ErrorKind::Invalid && failed.message.contains("'usage/odd/2026-03/event/1'"),
        "{failed:?}"
    );
    let checked = operator.run("table check events -o json");
    let misfit = json!({"key": "usage/odd/2026-03/event/1", "column": "units", "expected": "bigint", "value": "0.5"});
    let report =
        json!({"rows": 12001, "bad_rows": 1, "other_keys": 3, "misfits": [misfit], "counters": []});
    assert_eq!((checked.code, checked.json()), (6, report));
    operator.ok("table alter events --column units:numeric --drop-column sent");
    operator.ok("table check events");

    let saved = operator.cluster.dir().join("saved");
    operator.ok(&format!("backup create {}", saved.display()));
    operator.ok("table drop events");
    assert_eq!(answer(&client, Sql::new("SELECT count(*) FROM usage")).await, "12004");
    operator.ok(&format!("restore {} --overwrite --settings --yes", saved.display()));
    operator
        .ok("table create events --key usage/{customer}/{month}/event/{id} --column units:numeric");
    assert_eq!(answer(&client, Sql::new("SELECT sum(units) FROM events")).await, "24001.5");
    let (meta, timeout) = (operator.cluster.meta_addresses(), Duration::from_secs(4));
    let outdated = Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() })
        .unwrap()
        .with_tables(1);
    assert_eq!(outdated.query("SELECT 1").await.unwrap_err().kind, ErrorKind::Unavailable);
}

#[tokio::test(flavor = "multi_thread")]
async fn index_answers_for_a_table_beside_counters_until_a_row_does_not_fit() {
    let operator = Operated::start_empty(ClusterOptions {
        nodes: 1,
        replicas: 1,
        ranges: 1,
        ..ClusterOptions::default()
    })
    .await;
    operator.eventually_ok("upgrade finalize");
    let client = crate::common::client(&operator.cluster);
    fill(&client).await;
    operator.ok(CREATE);
    let unknown = operator.run("index create all --table events --fn sum --value unit");
    assert!(unknown.code == 2 && unknown.err.contains("has no column unit"), "{unknown:?}");
    operator.ok("index create all --table events --fn sum --value units");
    operator.ok("index create each --table events --fn sum --value units --group-by customer");
    client.put("usage/acme/2026-03/refused", r#"{"units":1000}"#).await.unwrap();
    let each = "SELECT customer, sum(units) FROM events GROUP BY 1";
    for (sql, expected) in [
        ("SELECT count(*), sum(units) FROM events", "12000 24000"),
        ("SELECT sum(units) FROM events WHERE customer = 'acme'", "12000"),
        (each, "acme 12000; bolt 12000"),
    ] {
        eventually(Duration::from_secs(30), async || {
            let lines = answer(&client, Sql::new(format!("EXPLAIN ANALYZE {sql}"))).await;
            lines.contains("index 1 of 1").then_some(()).ok_or(lines)
        })
        .await;
        assert_eq!(answer(&client, Sql::new(sql)).await, expected);
    }
    assert!(operator.ok("top each --by sum").out.contains("12000"));
    assert_eq!(answer(&client, Sql::new("SELECT count(*) FROM usage")).await, "12003");
    store_misfit(&client, "usage/acme/2026-03/event/0", r#"{"units":0.5}"#).await;
    store_misfit(&client, "usage/acme/2026-03/event/1", r#"{"units":0.5}"#).await;
    assert!(client.query(each).await.unwrap_err().message.contains("'usage/acme/2026-03/event/0'"));
}

/// The response of the `isotherm console` of a user.
fn ask_console(user: &Operator, sql: &str) -> String {
    let mut command = user.command(&["console", "--port", "0", "-o", "table"]);
    let mut running =
        Running(command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap());
    let url = BufReader::new(running.0.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let (address, secret) = url.strip_prefix("http://").unwrap().split_once('/').unwrap();
    let (mut stream, body) =
        (TcpStream::connect(address).unwrap(), json!({"sql": sql, "live": false}).to_string());
    let headers = format!("content-type: application/json\r\ncontent-length: {}", body.len());
    write!(
        stream,
        "POST /{secret}api/query HTTP/1.0\r\nHost: {address}\r\n{headers}\r\n\r\n{body}"
    )
    .unwrap();
    std::io::read_to_string(stream).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_reads_its_part_of_a_table_and_others_do_not_learn_of_it() {
    let dir = tempfile::tempdir().unwrap();
    let (root, cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), one_node());
    root.until_ok("upgrade finalize");
    root.ok(CREATE);
    root.ok(r#"put usage/bolt/2026-03/event/1 {"units":5}"#);
    for (name, prefix) in [("acme", "usage/acme/"), ("other", "other/"), ("namesake", "events/")] {
        root.ok(&format!("cert create-client {name} --write {prefix} --ca ca --out {name}"));
    }
    let log_in = async |name: &str| {
        let wire =
            Wire::open(cluster.postgres_address(FIRST), &root.acting_as(name).credentials()).await;
        wire.log_in(name, "isotherm", "").await.unwrap()
    };
    let acme = &mut log_in("acme").await;
    assert_eq!(acme.rows(TABLES).await, "events");
    assert_eq!(acme.rows("SELECT count(*) FROM events WHERE customer = 'acme'").await, "0");
    for condition in [
        "true",
        "customer = 'bolt'",
        "customer IN ('acme', 'bolt')",
        "customer = 'acme' OR units = 5",
    ] {
        acme.refuses(&format!("SELECT count(*) FROM events WHERE {condition}"), "42501").await;
    }
    let shown = ask_console(
        &root.acting_as("acme"),
        "SELECT count(*) + 7 FROM events WHERE customer = 'acme'",
    );
    assert!(shown.contains("rows") && !shown.contains("error"), "{shown}");
    let listed = ask_console(&root.acting_as("acme"), "SHOW TABLES");
    assert!(listed.contains(r#"{"text":"events"}"#) && !listed.contains("bolt"), "{listed}");
    assert_ne!(root.acting_as("acme").run("table drop events").code, 0);
    acme.refuses(r#"SELECT coalesce(sum(units), 0) FROM "usage/acme""#, "42P01").await;
    for name in ["other", "namesake"] {
        let wire = &mut log_in(name).await;
        assert_eq!(wire.rows(TABLES).await, "");
        assert_eq!(wire.rows("SHOW TABLES").await, "");
        for sql in ["DESCRIBE events", "SELECT * FROM events WHERE _key = 'other/1'"] {
            wire.refuses(sql, "42501").await;
            wire.send(&[parse("", sql), describe(b'S', ""), sync()]).await;
            let seen = wire.rest().await.join(", ") + &std::mem::take(&mut wire.error);
            assert!(seen.contains("42501") && !seen.contains("usage"), "{seen}");
        }
    }
}
