//! SQL for two users who each may read a part of one table.

use crate::common::operated::with_redis;
use crate::common::operator::Operator;
use crate::common::sql_answer::answer;
use isotherm_client::Sql;
use isotherm_testkit::isotherm_binary;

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
        let mistyped = client.query(Sql::new(format!("SELECT sum(price) {own}"))).await.unwrap();
        for text in [described, format!("{:?}", mistyped.summary.warnings)] {
            assert!(text.contains(&format!("price_{name}")) && !text.contains(other), "{text}");
        }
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
