//! SQL when a node or the client goes away.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, metric, ranges};
use isotherm_client::{Client, ErrorKind, Write};
use isotherm_testkit::Member;
use std::fmt::Debug;
use std::time::Duration;

const FIRST: Member = Member::Node(0);
/// With 1 KB each, several times what the buffers of a stream take.
const ROWS: usize = 20_000;

fn key(n: usize) -> String {
    format!("wide/{n:05}")
}

/// One node, with the table `wide`.
async fn start() -> (Operated, Client) {
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("config set scheduler.enabled false");
    operator.ok("config set query.log_after 1s");
    let client = client(&operator.cluster);
    for first in (0..ROWS).step_by(1000) {
        let writes = (first..first + 1000).map(|n| Write::put(key(n), format!("{n:a>1000}")));
        client.write_all(writes.collect()).await.unwrap();
    }
    (operator, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_stream_resumes_at_another_node_and_only_queries_of_a_lost_range_fail() {
    let (mut operator, client) = start().await;
    client.admin().split(key(10)).await.unwrap();
    // There is only one node yet, so it is known which one runs the statement.
    let upper_rows = "SELECT _key, _value FROM wide WHERE _key >= 'wide/00010'";
    let mut stream = client.query_stream(upper_rows).await.unwrap();
    let mut rows = stream.next_rows().await.unwrap().unwrap();
    // A repetition at a later timestamp would skip one row too many.
    client.delete(key(10)).await.unwrap();

    let second = operator.cluster.add_node(&[]).unwrap();
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    operator.until("range list -o json", |listed| listed.out.contains(&key(10)));
    let upper = ranges(&client).await.pop().unwrap().descriptor.id;
    let (from, to) = (operator.id(FIRST), operator.id(second));
    operator.eventually_ok(&format!("range move {upper} --from n{from} --to n{to} --wait"));
    operator.kill(&[FIRST]);
    while let Some(more) = stream.next_rows().await.unwrap() {
        rows.extend(more);
    }
    assert_eq!(rows.len(), ROWS - 10);
    for (n, row) in (10..).zip(rows) {
        assert_eq!(row[0].to_string(), key(n));
    }
    let scanned =
        metric(operator.cluster.process(second).http(), "isotherm_scanned_rows_total").await;
    assert!(scanned >= (ROWS - 10) as f64, "the statement was not repeated: {scanned} rows");

    let healthy = "SELECT count(*) FROM wide WHERE _key LIKE 'wide/1%'";
    assert_eq!(answer(&client, healthy).await, "10000");
    let error = client.query("SELECT count(*) FROM wide").await.unwrap_err();
    assert_eq!(error.kind, ErrorKind::Unavailable, "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_client_that_leaves_ends_its_scan() {
    let (operator, client) = start().await;
    // Each pattern nearly matches at each position of each value, so that a whole scan takes many seconds.
    let likes = ('b'..='z').map(|last| format!("_value LIKE '%{}{last}%'", "a_".repeat(10)));
    let slow = format!("SELECT count(*) FROM wide WHERE {}", Vec::from_iter(likes).join(" OR "));
    abandon(&operator, client.query(slow.as_str())).await;
    cancel(&operator, &client, &slow).await;

    operator.ok("config set redis.prefixes 0=wide/");
    eventually(PATIENCE, async || {
        let found = operator.cluster.redis(FIRST).await.run("EXISTS 00000").await.text();
        if found == "1" { Ok(()) } else { Err(found) }
    })
    .await;
    let (mut redis, slow) = (operator.cluster.redis(FIRST).await, slow.replace("wide", "\"\""));
    abandon(&operator, async move { redis.call(&["ISO.QUERY", &slow]).await }).await;
}

/// Cancels the statement `slow` when it is old enough for the log.
async fn cancel(operator: &Operated, client: &Client, slow: &str) {
    let mut stream = client.query_stream(slow).await.unwrap();
    let is_old = |query: &serde_json::Value| query["age_ms"].as_u64() > Some(1000);
    let listed =
        operator.until("query list -o json", |listed| is_old(&listed.json()["queries"][0])).json();
    let [query] = listed["queries"].as_array().unwrap().as_slice() else { panic!("{listed}") };
    assert!(query["text"].as_str().unwrap().starts_with("SELECT count(*) FROM wide"), "{query}");
    let id = query["id"].as_str().unwrap();
    operator.ok(&format!("query cancel {id}"));
    let error = stream.next_rows().await.unwrap_err();
    assert!(error.kind == ErrorKind::Condition && error.message.contains("cancelled"), "{error:?}");
    operator.until("query list -o json", |listed| listed.json()["queries"][0].is_null());
    assert!(operator.log(FIRST).contains(id), "the slow query was not logged");
}

/// Drops `query` once its scan runs, which must then end before the last row.
async fn abandon(operator: &Operated, query: impl Future<Output: Debug>) {
    let http = operator.cluster.process(FIRST).http();
    let scanned = || metric(http, "isotherm_scanned_rows_total");
    let runs = async |expected: bool| {
        let active = metric(http, "isotherm_aggregates_active").await;
        if (active > 0.0) == expected { Ok(()) } else { Err(format!("{active} scans run")) }
    };
    let before = scanned().await;
    tokio::select! {
        result = query => panic!("the query ended by itself: {result:?}"),
        () = eventually(PATIENCE, || runs(true)) => {}
    }
    // Less than the time after which a node gives up a scan without results.
    eventually(Duration::from_millis(3500), || runs(false)).await;
    let rows = scanned().await - before;
    assert!(rows < ROWS as f64, "{rows} rows were read");
}
