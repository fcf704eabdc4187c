//! What the sample decides about names.

use super::table::{Table, WHOLE};
use crate::{Context, Planning, Postgres, Samples, Statement, relation_name};

#[test]
fn name_in_the_catalog_means_exactly_its_prefix() {
    for (prefix, name) in [
        (&b"Orders/"[..], Some("Orders")),
        (b"shop/orders/", Some("shop/orders")),
        (b"user:", Some("user:")),
        (b"old_/", Some("old_/")),
        (b"pg_class/", Some("pg_class/")),
        (b"orders/2026", None),
        (b"a\0b/", None),
        (b"\xff/", None),
        (b"", None),
    ] {
        assert_eq!(relation_name(prefix).as_deref(), name);
    }
}

#[test]
fn only_ambiguous_statements_are_sampled() {
    for (sql, expected) in [
        ("SELECT a + 1 AS b, count(*) AS n FROM t GROUP BY b HAVING n > 1 ORDER BY n", false),
        ("SELECT a + 1 AS a FROM t WHERE a > 1", false),
        ("SELECT sum(a) AS a, avg(a) FROM t WHERE a > 1", false),
        ("SELECT u.a FROM t u", false),
        ("SELECT a FROM t ORDER BY t.b", true),
        ("SELECT a AS b FROM t WHERE b > 1", true),
        ("SELECT a AS b, b + 1 FROM t", true),
    ] {
        let statement = Statement::parse(sql, Context::default()).expect(sql);
        let planning = statement.plan(&Samples::default()).expect(sql);
        assert_eq!(matches!(planning, Planning::NeedsSamples(_)), expected, "{sql}");
    }
}

#[test]
fn field_after_the_sample_is_reported() {
    // `t/999` is the last key.
    let table =
        Table::of((0..1001).map(|at| if at == 999 { r#"{"a":2,"b":0}"# } else { r#"{"a":1}"# }));
    assert_eq!(table.ask("SELECT a AS b FROM t WHERE b = 2").as_deref(), Ok("2|ambiguous_name 0"));

    let context = Context { postgres: Some(Postgres::default()), ..Context::default() };
    let ordered = table.run("SELECT max(b) FROM t", context.clone(), WHOLE);
    assert!(ordered.is_err_and(|error| error.to_string().contains("no sampled row has a value")));
    for (sql, expected) in [
        ("SELECT sum(b) FROM t", "0"),
        ("SELECT sum(c) FROM t", "NULL|unknown_column 1001"),
        ("SELECT a AS b FROM t GROUP BY b", "1|2|ambiguous_name 0"),
    ] {
        assert_eq!(table.run(sql, context.clone(), WHOLE).as_deref(), Ok(expected));
    }
}
