//! Counters, their bounds, and the statements that change declarations, on real clusters.

use crate::common::operated::{Operated, with_redis};
use crate::common::operator::Operator;
use crate::common::sql_answer::{answer, shown};
use futures::future::join_all;
use isotherm_client::{
    Action, Client, Insert, RowOutcome, ScanOptions, Sql, SqlValue, TransactOptions, Write,
};
use isotherm_schema::{Table, TableState, Tables};
use isotherm_testkit::{ClusterOptions, isotherm_binary};
use isotherm_types::KeyRange;
use std::time::Duration;
use tokio::time::timeout;

const DECLARATIONS: [&str; 3] = [
    "CREATE TABLE quotas (customer text, feature text, units bigint, PRIMARY KEY (customer, feature))",
    "CREATE TABLE events (customer text, month text, id text, feature text, units bigint, price numeric(9,2), PRIMARY KEY (customer, month, id))",
    "CREATE COUNTER used ON events (customer, month, feature) SUM (units) MAX quotas.units",
];

async fn run(client: &Client, sql: &str) -> u64 {
    client.execute_sql(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}")).count
}

async fn assert_fails(client: &Client, sql: &str, state: &str, words: &str) {
    let error =
        client.execute_sql(sql).await.err().unwrap_or_else(|| panic!("{sql} has succeeded"));
    assert!(
        error.sqlstate() == Some(state) && error.message.contains(words),
        "{sql}: {:?} {error}",
        error.sqlstate()
    );
}

async fn keys(client: &Client, prefix: &str) -> Vec<String> {
    let scan = client
        .scan(ScanOptions { span: KeyRange::prefix(prefix.as_bytes()), ..ScanOptions::default() });
    let rows = scan.collect().await.unwrap();
    rows.iter().map(|(key, _)| String::from_utf8_lossy(key).into_owned()).collect()
}

/// The word for the outcome of each event of `customer`, which is an id and its units.
async fn insert(client: &Client, customer: &str, events: &[(&str, i64)]) -> Vec<String> {
    let mut batch = Insert::new("events", ["customer", "month", "id", "feature", "units"]);
    for (id, units) in events {
        batch = batch.row([
            SqlValue::from(customer),
            "03".into(),
            (*id).into(),
            "search".into(),
            (*units).into(),
        ]);
    }
    let word = |outcome| match outcome {
        RowOutcome::Stored { .. } => "stored".to_owned(),
        RowOutcome::Duplicate => "duplicate".to_owned(),
        RowOutcome::OverLimit { remaining, .. } => {
            remaining.map_or("no quota".to_owned(), |own| own + " remain")
        }
        other => format!("{other:?}"),
    };
    client.insert(batch).await.unwrap().into_iter().map(word).collect()
}

async fn assert_equal(client: &Client, counter: &str, rows: &str) {
    let read = client.query(Sql::new(counter)).await.unwrap();
    assert_eq!(shown(&read), answer(client, Sql::new(rows).at(read.at)).await, "{counter}");
}

async fn assert_used_is_right(client: &Client) {
    let rows = "SELECT customer, month, feature, count(*), sum(units) FROM events GROUP BY 1, 2, 3 ORDER BY 1, 2, 3";
    assert_equal(client, "SELECT * FROM used ORDER BY 1, 2, 3", rows).await;
}

