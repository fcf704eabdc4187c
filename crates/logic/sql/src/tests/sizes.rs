//! Stages and joins at the limits of their sizes.

#![allow(clippy::unwrap_used)]

use super::table::{Table, WHOLE, shown};
use crate::{Allowance, Context, Statement};
use isotherm_plan::Plan;
use isotherm_plan::expr::{Comparison, Dictionary, Expr, Op};
use isotherm_plan::join::{Join, JoinKey, JoinKind};
use isotherm_plan::value::{Exact, Value};
use isotherm_types::ValueKind;
use std::cell::Cell;

/// The result or the error.
fn ask(table: &Table, sql: &str) -> String {
    table.run(sql, Context::default(), WHOLE).unwrap_or_else(|error| error.0)
}

#[track_caller]
fn assert_says(table: &Table, sql: &str, part: &str) {
    let found = ask(table, sql);
    assert!(found.contains(part), "{sql:.200}: {found:.500}");
}

fn listed(count: usize, separator: &str, each: impl Fn(usize) -> String) -> String {
    Vec::from_iter((0..count).map(each)).join(separator)
}

#[test]
fn coordinator_joins_what_the_leaders_cannot_be_sent() {
    // A dozen of these values exceed a plan.
    let table = Table::of((0..12).map(|n| format!("{n}{}", "x".repeat(100_000))));
    for (from, count, place) in [
        ("t, generate_series(1, 1000)", "12000", "leaders"),
        ("t, generate_series(1, 1001)", "12012", "coordinator"),
        ("t, generate_series(1, 40) a, generate_series(1, 40) b", "19200", "coordinator"),
        ("t JOIN (SELECT _value v FROM t LIMIT 9) ON _value = v", "9", "leaders"),
        ("t JOIN (SELECT _value v FROM t LIMIT 11) ON _value = v", "11", "coordinator"),
        ("t WHERE _value IN (SELECT _value FROM t LIMIT 11)", "11", "coordinator"),
    ] {
        let sql = format!("SELECT count(*) FROM {from}");
        assert_eq!(ask(&table, &sql), count, "{sql}");
        let lines = ask(&table, &format!("EXPLAIN ANALYZE {sql}"));
        assert!(lines.rsplit('|').next().unwrap().contains(place), "{lines}");
    }
}

