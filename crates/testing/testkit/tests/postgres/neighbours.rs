//! A statement that is costly, waits or is read slowly leaves the node to the others.

use super::fixture::{FIRST, connect, one_node, wait_for_gauge};
use super::interruptions::cancel;
use super::wire::{Wire, parse, query, sync};
use crate::bounds::peak_mib;
use crate::common::operated::Operated;
use crate::common::{client, eventually};
use futures::FutureExt;
use futures::future::join_all;
use isotherm_client::Write;
use isotherm_testkit::ClusterOptions;
use std::time::Duration;
use tokio::time::{Instant, sleep};

async fn start(nodes: usize, mib: usize) -> Operated {
    let env = [("ISOTHERM_MEMORY_BYTES".to_owned(), (mib << 20).to_string())].into();
    Operated::start_empty(ClusterOptions { env, nodes, ..one_node() }).await
}

/// Declares a table, and writes rows with a number `n` and a text `t`.
async fn load(operator: &Operated, table: &str, rows: usize, text: impl Fn(usize) -> String) {
    operator.eventually_ok(&format!(
        "table create {table} --key {table}/{{id}} --column n:numeric --column t:text"
    ));
    let client = client(&operator.cluster);
    let row =
        |n| Write::put(format!("{table}/{n:06}"), format!(r#"{{"n":{n},"t":"{}"}}"#, text(n)));
    for first in (0..rows).step_by(500) {
        client.write_all((first..rows.min(first + 500)).map(row).collect()).await.unwrap();
    }
}

/// The CPU time of the first node.
fn cpu_time(operator: &Operated) -> Duration {
    let pid = operator.cluster.process(FIRST).pid().unwrap();
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let ticks = stat.rsplit_once(") ").unwrap().1.split(' ').skip(11).take(2);
    ticks.map(|own| Duration::from_millis(10) * own.parse().unwrap()).sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn cancelled_join_stops_within_its_batch() {
    let operator = start(1, 2048).await;
    load(&operator, "events", 4000, |n| format!("Grüße {n} ").repeat(20)).await;
    load(&operator, "rules", 900, |n| format!("word{n}")).await;
    let (wire, before) = (&mut connect(&operator.cluster, FIRST).await, cpu_time(&operator));
    wire.send(&[query(
        "SELECT count(*) FROM events e JOIN rules r ON e.t ILIKE '%' || r.t || '%'",
    )])
    .await;
    eventually(Duration::from_secs(60), async || match cpu_time(&operator) - before {
        used if used > Duration::from_millis(500) => Ok(()),
        used => Err(format!("the join has only used {used:?}")),
    })
    .await;
    cancel(&operator.cluster, FIRST, wire.key).await;
    assert!(wire.rest().await.join(", ").ends_with("error 57014, ready I"), "{}", wire.error);
    // A busy machine can only make this less.
    let before = cpu_time(&operator);
    sleep(Duration::from_secs(2)).await;
    let used = cpu_time(&operator) - before;
    assert!(used < Duration::from_millis(500), "{used:?} after the cancel");
    wait_for_gauge(&operator.cluster, "isotherm_aggregates_active", false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn planning_is_listed_cancelled_and_limited() {
    let operator = start(1, 512).await;
    load(&operator, "t", 1, |_| String::new()).await;
    let (wire, client) = (&mut connect(&operator.cluster, FIRST).await, client(&operator.cluster));
    // The condition is lowered for each table, to find the keys that it leaves.
    let tables = String::from_iter((1..64).map(|n| format!(", t t{n}")));
    let elements = ",1".repeat(30_000);
    let costly = format!("SELECT 1 FROM t{tables} WHERE n = ANY('{{1{elements}}}')");
    // A Parse can reach its limit before the list or the cancellation arrives.
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        wire.send(&[parse("costly", &costly), sync()]).await;
        for query in client.admin().queries(None).await.unwrap().queries {
            assert!(query.text.starts_with("SELECT 1 FROM t, t"), "{}", query.text);
            client.admin().cancel_query(query.id, None).await.ok();
        }
        let answer = wire.rest().await.join(", ");
        if answer == "error 57014, ready I" {
            break;
        }
        assert!(Instant::now() < deadline, "no Parse was listed and cancelled: {answer}");
    }
    wire.refuses(&costly, "54001").await;
    let powers = format!("SELECT {}1{} = 1", "power(1, ".repeat(40), ")".repeat(40));
    assert_eq!(wire.rows(&powers).await, "t");
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_count_once_when_a_later_chunk_is_too_costly() {
    let operator = start(1, 512).await;
    load(&operator, "events", 24_000, |n| format!("c{n:05}")).await;
    // Only the rows from 12,000 to 17,999 have the long text.
    load(&operator, "terms", 4, |n| "x".repeat(if n == 2 { 40_000 } else { 1 })).await;
    for key in ["events/003000", "events/006000", "events/020000"] {
        operator.eventually_ok(&format!("range split {key}"));
    }
    let wire = &mut connect(&operator.cluster, FIRST).await;
    let from =
        "FROM events e JOIN terms x ON x.n = floor(e.n / 6000) WHERE starts_with(e.t || x.t, 'c')";
    // The second time, the columns are cached.
    for _ in 0..2 {
        assert_eq!(
            wire.rows(&format!("SELECT count(*), sum(e.n) {from}")).await,
            "24000 287988000"
        );
    }
    let expected = Vec::from_iter((0..24).map(|n| (1000 * n).to_string())).join(", ");
    let paged = format!("SELECT e.n {from} = (e.n % 1000 = 0)");
    assert_eq!(wire.rows(&paged).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn long_computed_texts_stay_within_the_memory_of_the_node() {
    let operator = start(1, 512).await;
    load(&operator, "events", 1500, |n| format!("c{n}")).await;
    load(&operator, "terms", 1, |_| "x".repeat(30_000)).await;
    let (holds, before) =
        ("starts_with(t || (SELECT t FROM terms), 'c')", peak_mib(&operator.cluster, FIRST));
    for from in [
        format!("events WHERE {holds}"),
        format!("(SELECT t FROM events GROUP BY 1 LIMIT 2000) g WHERE {holds}"),
        format!("(SELECT t FROM events GROUP BY 1 HAVING {holds}) g"),
    ] {
        let sql = format!("SELECT count(*) FROM {from}");
        let ask = async |_| connect(&operator.cluster, FIRST).await.rows(&sql).await;
        assert_eq!(join_all((0..8).map(ask)).await, ["1500"; 8]);
        let growth = peak_mib(&operator.cluster, FIRST) - before;
        assert!(growth < 128, "{growth} MiB for {sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_wait_for_a_dead_range_fail_no_others() {
    let mut operator = start(2, 512).await;
    operator.ok("config set scheduler.enabled false");
    for table in ["alive", "remote"] {
        load(&operator, table, 5, |_| "x".to_owned()).await;
    }
    operator.eventually_ok("range split middle");
    let range = operator.until("range show z", |shown| shown.out.contains("middle")).json();
    let mut nodes = operator.cluster.nodes();
    nodes.sort_by_key(|node| range["replicas"][0]["node"] != operator.id(*node));
    let (from, to) = (operator.id(nodes[0]), operator.id(nodes[1]));
    operator.eventually_ok(&format!("range move {} --from {from} --to {to} --wait", range["id"]));
    let sum = |table| format!("SELECT sum(n) FROM {table} WHERE t <> '{}'", "y".repeat(4400));
    let mut others = join_all((0..40).map(|_| connect(&operator.cluster, nodes[0]))).await;
    let own = &mut connect(&operator.cluster, nodes[0]).await;
    assert_eq!(own.rows(&sum("remote")).await, "10");
    operator.kill(&nodes[1..]);
    for (at, other) in others.iter_mut().enumerate() {
        other.send(&[query(&sum("remote"))]).await;
        assert_eq!(own.try_rows(&sum("alive")).await.as_deref(), Ok("10"), "beside {at} others");
    }
    // The types of a statement need no range.
    own.check(&[parse("", &sum("remote")), sync()], "parsed, ready I").await;
    assert_eq!(others[39].rest().now_or_never(), None, "it must still wait");
}

/// Fetches one row after the other from the cursor `c`, until `work` is done. Returns how many.
async fn fetch_during(wire: &mut Wire, work: impl Future<Output = ()>) -> Result<usize, String> {
    let (mut work, mut rows) = (std::pin::pin!(work), 0);
    while tokio::time::timeout(Duration::from_millis(100), &mut work).await.is_err() {
        wire.try_rows("FETCH c").await?;
        rows += 1;
    }
    Ok(rows)
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_readers_fail_no_others() {
    const ROWS: usize = 5000;
    let operator = start(1, 256).await;
    let text = |n| format!("{n:x>1000}");
    load(&operator, "events", ROWS, text).await;
    let (reader, other) = (
        &mut connect(&operator.cluster, FIRST).await,
        &mut connect(&operator.cluster, FIRST).await,
    );

    // These rows fill the pool of queries, and go to a file.
    reader
        .rows("BEGIN; DECLARE c CURSOR FOR SELECT t, t, t, t FROM events ORDER BY n DESC; FETCH c")
        .await;
    let top = other.rows("SELECT sum(n) FROM events GROUP BY t ORDER BY 1 DESC LIMIT 1");
    let fetched = fetch_during(reader, top.map(|top| assert_eq!(top, "4999"))).await.unwrap();
    let rest = (0..ROWS - 1 - fetched).rev().map(|n| vec![text(n); 4].join(" "));
    assert!(reader.rows("FETCH ALL c").await == Vec::from_iter(rest).join(", "));

    // The pages of these cursors fill the pool of streams, so some of them are ended.
    let mut readers = tokio::task::JoinSet::new();
    for _ in 0..6 {
        let mut wire = connect(&operator.cluster, FIRST).await;
        wire.rows(
            "BEGIN; DECLARE c CURSOR FOR SELECT t FROM events ORDER BY n LIMIT 1500; FETCH c",
        )
        .await;
        readers.spawn(async move { fetch_during(&mut wire, std::future::pending()).await });
    }
    assert_eq!(other.rows("SELECT t FROM events").await.split(", ").count(), ROWS);
}
