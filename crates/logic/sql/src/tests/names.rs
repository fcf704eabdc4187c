//! What the sample decides about names.

use super::table::Table;
use crate::{Context, Planning, Samples, Statement};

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
    let error = table.ask("SELECT a AS b FROM t WHERE b = 2").expect_err("two meanings");
    assert!(error.0.contains("b is ambiguous"), "{error}");
}
