//! What is not executed is refused by name, and everything has a limit.

use super::table::Table;

fn check(table: &Table, sql: &str, expected: &str) {
    let error = table.ask(sql).expect_err(sql).to_string();
    assert!(error.contains(expected) && error.len() < 1000, "{sql:.200}: {error}");
}

#[test]
fn unsupported_parts_are_named() {
    for (sql, expected) in [
        ("delete from t", "DELETE is not"),
        ("WITH u AS (VALUES (1)) SELECT 1", "WITH is not"),
        ("WITH u AS (SELECT 1) SELECT 1", "WITH is not"),
        ("EXPLAIN INSERT INTO t (SELECT 1)", "INSERT is not"),
        ("SELECT 1 FROM t JOIN u ON a = b", "JOIN"),
        ("SELECT 1 FROM t, u", "JOIN"),
        ("SELECT 1 FROM t WHERE a IN (SELECT 1)", "subquery"),
        ("SELECT 1 UNION SELECT 2", "UNION"),
        ("SELECT 1; SELECT 2", "more than one"),
        ("SELECT a FROM t END x", "syntax error"),
        ("SELECT TOP 1 a FROM t", "TOP"),
        ("SELECT a INTO u FROM t", "INTO"),
        ("SELECT a FROM t QUALIFY a", "QUALIFY"),
        ("SELECT a FROM t FETCH FIRST 1 ROW ONLY", "FETCH"),
        ("SELECT a FROM t FOR UPDATE", "FOR UPDATE"),
        ("SELECT a FROM t TABLESAMPLE (10)", "TABLESAMPLE"),
        ("SELECT DISTINCT ON (a) a FROM t", "DISTINCT ON"),
        ("SELECT * EXCLUDE (a) FROM t", "EXCLUDE"),
        ("SELECT a FROM t GROUP BY ROLLUP (a)", "ROLLUP"),
        ("SELECT sum(a) OVER () FROM t", "OVER"),
        ("SELECT sum(DISTINCT a) FROM t", "DISTINCT within sum"),
        ("SELECT a LIKE 'x!' ESCAPE '!' FROM t", "ends with its escape"),
        ("SELECT a LIKE 'x' ESCAPE '!!' FROM t", "one ASCII character"),
        ("SELECT a LIKE 'x' ESCAPE b FROM t", "must be a constant"),
        ("SELECT a ILIKE 'x' ESCAPE 'X' FROM t", "cannot be a letter"),
        ("SELECT starts_with(a) FROM t", "starts_with(text, prefix)"),
        ("SELECT a::DOUBLE FROM t", "use DECIMAL"),
        ("SELECT sqrt(a) FROM t", "function sqrt"),
        ("SELECT round(a, 1, 2) FROM t", "round(x [, places])"),
        ("SELECT 2nd FROM t", "double quotes"),
        ("SELECT a, count(*) FROM t", "a can differ"),
        ("SELECT a FROM t WHERE sum(a) > 1", "HAVING"),
        ("SELECT max(sum(a)) FROM t", "within an aggregate"),
        ("SELECT DISTINCT a FROM t ORDER BY b", "with DISTINCT"),
        ("SELECT a FROM t ORDER BY 'a'", "names no column"),
        ("SELECT a x, b x FROM t ORDER BY x", "several columns"),
        ("SELECT a FROM t LIMIT -1", "LIMIT must"),
        ("SELECT a FROM t WHERE a = ''", "IS NULL"),
        ("SELECT DATE '2023-02-29'", "cannot be computed"),
        ("SELECT a ISNULL FROM t", "IS NULL"),
        ("SELECT a FROM t ORDER BY -1", "names no column"),
        ("SELECT a FROM t WHERE a > '2026-2-1'", "no date"),
        ("SELECT a FROM t WHERE date_trunc('month', a) = '2026-01'", "no date"),
        ("SELECT 1 FROM t HAVING max(a) > '2026-2-1'", "no date"),
        ("SELECT a FROM t WHERE TRY_CAST(a AS DATE) = '2026-01'", "no date"),
        ("SELECT a FROM t WHERE a < '2026-01-05 9:30'", "no date"),
        ("SELECT a FROM t WHERE a BETWEEN '2026-01-20T0:00' AND b", "no date"),
        ("SELECT a FROM t WHERE a > '2026/01/10'", "day::TEXT"),
        ("SELECT a FROM t WHERE 1 = _key", "whole key"),
        ("SELECT a FROM t WHERE _key IN (1, 2)", "whole key"),
        ("SELECT $1", "number of parameters"),
        (
            "SELECT a\nFROM t WHERE ) b",
            "line 2, column 14: expected an expression, found )\n  FROM t WHERE ) b\n               ^",
        ),
    ] {
        check(&Table::orders(), sql, expected);
    }
}

#[test]
fn length_depth_and_digits_are_limited() {
    let nested = |open: &str, close: &str, depth| {
        format!("SELECT {}qty{} FROM t", open.repeat(depth), close.repeat(depth))
    };
    for (sql, expected) in [
        (nested(" ", "", 20_000), "bytes"),
        (nested("1,", "", 3000), "tokens"),
        (nested("1+", "", 2000), "too deeply"),
        (nested("", "::int", 2000), "too deeply"),
        (nested("(", ")", 1000), "too deeply"),
        (nested("cast(", ")", 40), ""),
        (nested("a.", "", 1000), "128 steps"),
        (nested("1e999999999+", "", 1), "digits"),
        (format!("SELECT (1, {}1)", "1+".repeat(2000)), "not supported"),
        (format!("SELECT 1{}", " UNION SELECT 1".repeat(1000)), "UNION"),
    ] {
        check(&Table::orders(), &sql, expected);
    }
    let long = format!("SELECT count(*) FROM t WHERE qty = 2{}", " OR qty = 4".repeat(1000));
    assert_eq!(Table::orders().ask(&long).as_deref(), Ok("2"));
}

#[test]
fn memory_and_work_are_limited() {
    let table = Table::of((0..70).map(|at| format!("{at}{}", "x".repeat(1_000_000))));
    check(&table, "SELECT count(DISTINCT _value) FROM t", "approx_count_distinct");
    check(&table, "SELECT DISTINCT _value FROM t", "group by less");
    check(&table, "SELECT _key FROM t ORDER BY _value", "LIMIT");
    check(&table, "SELECT _value, _value, _value FROM t", "2 MiB");
    check(&table, &format!("SELECT _value LIKE '%{}y%' FROM t", "_".repeat(5000)), "too much work");
}

#[test]
fn the_stated_number_of_fields_can_be_selected() {
    let list = |item: fn(usize) -> String| Vec::from_iter((0..1024).map(item)).join(",");
    let table = Table::of([format!("{{{}}}", list(|at| format!(r#""f{at}":{at}"#)))]);
    let sql = format!("SELECT {} FROM t", list(|at| format!("f{at}")));
    assert_eq!(table.ask(&sql), Ok(list(|at| at.to_string())));
    check(&table, &format!("{sql} WHERE other"), "too many columns");
}