#[test]
fn only_one_table_of_a_join_can_be_large_without_a_key() {
    let table = Table::of(vec!["1"; 200_001]);
    for (from, part) in [
        ("t a, t b", r#""t/" and "t/" have too many rows"#),
        ("t JOIN generate_series(1, 1001) n ON _value = n / n AND n < 3", "400002"),
        ("t a, t b WHERE a._key = 't/7'", "200001"),
    ] {
        assert_says(&table, &format!("SELECT count(*) FROM {from}"), part);
    }
}

#[test]
fn join_in_parts_gives_the_answers_of_the_leaders() {
    // Long ids exceed a plan, and need several pages.
    let [short, long] = [1, 300].map(|width| {
        let label = |n: u32| if n == 11_000 { "word".to_owned() } else { (n % 101).to_string() };
        let event =
            |n| format!(r#"{{"c":"c{:x>width$}","n":{n},"l":"{}"}}"#, n % 4100 + 50, label(n));
        let mut table = Table::of((0..12_000).map(event));
        for n in 0..4000 {
            let row = format!(r#"{{"id":"c{n:x>width$}","plan":{}}}"#, n % 3);
            table.put(&format!("u/{n:04}"), row.into(), ValueKind::String);
        }
        table
    });
    for sql in [
        "SELECT plan, count(*), sum(n), count(DISTINCT n % 7) FROM t JOIN u ON c = id GROUP BY 1",
        "SELECT n, plan FROM t JOIN u ON c = id WHERE n > 5 AND n % 3 <> plan LIMIT 5 OFFSET 7000",
        "SELECT n, plan FROM t LEFT JOIN u ON c = id ORDER BY n DESC LIMIT 900",
        "SELECT u._key, n FROM u LEFT JOIN t ON c = id AND n > 9 LIMIT 70",
        "SELECT count(*) FROM t WHERE c NOT IN (SELECT id FROM u)",
        "SELECT max(l), sum(plan) FROM t JOIN u ON c = id",
    ] {
        // The rows of a join in parts have lost their keys.
        let [in_parts, whole] = [&long, &short].map(|table| ask(table, sql));
        assert_eq!(Some(&in_parts[..]), whole.split("; it fails at the key").next(), "{sql}");
        for (table, part) in
            [(&short, r#"the leaders read "t/""#), (&long, r#"read "t/" in parts"#)]
        {
            let ran = table.answer(&format!("EXPLAIN ANALYZE {sql}"), Context::default(), WHOLE);
            let ran = String::from_iter(ran.unwrap().rows.iter().flatten().map(shown));
            assert!(ran.contains(part), "{sql}: {ran}");
        }
    }
}

#[test]
fn rows_and_pairs_on_the_coordinator_are_bounded() {
    let table = Table::of(["x".repeat(1_000_000)]);
    let pairs = "SELECT count(*) FROM generate_series(1, 10001) a, generate_series(1, 10000) b";
    assert_says(&table, pairs, "each of the 10001 rows");
    let copies = listed(70, " UNION ALL ", |_| "SELECT v FROM one".to_owned());
    let sql =
        format!("WITH one AS (SELECT _value v FROM t LIMIT 1) SELECT count(v) FROM ({copies})");
    assert_says(&table, &sql, "more memory than a query may");
}

#[test]
fn join_on_the_coordinator_ends_when_it_is_cancelled() {
    let sql = "SELECT count(*) FROM generate_series(1, 99) a, generate_series(1, 99) b, generate_series(1, 99) c";
    let statement = Statement::parse(sql, Context::default()).unwrap();
    let (mut cursor, asked) = (Table::default().plan(&statement).unwrap(), Cell::new(0));
    let admits = |_| asked.replace(asked.get() + 1) < 1000;
    let error = cursor.begin(Allowance { admits: &admits, ..Allowance::default() }).unwrap_err();
    assert!(error.0.contains("cancelled"), "{error}");
    assert_eq!(asked.get(), 1001);
}

#[test]
fn with_cannot_double_a_statement_without_end() {
    for (next, part) in [
        ("SELECT x + x AS x FROM #", "too long"),
        ("SELECT a.x FROM # a, # b", "more than 128 tables"),
        ("SELECT a.x FROM # a, # b UNION ALL SELECT a.x FROM # a, # b", "100 million pairs"),
        // A stage runs once, however often it is read.
        ("SELECT sum(a.x + b.x) AS x FROM # a, # b", "1073741824"),
        ("SELECT (SELECT x FROM #) + (SELECT max(x) FROM #) AS x FROM t", "1073741824"),
    ] {
        let with = |n| format!("q{} AS ({})", n + 1, next.replace('#', &format!("q{n}")));
        let with = listed(30, ", ", with);
        let sql = format!("WITH q0 AS (SELECT _value x FROM t), {with} SELECT x FROM q30");
        assert_says(&Table::of(["1"]), &sql, part);
    }
}

#[test]
fn too_many_tables_and_columns_are_named() {
    let table = Table::of([format!("{{{}}}", listed(600, ",", |n| format!(r#""f{n}":1"#)))]);
    let tables =
        |count| format!("SELECT count(*) FROM {}", listed(count, ",", |n| format!("t t{n}")));
    assert_eq!(ask(&table, &tables(64)), "1");
    assert_says(&table, &tables(65), "more than 64 tables");
    assert_says(&table, "SELECT * FROM t a, t b", "more than 1024 columns");
    // A field is fetched once as a value, and once as it is spelled.
    let texts = listed(500, ",", |n| format!(r#""f{n}"::TEXT"#));
    let sql = format!("SELECT b.*, coalesce({texts}) FROM t b, generate_series(1, 1001) LIMIT 1");
    assert_says(&table, &sql, "too many columns");
}

/// What a node makes of a plan that joins a table of one value, with the given numbers of `keys` and `columns`.
fn received(value: Value, keys: usize, columns: usize) -> isotherm_plan::Result<Plan> {
    let statement = Statement::parse("SELECT sum(x) FROM t", Context::default()).unwrap();
    let mut plan = Table::default().plan(&statement).unwrap().next_read().unwrap().0.clone();
    let sides = vec![0, plan.program.push(Expr::Joined { join: 0, column: 0 })];
    let equality = plan.program.push(Expr::Call(Op::Compare(Comparison::Equal), sides));
    let (key, column) = (JoinKey { equality, column: 0 }, Dictionary::of([value].iter()));
    plan.joins.push(Join::new(JoinKind::Inner, vec![key; keys], vec![column; columns], 1));
    Plan::decode(&plan.encode().unwrap())
}

#[test]
fn node_refuses_a_joined_number_that_is_out_of_range() {
    assert!(received(Value::Number(Exact::new(1, 50)), 1, 1).is_ok());
    assert!(received(Value::Number(Exact::of_big(1.into(), 1500)), 1, 1).is_err());
}

#[test]
fn node_refuses_a_join_that_outweighs_its_program() {
    assert!(received(1.into(), 1, 1).is_ok());
    assert!(received(1.into(), 1000, 1).is_err());
    assert!(received(1.into(), 1, 1000).is_err());
}

#[test]
fn field_after_the_sample_is_not_silently_taken_for_one_of_an_empty_table() {
    // The key `t/999` is the last.
    let mut table = Table::of((0..1001).map(|n| if n == 999 { r#"{"late":1}"# } else { "{}" }));
    table.put("u/2", b"{}".into(), ValueKind::String);
    let sql = |name| format!("SELECT sum({name}) FROM t LEFT JOIN u ON u._key = 'u/1'");
    assert!(table.ask(&sql("late")).is_err_and(|error| error.0.contains("is ambiguous")));
    assert_eq!(ask(&table, &sql("t.late")), "1");
    assert_eq!(ask(&table, &sql("other")), "NULL");
}

#[test]
fn field_after_the_sample_is_not_silently_taken_for_that_of_another_table() {
    let mut table = Table::of((0..1001).map(|n| if n == 999 { r#"{"late":1}"# } else { "{}" }));
    table.put("u/1", br#"{"late":0,"own":0}"#.into(), ValueKind::String);
    let sql = |name| format!("SELECT sum({name}) FROM t, u");
    assert!(table.ask(&sql("late")).is_err_and(|error| error.0.contains("is ambiguous")));
    assert_eq!(ask(&table, &sql("t.late")), "1");
    assert_eq!(ask(&table, &sql("own")), "0");
}

#[test]
fn condition_on_partitions_applies_before_their_windows() {
    let table = Table::of((0..12).map(|n| format!(r#"{{"c":{},"d":{},"n":{n}}}"#, n % 4, n % 2)));
    for (windows, condition, kept, total) in [
        ("sum(n) OVER (PARTITION BY c)", "c = 1", 3, "45"),
        ("sum(n) OVER (PARTITION BY c, d)", "c IN (1, 2) AND d = 0 AND n > 2", 3, "36"),
        ("sum(n) OVER (PARTITION BY c) + count(*) OVER ()", "c = 1", 12, "81"),
        ("sum(n) OVER (PARTITION BY d)", "c = 1", 12, "108"),
        ("sum(n) OVER (PARTITION BY c)", "c = 1 OR n = 0", 12, "57"),
    ] {
        let sql =
            format!("SELECT sum(b) FROM (SELECT c, d, n, {windows} b FROM t) WHERE {condition}");
        assert_eq!(ask(&table, &sql), total, "{sql}");
        assert_says(&table, &format!("EXPLAIN ANALYZE {sql}"), &format!("it gave {kept} rows"));
    }
}

#[test]
fn join_that_exceeds_the_memory_names_its_tables() {
    let table = Table::of((0..70).map(|at| format!("{at}{}", "x".repeat(1_000_000))));
    let error =
        table.ask("SELECT count(*) FROM t a JOIN t b USING (_value)").expect_err("too large");
    assert!(error.0.contains(r#"on this node: "t/" (68 rows); several large"#), "{error}");
}
