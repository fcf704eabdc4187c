//! SQL together with history, hashes, deadlines, indexes and transactions. The checks share a cluster, each with its own table.

use crate::common::operated::{Operated, PATIENCE, with_redis};
use crate::common::sql_answer::{answer, shown};
use crate::common::{client, eventually};
use isotherm_client::values::ValueOp;
use isotherm_client::{Action, Bytes, Client, ErrorKind, Sql, SqlValue, TransactOutcome, Write};
use std::cell::Cell;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn sql_reads_what_the_other_features_have_written() {
    let operator = Operated::start_empty(with_redis(1)).await;
    operator.ok("config set scheduler.enabled false");
    let client = client(&operator.cluster);
    parameters_keep_their_types(&client).await;
    past_has_its_own_rows_and_columns(&client).await;
    hashes_and_json_share_columns(&client).await;
    expired_row_leaves_rows_and_totals(&operator, &client).await;
    index_answers_only_if_it_reads_what_sql_reads(&operator, &client).await;
    transfers_keep_the_total_while_ranges_split(&operator, &client).await;
    assert!(operator.cluster.log_alarms().unwrap().is_empty());
}

fn hash(key: &'static str, region: &'static str, price: &'static str) -> Action {
    let fields = vec![("region".into(), region.into()), ("price".into(), price.into())];
    Action::value_op(key, ValueOp::HashSet { fields, only_new: false })
}

/// Waits until an index answers. Both it and a scan must return `expected`.
async fn indexed(client: &Client, sql: &str, expected: &str) {
    eventually(PATIENCE, async || {
        let result = client.query(sql).await.unwrap();
        assert_eq!(shown(&result), expected, "{sql}");
        if result.summary.rows_read == 0 { Ok(()) } else { Err(format!("{sql}: {result:?}")) }
    })
    .await;
    let scanned = client.query(Sql::new(sql).no_index()).await.unwrap();
    assert!(shown(&scanned) == expected && scanned.summary.rows_read > 0, "{sql}: {scanned:?}");
}