async fn quota_holds_at_once_and_says_what_remains(client: &Client) {
    assert_eq!(insert(client, "acme", &[("a", 1)]).await, ["no quota"]);
    run(client, "INSERT INTO quotas VALUES ('acme', 'search', 100)").await;
    let outcomes =
        insert(client, "acme", &[("a", 70), ("b", 40), ("a", 1), ("c", 30), ("d", 1)]).await;
    assert_eq!(outcomes, ["stored", "30 remain", "duplicate", "stored", "0 remain"]);
    let event = |id: &str| format!("INSERT INTO events VALUES ('acme', '03', '{id}', 'search', 5)");
    assert_fails(client, &event("a"), "23505", "events_pkey").await;
    assert_fails(client, &event("e"), "23514", "0 of 100 remain").await;
    run(client, "UPDATE quotas SET units = 20").await;
    assert_eq!(
        run(client, "UPDATE events SET units = units - 10 WHERE customer = 'acme'").await,
        2
    );
    assert_fails(client, "UPDATE events SET units = units + 1", "23514", "0 of 20 remain").await;
    run(client, "UPDATE quotas SET units = NULL").await;
    run(client, &event("e")).await;
    let huge = format!("UPDATE events SET units = {} WHERE id = 'e'", i64::MAX);
    assert_fails(client, &huge, "22003", "out of range").await;
    assert_eq!(
        answer(client, "SELECT * FROM used WHERE customer = 'acme'").await,
        "acme 03 search 3 85"
    );

    assert!(client.put("events/acme/03/x", r#"{"units":1}"#).await.is_err());
    assert!(client.put("quotas/acme/search", r#"{"units":1}"#).await.is_err());
    assert!(client.delete("events/acme/03/~//used/search").await.is_err());
    assert_fails(client, "DELETE FROM used", "42809", "is a counter").await;
    assert_fails(client, "DROP TABLE quotas", "2BP01", "used").await;
    run(client, "DELETE FROM quotas").await;
    assert_eq!(run(client, "DELETE FROM events").await, 3);
    assert_eq!(keys(client, "events/").await, [""; 0]);
}

async fn writers_in_several_ranges_fill_a_quota_exactly(client: &Client) {
    // A counter of all customers leads each transaction, so that of the customer has intents.
    run(client, "CREATE COUNTER monthly ON events (month)").await;
    client.admin().split_at(vec!["events/bolt/03/5".into(), "events/c".into()]).await.unwrap();
    run(client, "INSERT INTO quotas VALUES ('bolt', 'search', 150)").await;
    let writer = async |writer: usize| {
        let mut stored = 0;
        for n in 0..12 {
            let outcome = insert(client, "bolt", &[(&format!("{n}.{writer}"), 1)]).await.remove(0);
            assert!(outcome == "stored" || outcome == "0 remain", "{outcome}");
            stored += usize::from(outcome == "stored");
        }
        stored
    };
    assert_eq!(join_all((0..16).map(writer)).await.iter().sum::<usize>(), 150);
    assert_eq!(answer(client, "SELECT * FROM monthly").await, "03 150");
    assert_used_is_right(client).await;
}

async fn statement_of_ten_thousand_rows_is_atomic(client: &Client) {
    let rows = |count: usize| {
        format!(
            "INSERT INTO events SELECT 'c' || (n % 2), n::text, md5, 'search', 1, 0.25 FROM generate_series(1, {count}) AS s(n), (SELECT '0123456789abcdef0123456789abcdef' AS md5) AS id"
        )
    };
    // So that most operations wait as intents.
    client.admin().split_at(vec!["events/c1".into(), "events/d".into()]).await.unwrap();
    run(client, "INSERT INTO quotas VALUES ('c0', 'search', 1), ('c1', 'search', 1)").await;
    run(client, "INSERT INTO events VALUES ('c1', '9999', 'first', 'search', 1)").await;
    assert_fails(client, &rows(10_000), "23514", "(c1, 9999, search)").await;
    assert_eq!(answer(client, "SELECT count(*) FROM events WHERE customer > 'c'").await, "1");
    run(client, "DELETE FROM events WHERE id = 'first'").await;
    assert_eq!(run(client, &rows(10_000)).await, 10_000);
    assert_used_is_right(client).await;
}

/// Cancels a statement after longer and longer times, until it is through.
async fn run_with_interruptions(client: &Client, sql: &str) {
    for ms in (0..12).map(|n| 4 << n) {
        match timeout(Duration::from_millis(ms), client.execute_sql(sql)).await {
            Ok(Ok(_)) => return,
            // The cancelled call can still be running, and take over.
            Ok(Err(error)) => assert_eq!(error.sqlstate(), Some("40001"), "{sql}: {error}"),
            Err(_) => {}
        }
    }
    panic!("{sql} does not end");
}

async fn interrupted_statements_are_completed_beside_writers(client: &Client) {
    let statements = async {
        let create = "CREATE COUNTER IF NOT EXISTS spent ON events (feature, units) SUM (price) WHERE customer <> 'c0'";
        run_with_interruptions(client, create).await;
        let rows = "SELECT feature, units, count(*), sum(price) FROM events WHERE customer <> 'c0' GROUP BY 1, 2 ORDER BY 1, 2";
        assert_equal(client, "SELECT * FROM spent ORDER BY 1, 2", rows).await;
        run_with_interruptions(client, "DROP COUNTER IF EXISTS monthly").await;
    };
    let writing = async {
        for n in 0.. {
            let feature = ["NULL", "''", "'%null'"][n % 3];
            run(
                client,
                &format!("INSERT INTO events VALUES ('d', '03', '{n}', {feature}, -1, {n}.5)"),
            )
            .await;
        }
    };
    tokio::select! { () = statements => {}, () = writing => {} }
    assert!(keys(client, "events/~//").await.iter().all(|key| key.starts_with("events/~//spent/")));
    run(client, "ALTER COUNTER spent COUNT MAX 5000").await;
    run(client, "UPDATE quotas SET units = NULL").await;
    assert_eq!(insert(client, "c1", &[("more", 1)]).await, ["0 remain"]);
}

async fn wrong_group_is_found_and_repaired(operator: &Operated, client: &Client) {
    operator.ok("table check events");
    let digest = Tables::of_settings(&client.admin().declarations().await.unwrap()).digest();
    let damage = vec![
        Action::put("events/bolt/03/~//used/search", r#"{"count":7,"sum1":7,"count1":7}"#),
        Action::put("events/gone/03/~//used/search", "no group"),
        Action::delete("events/bolt/~//used.1/search"),
    ];
    client.transact_with(damage, TransactOptions::default().lowered_by(digest)).await.unwrap();
    let found = operator.run("table check used -o json");
    assert_eq!(
        (found.code == 0, &found.json()["counters"][0]["wrong_groups"]),
        (false, &3.into()),
        "{found:?}"
    );
    operator.ok("table check used --repair");
    operator.ok("table check events");
    assert_used_is_right(client).await;
}

async fn statements_that_do_not_fit_old_rows_are_taken_back(client: &Client) {
    let rows = [("old/1", r#"{"n":1}"#), ("old/2", r#"{"n":0.5}"#), ("old/2/note", "text")];
    client.batch(rows.map(|(key, value)| Write::put(key, value)).into()).await.unwrap();
    let create = "CREATE TABLE old (id text PRIMARY KEY, n bigint)";
    assert_fails(client, create, "42P07", "WITH (key = 'old/{id}')").await;
    let create = &format!("{create} WITH (key = 'old/{{id}}')");
    assert_fails(client, create, "22P02", "old/2").await;
    client.put("old/2", r#"{"n":-2}"#).await.unwrap();
    run(client, create).await;
    let tables = Tables::of_settings(&client.admin().declarations().await.unwrap());
    let mut unchecked = tables.get("old").unwrap().declaration().clone();
    assert_fails(client, "ALTER TABLE old ADD CHECK (n > 0)", "23514", "old/2").await;
    let expiring = Action::put("old/3", r#"{"n":-3}"#).ttl(Duration::from_secs(3600));
    client.execute(expiring, None).await.unwrap();
    assert_fails(client, "CREATE COUNTER total ON old () SUM (n)", "55000", "time to live").await;
    client.delete("old/3").await.unwrap();
    let before = client.timestamp().await.unwrap();
    run(client, "CREATE COUNTER total ON old () SUM (n)").await;
    assert_eq!(answer(client, "SELECT * FROM total").await, "2 -1");
    assert!(client.query(Sql::new("SELECT * FROM total").at(before)).await.is_err());
    run(client, "TRUNCATE old").await;
    assert_eq!(keys(client, "old/").await, ["old/2/note"]);
    run(client, "INSERT INTO old VALUES ('1', 1)").await;
    run(client, "DROP TABLE old").await;
    assert_eq!(keys(client, "old/").await, ["old/2/note"]);

    // The state that an interrupted CREATE TABLE leaves over keys that are not its rows.
    client.put("old/4", r#"{"n":0.5}"#).await.unwrap();
    let digest = Tables::of_settings(&client.admin().declarations().await.unwrap()).digest();
    unchecked.state = TableState::Validating { statement: 1, before: None };
    let changes = vec![("old".to_owned(), Table::of(unchecked).unwrap().to_string())];
    client.admin().change_tables(digest, changes).await.unwrap();
    run(client, "DROP TABLE IF EXISTS old").await;
    assert_eq!(keys(client, "old/").await, ["old/2/note", "old/4"]);
    client.delete("old/4").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_equal_their_rows_and_keep_their_bounds() {
    let env = [("ISOTHERM_MEMORY_BYTES".to_owned(), (512 << 20).to_string())].into();
    let operator =
        Operated::start_empty(ClusterOptions { ranges: 1, env, ..ClusterOptions::default() }).await;
    operator.eventually_ok("upgrade finalize");
    let client = &crate::common::client(&operator.cluster);
    for statement in DECLARATIONS {
        run(client, statement).await;
    }
    quota_holds_at_once_and_says_what_remains(client).await;
    statements_that_do_not_fit_old_rows_are_taken_back(client).await;
    writers_in_several_ranges_fill_a_quota_exactly(client).await;
    statement_of_ten_thousand_rows_is_atomic(client).await;
    interrupted_statements_are_completed_beside_writers(client).await;
    wrong_group_is_found_and_repaired(&operator, client).await;
    run_with_interruptions(client, "DROP TABLE IF EXISTS events, quotas").await;
    assert_eq!(keys(client, "").await, ["old/2/note"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn user_of_one_customer_meets_its_quota_and_cannot_change_it() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    root.finalize();
    root.ok("cert create-client ann --write events/acme/ --ca ca --out ann");
    let (all, ann) = (&root.client(), &root.acting_as("ann").client());
    for statement in DECLARATIONS {
        run(all, statement).await;
    }
    run(all, "INSERT INTO quotas VALUES ('acme', 'search', 10), ('bolt', 'search', 10)").await;
    assert_eq!(insert(ann, "acme", &[("a", 7), ("b", 7)]).await, ["stored", "3 remain"]);
    let foreign = "INSERT INTO events VALUES ('bolt', '03', 'a', 'search', 1)";
    // A denial is the same error as in every other call, and has no SQLSTATE.
    let denial = async |sql: &str| ann.execute_sql(sql).await.expect_err("a denial").message;
    assert!(denial(foreign).await.contains("do not allow"));
    assert_eq!(answer(ann, "SELECT units FROM used WHERE customer = 'acme'").await, "7");
    assert!(ann.query("SELECT units FROM used").await.is_err());
    assert!(denial("ALTER COUNTER used SUM (units)").await.contains("the role admin"));
    let digest = Tables::of_settings(&all.admin().declarations().await.unwrap()).digest();
    let raise = || vec![Action::put("events/acme/~//used.1/search", r#"{"count":1,"count1":0}"#)];
    for options in [TransactOptions::default(), TransactOptions::default().lowered_by(digest)] {
        assert!(ann.transact_with(raise(), options).await.is_err());
    }
    assert_eq!(insert(ann, "acme", &[("b", 7)]).await, ["3 remain"]);

    // The groups of this counter lie outside of the grant, and have the rows of all customers.
    run(all, "CREATE COUNTER shared ON events (feature) SUM (units) MAX 8").await;
    let over = "INSERT INTO events VALUES ('acme', '03', 'c', 'search', 2)";
    assert_fails(all, over, "23514", "1 of 8 remain").await;
    assert_fails(ann, over, "23514", "Only a user who may read the group").await;
    let outcomes = insert(ann, "acme", &[("c", 2)]).await;
    assert!(outcomes != ["stored"] && outcomes != ["1 remain"], "{outcomes:?}");
}
