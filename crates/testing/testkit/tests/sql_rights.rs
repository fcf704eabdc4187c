//! SQL for users who may read only some tables, or a part of one.

use crate::common::operated::with_redis;
use crate::common::operator::Operator;
use crate::common::sql_answer::{answer, shown};
use isotherm_client::Sql;
use isotherm_testkit::isotherm_binary;
use std::time::Duration;
use tokio::time::timeout;

#[tokio::test(flavor = "multi_thread")]
async fn show_tables_lists_what_a_user_may_query_at_its_timestamp() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    root.ok("cert create-client ann --read orders/ann/ --ca ca --out ann");
    let all = root.client();
    for key in [&b"flat"[..], b"orders/ann/1", b"orders/bob/1", b"select/1", b"\xff:1"] {
        all.put(key, "1").await.unwrap();
    }
    let before = all.timestamp().await.unwrap();
    all.put("later/1", "1").await.unwrap();
    let listed = all.query(Sql::new("SHOW TABLES").at(before)).await.unwrap();
    let names = Vec::from_iter(listed.rows.iter().map(|row| row[0].to_string()));
    assert_eq!(names, ["orders", r#""select/""#, "X'ff3a'"]);
    assert_eq!(listed.summary.warnings, []);
    for (name, rows) in names.iter().zip(["2", "1", "1"]) {
        assert_eq!(answer(&all, Sql::new(format!("SELECT count(*) FROM {name}"))).await, rows);
    }

    let ann = root.acting_as("ann").client();
    for sql in ["SHOW TABLES", "SHOW TABLES FROM orders"] {
        assert_eq!(answer(&ann, Sql::new(sql)).await, r#""orders/ann/" orders/ann/"#);
    }
    for table in ["later", "absent"] {
        let refused = ann.query(Sql::new(format!("SHOW TABLES FROM {table}"))).await.unwrap_err();
        assert!(refused.message.contains("do not allow"), "{refused:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_shows_a_limited_user_neither_rows_nor_field_names_of_another() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    let users = [("ann", "bob"), ("bob", "ann")];
    for (name, _) in users {
        root.ok(&format!("cert create-client {name} --read orders/{name}/ --ca ca --out {name}"));
        root.ok(&format!(r#"put orders/{name}/1 {{"price_{name}":5}}"#));
    }
    for (name, other) in users {
        let client = root.acting_as(name).client();
        let own = format!("FROM orders WHERE _key LIKE 'orders/{name}/%'");
        assert_eq!(
            answer(&client, Sql::new(format!("SELECT * {own}"))).await,
            format!("orders/{name}/1 5")
        );
        for (condition, end) in [("starts_with(_key, $1)", "/"), ("_key LIKE $1 ESCAPE '!'", "!/%")]
        {
            let sql = Sql::new(format!("SELECT count(*) FROM orders WHERE {condition}"));
            assert_eq!(answer(&client, sql.bind(format!("orders/{name}{end}"))).await, "1");
        }
        let described = answer(&client, Sql::new(format!(r#"DESCRIBE "orders/{name}/""#))).await;
        // That the other has this field must not show either.
        let mistyped = Sql::new(format!("SELECT sum(price_{other}) {own}"));
        let error = client.query(mistyped).await.unwrap_err().message;
        for text in [described, error.replace(&format!("price_{other}"), "")] {
            assert!(text.contains(&format!("price_{name}")) && !text.contains(other), "{text}");
        }
        let empty = format!("SELECT count(*) FROM orders WHERE _key = 'orders/{name}/2'");
        assert_eq!(answer(&client, Sql::new(empty)).await, "0");
        for sql in [
            Sql::new("SELECT count(*) FROM orders"),
            Sql::new("DESCRIBE orders"),
            Sql::new("EXPLAIN SELECT * FROM orders"),
            Sql::new(format!("SELECT * {own} OR price_{other} = 5")),
            Sql::new(format!("SELECT * {own} OR _key = 'orders/{other}/1'")),
            Sql::new("SELECT * FROM orders WHERE _key = $1").bind(format!("orders/{other}/1")),
        ] {
            let refused = client.query(sql.clone()).await.unwrap_err();
            assert!(refused.message.contains("do not allow"), "{sql:?}: {refused:?}");
            assert_eq!(refused.kind, isotherm_client::ErrorKind::Condition, "{sql:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_needs_and_watches_each_table_but_not_the_keys_between_them() {
    let dir = tempfile::tempdir().unwrap();
    let (root, _cluster) =
        Operator::start(isotherm_binary().unwrap(), dir.path().to_owned(), with_redis(1));
    root.ok("cert create-client ann --read a/ --read z/ --ca ca --out ann");
    let put = |table: &str, n: u32| root.ok(&format!(r#"put {table}/1 {{"id":1,"n":{n}}}"#));
    for table in ["a", "m", "z"] {
        put(table, 1);
    }
    let client = root.acting_as("ann").client();
    for sql in [
        "SELECT * FROM a JOIN # USING (id)",
        "SELECT count(*) FROM a, #",
        "SELECT * FROM (SELECT n FROM #)",
        "WITH w AS (SELECT * FROM #) SELECT n FROM w",
        "SELECT n FROM a UNION ALL SELECT n FROM #",
        "SELECT coalesce((SELECT max(n) FROM #), 0)",
        "SELECT n FROM a WHERE n IN (SELECT n FROM #)",
        "SELECT n FROM a WHERE EXISTS (SELECT 1 FROM #)",
        "SELECT sum(n) FROM a HAVING sum(n) > (SELECT count(*) FROM #)",
        "SELECT n FROM a ORDER BY n + (SELECT count(*) FROM #)",
        "SELECT a.n FROM a LEFT JOIN a b ON b.n = (SELECT count(*) FROM #)",
        "VALUES ((SELECT count(*) FROM #))",
        "SELECT * FROM generate_series(1, (SELECT count(*) FROM #))",
        "EXPLAIN SELECT * FROM a, #",
    ] {
        answer(&client, Sql::new(sql.replace('#', "z"))).await;
        let refused = client.query(Sql::new(sql.replace('#', "m"))).await.unwrap_err();
        assert!(refused.message.contains("do not allow"), "{sql}: {refused:?}");
    }

    let mut live = client.watch_query("SELECT sum(a.n * z.n) FROM a JOIN z USING (id)");
    assert_eq!(shown(&live.next().await.unwrap()), "1");
    for (table, n, total) in [("a", 2, "2"), ("z", 3, "6"), ("a", 5, "15")] {
        put(table, n);
        // Without a hint the statement would run after ten seconds.
        let result = timeout(Duration::from_secs(7), live.next()).await.expect(table);
        assert_eq!(shown(&result.unwrap()), total);
    }
}
