//! Repeated statements on real processes, which also compare every answer of a kept total with the stored rows.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, metric};
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, Client, KeyRange, Sql};
use isotherm_testkit::{ClusterOptions, Member};
use std::time::Duration;

const TOTAL: &str = "SELECT count(*), sum(units) FROM events";

/// Each of ten customers has 200 events of one unit. The chunks are so small that these are many.
async fn start(mut options: ClusterOptions) -> (Operated, Client) {
    options.env.insert("ISOTHERM_COLUMN_CHUNK_ROWS".into(), "50".into());
    let operator = Operated::start_empty(options).await;
    operator.ok("config set scheduler.enabled false");
    let client = client(&operator.cluster);
    for customer in 0..10 {
        let value = format!(r#"{{"customer":"c-{customer}","units":1}}"#);
        let event = |id| Action::put(format!("events/c-{customer}/{id:03}"), value.clone());
        client.transact((0..200).map(event).collect()).await.unwrap();
    }
    (operator, client)
}

async fn explained(client: &Client, sql: &str) -> String {
    answer(client, Sql::new(format!("EXPLAIN ANALYZE {sql}"))).await
}

/// Repeats a statement until it has this line.
async fn wait_for(client: &Client, sql: &str, line: &str) {
    eventually(PATIENCE, async || {
        let lines = explained(client, sql).await;
        if lines.contains(line) { Ok(()) } else { Err(lines) }
    })
    .await;
}

async fn check(client: &Client, sql: &str, line: &str, expected: &str) {
    let lines = explained(client, sql).await;
    assert!(lines.contains(line), "{lines}");
    assert_eq!(answer(client, sql).await, expected);
    assert_eq!(answer(client, Sql::new(sql).no_index()).await, expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn kept_total_follows_writes_expiry_an_undo_splits_and_merges() {
    let (operator, client) = start(with_redis(1)).await;
    let before = client.timestamp().await.unwrap();
    check(&client, TOTAL, "not kept 1 of 1 ranges: it was not repeated", "2000 2000").await;
    wait_for(&client, TOTAL, "; kept 1 of 1 ranges, with 2000 rows").await;
    let fields = vec![("units".into(), "7".into())];
    let hash = Action::value_op("events/hash", ValueOp::HashSet { fields, only_new: false });
    let changes =
        [hash, Action::put("events/c-9/000", r#"{"units":3}"#), Action::delete("events/c-0/000")];
    client.transact(changes.into()).await.unwrap();
    client.execute(Action::expire("events/c-5/000", Duration::from_millis(1)), None).await.unwrap();
    wait_for(&client, TOTAL, "; kept 1 of 1 ranges, with 1999 rows").await;
    assert!(client.query(TOTAL).await.unwrap().summary.rows_read <= 5);
    check(&client, TOTAL, "; kept 1 of 1", "1999 2007").await;
    assert_eq!(answer(&client, Sql::new(TOTAL).at(before)).await, "2000 2000");

    client.put("events/c-3/odd", r#"{"units":"N/A"}"#).await.unwrap();
    for sql in [Sql::new(TOTAL), Sql::new(TOTAL), Sql::new(TOTAL), Sql::new(TOTAL).no_index()] {
        let error = client.query(sql).await.unwrap_err();
        assert!(error.message.ends_with("at the key 'events/c-3/odd'"), "{error}");
    }
    client.delete("events/c-3/odd").await.unwrap();
    wait_for(&client, TOTAL, "; kept 1 of 1 ranges, with 1999 rows").await;

    operator.ok(&format!("undo --prefix events/ --to {} --yes", before.get()));
    check(&client, TOTAL, "; kept 1 of 1", "2000 2000").await;

    client.admin().split("events/c-5").await.unwrap();
    wait_for(&client, TOTAL, "; kept 2 of 2 ranges, with 2000 rows").await;
    client.delete("events/c-7/000").await.unwrap();
    let left = client.admin().ranges(&KeyRange::prefix(b"events/")).await.unwrap()[0].descriptor.id;
    client.admin().merge_ranges(left, PATIENCE).await.unwrap();
    wait_for(&client, TOTAL, "; kept 1 of 1 ranges, with 1999 rows").await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_and_restarted_node_answer_their_first_query_from_a_copy() {
    let (mut operator, client) = start(ClusterOptions { ranges: 1, ..Default::default() }).await;
    let wait_for_copy = async |operator: &Operated, node: Member| {
        eventually(PATIENCE, async || {
            answer(&client, TOTAL).await;
            let bytes =
                metric(operator.cluster.process(node).http(), "isotherm_kept_total_bytes").await;
            (bytes > 0.0).then_some(()).ok_or(format!("{node} has no copy"))
        })
        .await;
    };
    wait_for(&client, TOTAL, "; kept 1 of 1 ranges, with 2000 rows").await;
    let range = client.admin().ranges(&KeyRange::prefix(b"events/")).await.unwrap().remove(0);
    let (leader, others): (Vec<_>, Vec<_>) = (operator.cluster.nodes().into_iter())
        .partition(|node| operator.id(*node) == range.leader.unwrap().get());
    for node in &others {
        wait_for_copy(&operator, *node).await;
    }
    client.put("events/c-9/000", r#"{"units":3}"#).await.unwrap();
    operator.kill(&leader);
    operator.eventually_ok("delete events/c-0/000");
    check(&client, TOTAL, "; kept 1 of 1", "1999 2001").await;

    operator.cluster.start_member(leader[0]).unwrap();
    operator.cluster.wait_ready(PATIENCE).await.unwrap();
    wait_for_copy(&operator, leader[0]).await;
    client.delete("events/c-0/001").await.unwrap();
    let (id, node) = (range.descriptor.id.get(), operator.id(leader[0]));
    operator.eventually_ok(&format!("range transfer-leader {id} --to {node}"));
    check(&client, TOTAL, "; kept 1 of 1", "1998 2000").await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn question_about_some_customers_reads_only_their_rows() {
    let (operator, client) = start(with_redis(1)).await;
    answer(&client, "SELECT max(customer), sum(units) FROM events").await;
    let one = "SELECT sum(units) FROM events WHERE customer = 'c-3'";
    check(&client, one, "skipped 1800 rows that cannot match; rows read 200", "200").await;
    // A late event lies among the rows of another customer.
    client.put("events/c-8/late", r#"{"customer":"c-3","units":5}"#).await.unwrap();
    check(&client, one, "rows read 201", "205").await;

    let two =
        "SELECT count(*) FROM events WHERE _key LIKE 'events/c-1/%' OR _key LIKE 'events/c-9/%'";
    check(&client, two, "rows read 400", "400").await;
    let listed = "SELECT _key FROM events WHERE _key IN ('events/c-9/001', 'events/c-0/002', 'events/c-4/x')";
    check(&client, listed, "rows read 2;", "events/c-0/002; events/c-9/001").await;
    let largest = "SELECT * FROM events WHERE units > 0 ORDER BY units DESC LIMIT 1";
    check(&client, largest, "columns 2001 of 2001 rows", "events/c-8/late c-3 5").await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}