async fn parameters_keep_their_types(client: &Client) {
    for value in [
        SqlValue::Null,
        SqlValue::Bool(true),
        SqlValue::Number("-9007199254740993.25".into()),
        SqlValue::Text("007".into()),
        SqlValue::Binary(Bytes::from_static(b"\xff\0")),
        SqlValue::Date("2024-02-29".into()),
        SqlValue::Timestamp("2026-03-01T12:30:00.25Z".into()),
    ] {
        let result = client.query(Sql::new("SELECT $1").bind(value.clone())).await.unwrap();
        assert_eq!(result.rows, [[value]]);
    }
    client.put("guests/1", r#"{"name":"O'Neil","age":9,"day":"2026-03-01"}"#).await.unwrap();
    client.put("guests/2", r#"{"name":"Ada","age":30,"day":"2026-04-01"}"#).await.unwrap();
    let guests = |condition: &str| Sql::new(format!("SELECT _key FROM guests WHERE {condition}"));
    for (condition, value, expected) in [
        ("name = $1", SqlValue::from("O'Neil"), "guests/1"),
        ("name = $1", "x' OR 'a' = 'a".into(), ""),
        ("age > $1", 10.into(), "guests/2"),
        ("day < $1", SqlValue::Date("2026-03-02".into()), "guests/1"),
    ] {
        assert_eq!(answer(client, guests(condition).bind(value)).await, expected, "{condition}");
    }
    for sql in [guests("age > $1"), guests("age > $1").bind(SqlValue::Number("ten".into()))] {
        assert_eq!(client.query(sql).await.unwrap_err().kind, ErrorKind::Invalid);
    }
}

async fn past_has_its_own_rows_and_columns(client: &Client) {
    const ALL: &str = "SELECT * FROM notes";
    client.put("notes/1", r#"{"earlier":1}"#).await.unwrap();
    let before = client.query(ALL).await.unwrap();
    assert_eq!(before.columns, ["_key", "earlier"]);
    client.delete("notes/1").await.unwrap();
    client.put("notes/2", r#"{"later":2}"#).await.unwrap();
    assert_eq!(answer(client, ALL).await, "notes/2 2");
    assert_eq!(client.query(Sql::new(ALL).at(before.at)).await.unwrap(), before);
}

async fn hashes_and_json_share_columns(client: &Client) {
    client.put("mixed/1", r#"{"region":"east","price":0.1}"#).await.unwrap();
    client.execute(hash("mixed/2", "east", "0.20"), None).await.unwrap();
    client.execute(hash("mixed/3", "west", "7"), None).await.unwrap();
    client.put("mixed/4", "no record").await.unwrap();
    let totals = "SELECT region, count(*), sum(price) FROM mixed GROUP BY 1 ORDER BY 1";
    assert_eq!(answer(client, totals).await, "east 2 0.3; west 1 7; NULL 1 NULL");
}

async fn expired_row_leaves_rows_and_totals(operator: &Operated, client: &Client) {
    const TOTAL: &str = "SELECT count(*), sum(_value) FROM leases";
    operator.ok("index create leases --prefix leases/ --fn count,sum");
    client.put_with_ttl("leases/long", "1", Duration::from_secs(3600)).await.unwrap();
    indexed(client, TOTAL, "1 1").await;
    let written =
        client.put_with_ttl("leases/short", "2", Duration::from_millis(100)).await.unwrap();
    eventually(PATIENCE, async || {
        client.get("leases/short").await.unwrap().map_or(Ok(()), |row| Err(format!("{row:?}")))
    })
    .await;
    assert_eq!(answer(client, "SELECT _key FROM leases").await, "leases/long");
    indexed(client, TOTAL, "1 1").await;
    assert_eq!(answer(client, Sql::new(TOTAL).at(written)).await, "2 3");
}

async fn index_answers_only_if_it_reads_what_sql_reads(operator: &Operated, client: &Client) {
    const TOTALS: &str = "SELECT region, count(*), sum(price) FROM sales GROUP BY 1 ORDER BY 1";
    client.put("sales/1", r#"{"region":"east","price":1.25}"#).await.unwrap();
    client.put("sales/2", r#"{"region":"west","price":-2}"#).await.unwrap();
    operator.ok("index create sales --prefix sales/ --fn count,sum --value json:price --group-by json:region");
    let explain = async || answer(client, Sql::new(format!("EXPLAIN ANALYZE {TOTALS}"))).await;
    for unusual in [
        Action::put("sales/3", r#"{"region":"east","price":"5"}"#),
        Action::put("sales/3", r#"{"region":"east","Price":5}"#),
        Action::put("sales/3", r#"{"Region":"east","price":5}"#),
        hash("sales/3", "east", "5"),
    ] {
        indexed(client, TOTALS, "east 1 1.25; west 1 -2").await;
        let plan = explain().await;
        assert!(plan.contains("index 1 of 1 ranges; columns 0 of 0 rows; rows read 0;"), "{plan}");

        client.execute(unusual.clone(), None).await.unwrap();
        assert_eq!(answer(client, TOTALS).await, "east 2 6.25; west 1 -2", "{unusual:?}");
        let plan = explain().await;
        assert!(plan.contains("index 0 of 1 ranges; scan 1 of 1 ranges"), "{unusual:?}: {plan}");
        client.delete("sales/3").await.unwrap();
    }
}

async fn transfers_keep_the_total_while_ranges_split(operator: &Operated, client: &Client) {
    const TOTAL: &str = "SELECT count(*), sum(_value) FROM bank";
    let account = |n: u64| format!("bank/{}", n % 8);
    client.write_all((0..8).map(|n| Write::put(account(n), "100")).collect()).await.unwrap();
    operator.ok("index create bank --prefix bank/ --fn count,sum");
    let (transfers, reads, is_done) = (Cell::new(0), Cell::new(0), Cell::new(false));
    let transfer = async {
        while !is_done.get() {
            let (n, by) = (transfers.get(), fastrand::i64(1..1000));
            let moved = client
                .transact(vec![Action::add(account(n), -by), Action::add(account(n + 3), by)])
                .await;
            assert!(matches!(moved, Ok(TransactOutcome::Committed { .. })), "{moved:?}");
            transfers.set(n + 1);
        }
    };
    let read = async {
        while !is_done.get() {
            assert_eq!(answer(client, TOTAL).await, "8 800");
            assert_eq!(answer(client, Sql::new(TOTAL).no_index()).await, "8 800");
            for sql in ["SELECT _value FROM bank", "SELECT _value FROM bank ORDER BY 1 LIMIT 9"] {
                let balances = answer(client, sql).await;
                let sum: i64 = balances.split("; ").map(|n| n.parse::<i64>().unwrap()).sum();
                assert_eq!(sum, 800, "{sql}: {balances}");
            }
            reads.set(reads.get() + 1);
        }
    };
    let split = async {
        for n in [4, 2, 6, 1, 7] {
            eventually(PATIENCE, async || {
                client.admin().split(account(n)).await.map(drop).map_err(|error| error.message)
            })
            .await;
            let before = (transfers.get(), reads.get());
            eventually(PATIENCE, async || {
                let goes_on = transfers.get() > before.0 + 8 && reads.get() > before.1 + 2;
                if goes_on { Ok(()) } else { Err(format!("{transfers:?}, {reads:?}")) }
            })
            .await;
        }
        is_done.set(true);
    };
    tokio::join!(transfer, read, split);
    assert_eq!(client.query(TOTAL).await.unwrap().summary.ranges, 6);
}
