//! The largest atomic statements, and larger ones in parts.

use super::{refused, run};
use crate::common::sql_answer::answer;
use isotherm_client::{Client, ErrorKind};
use std::sync::atomic::{AtomicBool, Ordering};

const TOTALS: &str = "SELECT count(*), sum(n) FROM bulk";

async fn ten_thousand_rows_are_atomic(client: &Client) {
    let rows =
        Vec::from_iter((10_000..20_000).map(|id| format!("({id}, {}, 1, '{id:x<60}')", id % 7)));
    run(client, "INSERT INTO bulk VALUES (19999, 0, 0)").await;
    let insert = format!("INSERT INTO bulk VALUES {}", rows.join(","));
    refused(client, &insert, "23505").await;
    assert_eq!(run(client, "DELETE FROM bulk").await.count, 1);
    assert_eq!(run(client, &insert).await.count, 10_000);
    assert_eq!(run(client, "UPDATE bulk SET n = n + 1").await.count, 10_000);
    run(client, "INSERT INTO bulk VALUES (20000, 0, 2)").await;
    let message = refused(client, "UPDATE bulk SET n = 0", "54000").await;
    assert!(message.contains("isotherm.in_parts"), "{message}");
    assert_eq!(answer(client, TOTALS).await, "10001 20002");
}

async fn parts_change_each_row_once_beside_a_writer(client: &Client) {
    let has_ended = AtomicBool::new(false);
    let updating = async {
        let done = client.execute_sql_in_parts("UPDATE bulk SET n = n + 1", |_| {}).await;
        has_ended.store(true, Ordering::Relaxed);
        done.unwrap().count
    };
    let writing = async {
        let mut count = 0;
        while !has_ended.load(Ordering::Relaxed) {
            let id = 10_000 + count * 997 % 10_000;
            count +=
                run(client, &format!("UPDATE bulk SET n = n + 100 WHERE id = {id}")).await.count;
        }
        count
    };
    let (updated, written) = tokio::join!(updating, writing);
    assert!(updated == 10_001 && written > 0, "{updated} and {written}");
    assert_eq!(answer(client, TOTALS).await, format!("10001 {}", 30_003 + 100 * written));
    assert_eq!(answer(client, "SELECT count(*) FROM bulk WHERE n % 100 <> 3").await, "0");
}

async fn interrupted_parts_say_where_to_go_on(client: &Client) {
    let failing = "UPDATE bulk SET n = CASE WHEN id = 15000 THEN -1 ELSE n + 1 END";
    let error = client.execute_sql_in_parts(failing, |_| {}).await.unwrap_err();
    assert_eq!((error.kind, error.sqlstate()), (ErrorKind::Indeterminate, Some("23514")));
    let changed = answer(client, "SELECT count(*) FROM bulk WHERE n % 100 = 4").await;
    assert!(
        changed != "0" && error.message.contains(&format!(" {changed} rows are written")),
        "{error}"
    );
    let key =
        error.message.split("_key > '").nth(1).and_then(|rest| rest.split('\'').next()).unwrap();
    let rest = format!("UPDATE bulk SET n = n + 1 WHERE _key > '{key}'");
    client.execute_sql_in_parts(rest.as_str(), |_| {}).await.unwrap();
    assert_eq!(answer(client, "SELECT count(*) FROM bulk WHERE n % 100 = 4").await, "10001");
}

async fn cancelled_parts_count_their_rows(client: &Client) {
    const COUNT: &str = "SELECT count(*) FROM numbers";
    run(client, "CREATE TABLE numbers (n integer PRIMARY KEY)").await;
    let long = "INSERT INTO numbers SELECT * FROM generate_series(1, 100000)";
    let cancelling = async {
        while answer(client, COUNT).await == "0" {}
        let running = client.admin().queries(None).await.unwrap().queries;
        let own = running.iter().find(|own| own.text == long).unwrap();
        client.admin().cancel_query(own.id, None).await.unwrap();
    };
    let (outcome, ()) = tokio::join!(client.execute_sql_in_parts(long, |_| {}), cancelling);
    let (error, count) = (outcome.unwrap_err(), answer(client, COUNT).await);
    assert_eq!(error.sqlstate(), Some("57014"), "{error}");
    assert!(error.message.contains(&format!(" {count} rows are written")), "{count}: {error}");
}

pub async fn check(client: &Client) {
    run(client, "CREATE TABLE bulk (id integer PRIMARY KEY, kind integer, n bigint CHECK (n >= 0), note text)").await;
    run(client, "CREATE COUNTER sums ON bulk (kind) SUM (n)").await;
    ten_thousand_rows_are_atomic(client).await;
    parts_change_each_row_once_beside_a_writer(client).await;
    interrupted_parts_say_where_to_go_on(client).await;
    cancelled_parts_count_their_rows(client).await;
    let counted = answer(client, "SELECT sum(count), sum(n) FROM sums").await;
    assert_eq!(counted, answer(client, TOTALS).await);
}
