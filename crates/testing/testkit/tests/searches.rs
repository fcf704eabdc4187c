//! Statements that read few rows of a large table: by a second column, by the time of a write, or beside that table.

use crate::common::operated::{Operated, PATIENCE};
use crate::common::sql_answer::answer;
use crate::common::{client, eventually, metric};
use isotherm_client::{Action, Client, Sql, Write};
use isotherm_testkit::{ClusterOptions, Member};

const CUSTOMERS: u64 = 4;
const EVENTS: u64 = 40_000;
/// The number of rows in a chunk.
const CHUNK: f64 = 4096.0;

fn id(number: u64) -> String {
    format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn event(number: u64, units: u64) -> Write {
    let value = format!(r#"{{"request":"r{}","units":{units}}}"#, id(number));
    Write::put(format!("org/{}/event/{}", number % CUSTOMERS, id(number)), value)
}

/// Checks the answer of a statement, and returns the number of rows that it has read.
async fn rows_read(operator: &Operated, client: &Client, sql: &str, expected: &str) -> f64 {
    let http = operator.cluster.process(Member::Node(0)).http();
    let before = metric(http, "isotherm_scanned_rows_total").await;
    assert_eq!(answer(client, sql).await, expected, "{sql}");
    metric(http, "isotherm_scanned_rows_total").await - before
}

#[tokio::test(flavor = "multi_thread")]
async fn searches_feeds_and_small_tables_read_few_rows() {
    let options = ClusterOptions { nodes: 1, replicas: 1, ranges: 1, ..ClusterOptions::default() };
    let operator = Operated::start_empty(options).await;
    let client = client(&operator.cluster);
    operator.ok("table create events --key org/{org}/event/{id} --column request:text --column units:bigint");
    operator.ok("table create invoices --key org/{org}/invoice/{month} --column total:bigint");
    for start in (0..EVENTS).step_by(1000) {
        client.batch((start..start + 1000).map(|own| event(own, own)).collect()).await.unwrap();
    }
    for org in 0..CUSTOMERS {
        client.put(format!("org/{org}/invoice/2026-03"), r#"{"total":2}"#).await.unwrap();
    }
    let reads = async |sql: &str, expected| rows_read(&operator, &client, sql, expected).await;
    assert!(reads("SELECT org FROM invoices", "0; 1; 2; 3").await < 200.0);
    assert!(reads("SELECT sum(total) FROM invoices", "8").await < 200.0);

    let searches = [format!("id = '{}'", id(777)), format!("request IN ('r{}', 'x')", id(777))];
    let searches = searches.map(|own| format!("SELECT units FROM events WHERE {own}"));
    // A search by a field has the chunks rebuilt with its column, which drops their filters. So it comes first.
    for search in searches.iter().rev() {
        eventually(PATIENCE, async || match reads(search, "777").await {
            ..=CHUNK => Ok(()),
            rows => Err(format!("{search} reads {rows} rows")),
        })
        .await;
    }

    let before = client.timestamp().await.unwrap();
    client.transact(vec![Action::from(event(777, 1)), event(EVENTS, 2).into()]).await.unwrap();
    let feed = format!("SELECT sum(units), count(*) FROM events WHERE _written_at > {before}");
    assert!(reads(&feed, "3 2").await <= 2.0 * CHUNK);
    let rows = reads(&searches[0], "1").await;
    assert!(rows <= CHUNK + 2.0, "{rows}");
    assert_eq!(answer(&client, Sql::new(&searches[1]).at(before)).await, "777");
    let older = format!("SELECT count(*) FROM events WHERE _written_at <= {before}");
    assert_eq!(answer(&client, Sql::new(&older).at(before)).await, EVENTS.to_string());
    assert_eq!(answer(&client, older.as_str()).await, (EVENTS - 1).to_string());
}
