//! `Insert` and `Execute`, through the Rust client.

use super::start;
use crate::common::client;
use crate::common::sql_answer::answer;
use isotherm_client::{Client, ErrorKind, Insert, RowOutcome, Sql, SqlValue};

async fn rows_have_their_own_outcomes(client: &Client) {
    let declarations = "CREATE TABLE quotas (customer text PRIMARY KEY, units bigint);
        CREATE TABLE calls (customer text, id text, units bigint CHECK (units > 0), PRIMARY KEY (customer, id));
        CREATE COUNTER used ON calls (customer) SUM (units) MAX quotas.units";
    assert_eq!(client.execute_sql(declarations).await.unwrap().command, "CREATE COUNTER");
    let quota = Sql::new("INSERT INTO quotas VALUES ($1, $2)").bind("acme").bind(100);
    assert_eq!(client.execute_sql(quota).await.unwrap().count, 1);

    let insert = async |rows: &[(&str, i64)]| {
        let empty = Insert::new("calls", ["customer", "id", "units"]);
        let add = |all: Insert, (id, units): &(&str, i64)| {
            all.row(["acme".into(), (*id).into(), (*units).into()])
        };
        let shown = |outcome| match outcome {
            RowOutcome::Stored { .. } => "stored".to_owned(),
            RowOutcome::OverLimit { counter, remaining, .. } => format!("{counter} {remaining:?}"),
            RowOutcome::Invalid { sqlstate, .. } => sqlstate,
            other => format!("{other:?}"),
        };
        let outcomes = client.insert(rows.iter().fold(empty, add)).await.unwrap();
        Vec::from_iter(outcomes.into_iter().map(shown))
    };
    assert_eq!(insert(&[("c0", 0), ("c1", 70)]).await, ["23514", "stored"]);
    assert_eq!(insert(&[("c1", 70), ("c2", 40)]).await, ["Duplicate", "used Some(\"30\")"]);
    // A round for each of them would outlast the time limit.
    let repeats = insert(&[("c3", 1); 5000]).await;
    assert!(repeats[0] == "stored" && repeats[1..].iter().all(|own| own == "Duplicate"));
    let unknown = Insert::new("absent", ["id"]).row([SqlValue::Null]);
    assert_eq!(client.insert(unknown).await.unwrap_err().sqlstate(), Some("42P01"));

    let block = ["DELETE FROM calls", "INSERT INTO calls VALUES ('acme', 'c4', 101)"].map(Sql::new);
    let over = client.execute_sql_block(block.into()).await.unwrap_err();
    assert_eq!((over.kind, over.sqlstate()), (ErrorKind::Condition, Some("23514")));
    assert_eq!(client.query("DELETE FROM calls").await.unwrap_err().kind, ErrorKind::Invalid);
    assert_eq!(answer(client, "SELECT units FROM used").await, "71");
}

async fn large_statements_return_all_rows_and_say_how_far_they_came(client: &Client) {
    let table =
        "CREATE TABLE many (id integer PRIMARY KEY, n bigint CHECK (n <= 12000), note text)";
    client.execute_sql(table).await.unwrap();
    // The result is larger than a message can be.
    let first = "INSERT INTO many SELECT n, n, $1 FROM generate_series(1, 100) AS s(n) RETURNING note, note, note";
    let note = "x".repeat(20_000);
    let done = client.execute_sql(Sql::new(first).bind(note.as_str())).await.unwrap();
    assert!(done.rows == vec![vec![SqlValue::Text(note); 3]; 100], "{} rows", done.rows.len());

    let rest = |last: i64| {
        let sql = "INSERT INTO many SELECT n, n FROM generate_series(101, $1) AS s(n) ON CONFLICT DO NOTHING";
        Sql::new(sql).bind(last)
    };
    let whole = client.execute_sql(rest(12_000)).await.unwrap_err();
    assert_eq!((whole.kind, whole.sqlstate()), (ErrorKind::TooLarge, Some("54000")));
    let partly = client.execute_sql_in_parts(rest(12_001), |_| {}).await.unwrap_err();
    assert_eq!((partly.kind, partly.sqlstate()), (ErrorKind::Indeterminate, Some("23514")));
    let stored: u64 = answer(client, "SELECT count(*) FROM many").await.parse().unwrap();
    let done = client.execute_sql_in_parts(rest(12_000), |_| {}).await.unwrap();
    assert!(stored > 100 && stored + done.count == 12_000, "{stored} and {}", done.count);
}

#[tokio::test(flavor = "multi_thread")]
async fn rust_client_writes_by_table() {
    let (cluster, _) = start().await;
    let client = client(&cluster);
    rows_have_their_own_outcomes(&client).await;
    large_statements_return_all_rows_and_say_how_far_they_came(&client).await;
}
