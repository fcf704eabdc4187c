//! Large catalogs, and statements that would take too much.

use super::caller::{ask, ask_about, tables, usual_tables};
use crate::describe;
use isotherm_fuzz::{nested, on_node_stack};
use isotherm_sql::Checkpoint;
use std::cell::Cell;

#[test]
fn the_columns_of_many_tables_take_no_cross_product() {
    let columns: Vec<_> = (0..20).map(|at| format!("c{at}:numeric")).collect();
    let lines: Vec<_> = (0..1000).map(|at| format!("t{at} {}", columns.join(" "))).collect();
    let sql = "SELECT relname, attname, (SELECT typname FROM pg_type WHERE oid = atttypid) \
        FROM pg_type t, pg_namespace s, pg_attribute, pg_class r \
        WHERE t.oid = atttypid AND s.oid = relnamespace AND r.oid = attrelid AND nspname = 'public'";
    // The number of checks measures the work and the memory.
    let checks = Cell::new(0);
    let answer =
        ask_about(&tables(&lines.join("\n")), sql, &|_| checks.replace(checks.get() + 1) < 400)
            .unwrap();
    assert_eq!(answer.rows.len(), 20_000);
}

#[test]
fn deep_and_long_statements_end_without_an_overflow() {
    on_node_stack(|| {
        for expr in [
            nested("(", "1", ")", 3000),
            nested("NOT ", "true", "", 3000),
            nested("", "1", "+1", 4000),
            nested("", "1", ",1", 5000),
            nested("nullif(", "1", ", 2)", 40),
            format!(
                "1 FROM {}",
                nested("(", &format!("SELECT 1 {}", "a".repeat(60_000)), " LIMIT 1)", 30)
            ),
            nested("*,", "* FROM pg_class", "", 4000),
            nested("", "1 FROM pg_am", ",pg_am", 200),
            nested("", "1 FROM pg_am", " JOIN a", 4000),
        ] {
            assert_eq!(ask(&format!("SELECT {expr}")).unwrap_err().state.0, "54001", "{expr:.40}");
        }
        for expr in [
            nested("* FROM ((SELECT ", "", "", 30),
            nested("INTERVAL ", "1", "", 7000),
            // The errors of these print the whole tree.
            nested("", "1", " NOTNULL", 8000) + " SIMILAR TO 1",
            nested("", "(SELECT 1", " UNION SELECT 1", 2700) + ") SIMILAR TO 1",
            nested("", "1 FROM t", " PIVOT(f() FOR b IN(1))", 670),
            format!("1::{}", nested("ARRAY<", "int", " >", 2700)),
            format!("1 FROM t MATCH_RECOGNIZE(PATTERN({}a) DEFINE a AS 1)", "a|".repeat(4000)),
            nested("CAST(", "", "", 50),
            nested("* FROM (((SELECT ", "", "", 13),
            nested("", "1::int", "[]", 4000),
            nested("", "(ARRAY[1])", "[1]", 2500),
        ] {
            ask(&format!("SELECT {expr}")).unwrap_err();
        }
        assert_eq!(ask(&nested("", "SELECT 1", " UNION SELECT 1", 2700)).unwrap().rows, ["|1|"]);
        assert_eq!(ask(&nested("", "SELECT true", " AND true", 4000)).unwrap().rows, ["|t|"]);
    });
}

#[test]
fn work_and_memory_are_bounded() {
    let growing = |next| {
        format!(
            "WITH RECURSIVE r(t) AS (SELECT 'aa' UNION ALL SELECT {next} FROM r) SELECT 1 FROM r"
        )
    };
    for (sql, state) in [
        (growing("t"), "53200"),
        (growing("t || t"), "53200"),
        (growing("replace(t, 'a', t)"), "53200"),
        ("SELECT generate_series(1, 2000000000)".to_owned(), "54000"),
        ("SELECT 'a' ~ '(a{200}){200}'".to_owned(), "2201B"),
        ("SELECT 1 FROM pg_type a, pg_type b, pg_type c WHERE concat(a.oid, b.oid, c.oid) ~ 'x{2}'".to_owned(), "54000"),
    ] {
        let error = ask_about(&usual_tables(), &sql, &|bytes| bytes < 1 << 20).unwrap_err();
        assert_eq!(error.state.0, state, "{sql}");
    }
}

#[test]
fn a_run_that_holds_little_notices_that_its_caller_has_gone() {
    let sql =
        "SELECT 1 FROM pg_type a, pg_type b, pg_type c WHERE a.typlen + b.typlen + c.typlen > 999";
    let checks = Cell::new(0);
    let error =
        ask_about(&usual_tables(), sql, &|_| checks.replace(checks.get() + 1) < 5).unwrap_err();
    assert_eq!(error.state.0, "53200");
}

#[test]
fn the_depths_of_queries_that_read_each_other_add_up() {
    let chain = " NOTNULL".repeat(190);
    let next = |at| format!(", q{} AS (SELECT (SELECT * FROM q{at}){chain})", at + 1);
    let queries: String = (0..2).map(next).collect();
    let read = |last| ask(&format!("WITH q0 AS (SELECT 1){queries} SELECT * FROM q{last}"));
    assert_eq!(read(1).unwrap().rows, ["|t|"]);
    assert_eq!(read(2).unwrap_err().state.0, "54001");
}

#[test]
fn a_row_before_a_list_is_bound_once() {
    // Each binding would take one of the 127 slots.
    let sql =
        format!("SELECT ((SELECT count(*) FROM pg_am), 1) IN ({}(2, 1))", "(2, 0), ".repeat(200));
    assert_eq!(ask(&sql).unwrap().rows, ["|t|"]);
}

#[test]
fn the_text_of_a_statement_is_not_counted_but_spellings_are() {
    let (name, admits) = ("t".repeat(2000), |bytes| bytes < 1 << 20);
    let run = |sql: String| ask_about(&tables(&name), &sql, &admits);
    run(format!("SELECT version() -- {}", "x".repeat(60_000))).unwrap();
    let sql = format!("SELECT concat(r{})::bool FROM to_regclass('{name}') r", ", r".repeat(1000));
    assert_eq!(run(sql).unwrap_err().state.0, "53200");
}

#[test]
fn parser_and_binder_end_at_a_checkpoint_that_refuses() {
    // The first keeps only the parser busy, and the second only the binder.
    for sql in [nested("", "SELECT 1", ", 1", 1000) + " +", "SELECT * FROM pg_class".to_owned()] {
        let error = describe(&sql, &[], Checkpoint(|| false)).unwrap_err();
        assert_eq!(error.message, "the query was cancelled", "{sql:.40}");
    }
}
