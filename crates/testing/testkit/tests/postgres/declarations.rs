//! The port has the declared tables, and no others.

use super::fixture::{FIRST, TABLES, connect, try_connect};
use super::wire::{bind, execute, parse, sync};
use crate::common::operated::Operated;

pub async fn only_a_new_declaration_outdates_statements(operator: &Operated) {
    const ALL: &str = "SELECT * FROM grown";
    operator.ok("table create grown --key grown/{id} --column a:bigint");
    let wire = &mut connect(&operator.cluster, FIRST).await;
    let statements = [parse("star", ALL), parse("sum", "SELECT sum(a) FROM grown"), sync()];
    wire.check(&statements, "parsed, parsed, ready I").await;
    let run = |name| [bind("", name, &[]), execute("", 0), sync()];
    operator.ok(r#"put grown/1 {"a":2,"b":3}"#);
    wire.check(&run("star"), "bound, row 1 2, SELECT 1, ready I").await;
    operator.ok("table alter grown --column b:bigint");
    assert_eq!(wire.rows(ALL).await, "1 2 3");
    wire.check(&run("star"), "bound, error 0A000, ready I").await;
    wire.check(&run("sum"), "bound, row 2, SELECT 1, ready I").await;
    wire.check(&[parse("", "SELECT absent FROM grown"), sync()], "error 42703, ready I").await;
}

/// The name of a database precedes the prefix.
pub async fn error_for_a_prefix_leads_to_its_declaration(operator: &Operated) {
    let mut redis = operator.cluster.redis(FIRST).await;
    for line in ["HSET user:ann age 9 city Bern", "HSET user:bob age 30 city Rome"] {
        assert_eq!(redis.run(line).await.text(), "2");
    }
    let mistyped = try_connect(&operator.cluster, FIRST, "redis/0").await.unwrap_err();
    assert!(mistyped.contains("3D000"), "{mistyped}");
    let wire = &mut try_connect(&operator.cluster, FIRST, "redis/0/").await.unwrap();
    wire.refuses("SELECT * FROM small", "42P01").await;
    for listing in [TABLES, "SHOW TABLES"] {
        assert_eq!(wire.rows(listing).await, "");
    }
    let of_prefix = r#"SELECT city FROM "user:" WHERE age > 10"#;
    wire.check(&[parse("", of_prefix), sync()], "error 42P01, ready I").await;
    wire.refuses(of_prefix, "42P01").await;
    let (_, command) = wire.error.split_once("begin with: isotherm ").unwrap();
    let suggested = operator.ok(&format!("{command} -o table")).out;
    assert!(suggested.contains("redis/0/user:{") && suggested.contains("city:text"), "{suggested}");

    operator
        .ok("table create users --key redis/0/user:{name} --column age:bigint --column city:text");
    assert_eq!(wire.rows(TABLES).await, "users");
    assert_eq!(wire.rows("SELECT _key, city FROM users WHERE age > 10").await, "user:bob Rome");
    wire.rows("INSERT INTO users VALUES ('cy', 40, 'Oslo')").await;
    assert_eq!(wire.rows("SELECT _key FROM users WHERE city = 'Oslo'").await, "user:cy");
}
