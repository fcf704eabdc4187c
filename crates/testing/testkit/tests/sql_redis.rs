//! `ISO.QUERY`. The checks share a cluster.

use crate::common::operated::{Operated, with_redis};
use crate::redis_spans::field;
use isotherm_testkit::Member;
use isotherm_testkit::redis::{RedisClient, Reply};

async fn query(redis: &mut RedisClient, args: &[&str]) -> Reply {
    redis.call(&[&["ISO.QUERY"], args].concat()).await.unwrap()
}

async fn rows(redis: &mut RedisClient, args: &[&str]) -> String {
    field(&query(redis, args).await, "rows").text()
}

#[tokio::test(flavor = "multi_thread")]
async fn sql_on_the_redis_port_reads_the_selected_database() {
    let operator = Operated::start(with_redis(1)).await;
    let redis = &mut operator.cluster.redis(Member::Node(0)).await;
    reply_has_strings_nulls_and_warnings(redis).await;
    other_databases_are_out_of_reach(redis).await;
    refusals_leave_the_connection_usable(redis).await;
}

async fn reply_has_strings_nulls_and_warnings(redis: &mut RedisClient) {
    const OLDER: &str = r#"SELECT _key, age, city FROM "user:" WHERE age > $1"#;
    assert_eq!(redis.run("HSET user:ann age 9 city Bern").await.text(), "2");
    assert_eq!(redis.run(r#"SET user:bob {"age":30}"#).await, Reply::ok());
    let first = query(redis, &[OLDER, "PARAMS", "10"]).await;
    let bob = Reply::Array(vec![Reply::bulk("user:bob"), Reply::bulk("30"), Reply::Null]);
    assert_eq!(field(&first, "rows"), Reply::Array(vec![bob]));
    let others = ["columns", "warnings", "rows_read"].map(|name| field(&first, name).text());
    assert_eq!(others, ["[_key, age, city]", "[]", "2"]);

    assert_eq!(redis.run("HINCRBY user:ann age 2").await.text(), "11");
    assert_eq!(
        rows(redis, &[OLDER, "PARAMS", "10"]).await,
        "[[user:ann, 11, Bern], [user:bob, 30, nil]]"
    );
    let at = field(&first, "at").text();
    assert_eq!(query(redis, &[OLDER, "AT", &at, "PARAMS", "10"]).await, first);
    let oldest = r#"SELECT _key FROM "user:" ORDER BY age DESC LIMIT $1"#;
    assert_eq!(rows(redis, &[oldest, "PARAMS", "1"]).await, "[[user:bob]]");

    let warnings = field(&query(redis, &["SELECT 1 / 3 * 3 = 1"]).await, "warnings").text();
    assert!(warnings.starts_with("[[code, rounded_quotient, message, "), "{warnings}");
}

async fn other_databases_are_out_of_reach(redis: &mut RedisClient) {
    for line in ["SELECT 10", "SET user:dan 1", "SELECT 1", "SET user:cat 2"] {
        assert_eq!(redis.run(line).await, Reply::ok());
    }
    for (keys, expected) in [
        (r#""""#, "[[user:cat, 2]]"),
        (r#""" WHERE _key < 'z' OR _key > 'a'"#, "[[user:cat, 2]]"),
        (r#""user:" WHERE _key = 'user:cat'"#, "[[user:cat, 2]]"),
    ] {
        assert_eq!(rows(redis, &[&format!("SELECT * FROM {keys}")]).await, expected, "{keys}");
    }
    assert!(query(redis, &[r#"SELECT * FROM "redis/0/""#]).await.is_error("does not exist"));
    assert_eq!(rows(redis, &["SHOW TABLES"]).await, r#"[["user:", user:]]"#);
    assert_eq!(
        rows(redis, &[r#"DESCRIBE """#]).await,
        "[[_key, text, 0, user:cat], [_value, number, 0, 2]]"
    );
}

async fn refusals_leave_the_connection_usable(redis: &mut RedisClient) {
    let value = "v".repeat(900_000);
    for n in 0..5 {
        assert_eq!(redis.run(&format!("SET large:{n} {value}")).await, Reply::ok());
    }
    for (sql, why) in [
        ("SELECT 1,\n(2 3)", "ERR syntax error at line 2"),
        ("SELECT * FROM a FULL JOIN b ON true", "FULL JOIN is not supported"),
        (r#"SELECT _value FROM "large:""#, "would exceed 4 MiB"),
    ] {
        let reply = query(redis, &[sql]).await;
        assert!(reply.is_error(why) && !reply.is_error("^"), "{sql}: {:.300}", reply.text());
    }
    let fitting = rows(redis, &[r#"SELECT _value FROM "large:" LIMIT 4"#]).await;
    assert_eq!(fitting.len() / value.len(), 4);
}
