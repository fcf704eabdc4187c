//! Cursors whose reads are answered by older nodes, or from cached chunks.

#![allow(clippy::unwrap_used)]

use super::table::{Table, WHOLE, fold, shown};
use crate::Cursor;
use crate::{Allowance, Context, Samples, Statement};
use isotherm_plan::batch::{BatchBuilder, ROWS_MAX};
use isotherm_plan::{Fold, Partial, Plan};

fn cursor_of(sql: &str) -> Cursor {
    Table::default().plan(&Statement::parse(sql, Context::default()).unwrap()).unwrap()
}

fn fees() -> Table {
    let fees = ["8.5", "100.5", "8.5", "20", "7", "30"].iter().enumerate();
    Table::of(fees.map(|(n, fee)| format!(r#"{{"n":{n},"fee":"{fee}"}}"#)))
}

/// Answers the next read from at most `count` rows, and returns the format of its plan.
fn read(cursor: &mut Cursor, table: &Table, count: usize) -> u8 {
    let (plan, span) = cursor.next_read().unwrap();
    let (sent, span) = (plan.encode().unwrap(), span.unwrap().clone());
    let mut rows = table.rows(Some(&span));
    rows.truncate(count);
    let partial = fold(&Plan::decode(&sent).unwrap(), &rows, usize::MAX).unwrap();
    let partial = Partial::decode(&partial.encode().unwrap(), plan).unwrap();
    cursor.accept(&span, partial, Allowance::default()).unwrap();
    sent[0]
}

/// The rows and then the codes of the warnings, separated by `|`.
fn result(cursor: &mut Cursor) -> String {
    assert!(cursor.next_read().is_none());
    let rows = cursor.take_rows().unwrap();
    let rows = rows.iter().map(|row| Vec::from_iter(row.iter().map(shown)).join(","));
    let warnings = cursor.warnings(&Samples::default());
    Vec::from_iter(rows.chain(warnings.iter().map(|warning| warning.code.to_owned()))).join("|")
}

#[test]
fn older_nodes_answer_by_the_released_rules() {
    for (sql, expected) in [
        ("SELECT n FROM t ORDER BY fee DESC LIMIT 3", "0|2|4|older_node"),
        ("SELECT min(fee), max(fee), count(DISTINCT fee) FROM t", "100.5,8.5,5|older_node"),
        ("SELECT sum(6 / n) FROM t WHERE n IN (0, 2, 3, 9)", "5|older_node|invalid_values"),
    ] {
        let mut cursor = cursor_of(sql);
        assert!(cursor.fall_back(), "{sql}");
        assert!(!cursor.fall_back(), "a second refusal must end {sql}");
        assert_eq!(read(&mut cursor, &fees(), usize::MAX), 1, "{sql}");
        assert_eq!(result(&mut cursor), expected, "{sql}");
    }
}

#[test]
fn new_features_have_no_plan_for_older_nodes() {
    for sql in [
        "SELECT strptime(fee, '%Y') FROM t",
        "SELECT array_length(fee) FROM t",
        "SELECT arg_max(n, fee) FROM t",
        "SELECT sum(DISTINCT n) FROM t",
        "SELECT greatest(n, 1) FROM t",
        "SELECT trim(fee, '0') FROM t",
        "SELECT fee::UUID FROM t",
        "SELECT DISTINCT ON (n) fee FROM t",
        "SELECT fee FROM t SETTINGS empty_text = 'value'",
    ] {
        assert!(!cursor_of(sql).fall_back(), "{sql}");
    }
}

#[test]
fn page_keeps_its_offset_and_limit_when_it_reaches_an_older_node() {
    for before in 1..5 {
        let (table, mut cursor) = (fees(), cursor_of("SELECT n FROM t LIMIT 3 OFFSET 2"));
        assert_eq!(read(&mut cursor, &table, before), 2);
        assert!(cursor.fall_back());
        for _ in before..5 {
            assert_eq!(read(&mut cursor, &table, 1), 1);
        }
        assert_eq!(result(&mut cursor), "2|3|4|older_node", "after {before} rows");
    }
}

#[test]
fn full_chunk_answers_heavy_expressions_as_its_rows_do() {
    let row = |at: usize| {
        format!(r#"{{"cents":{},"rate":1.07,"days":{}}}"#, 100_000 + 37 * at, at % 29 + 1)
    };
    let sums = (1..=36).map(|n| format!("sum(round(cents / rate * (days / 31) * {n}, 2))"));
    let sql = format!("SELECT {} FROM t", Vec::from_iter(sums).join(", "));
    let (table, mut cursor) = (Table::of((0..ROWS_MAX).map(row)), cursor_of(&sql));
    let (plan, span) = cursor.next_read().unwrap();
    // The cache builds its chunks for no particular expressions.
    let mut builder = BatchBuilder::new(&plan.fields, 0);
    for (key, value, kind) in &table.0 {
        builder.push(key.as_bytes(), value, *kind).unwrap();
    }
    let (chunk, span, mut totals) = (builder.take(), span.unwrap().clone(), Fold::default());
    assert!(chunk.rows == ROWS_MAX && chunk.suits(plan.weight()));
    totals.add(plan, &chunk).unwrap();
    cursor.accept(&span, totals.finish(), Allowance::default()).unwrap();
    assert_eq!(result(&mut cursor), table.run(&sql, Context::default(), WHOLE).unwrap());
}

fn begun(sql: &str) -> Cursor {
    let mut cursor = cursor_of(sql);
    cursor.begin(Allowance::default()).unwrap();
    cursor
}

#[test]
fn older_nodes_answer_stages_that_need_nothing_new_of_them() {
    for (sql, expected) in [
        ("SELECT count(*) FROM t WHERE n > (SELECT avg(n) FROM t)", "3"),
        ("SELECT sum(n) FROM t WHERE n IN (SELECT n + 2 FROM t)", "14"),
        (
            "WITH g AS (SELECT fee, count(*) c FROM t GROUP BY 1) SELECT count(*) FROM g JOIN g h USING (c)",
            "17",
        ),
    ] {
        let mut cursor = begun(sql);
        while cursor.next_read().is_some() {
            assert!(cursor.fall_back(), "{sql}");
            assert_eq!(read(&mut cursor, &fees(), usize::MAX), 1, "{sql}");
        }
        assert_eq!(result(&mut cursor), format!("{expected}|older_node"), "{sql}");
    }
}

/// The first format would drop the join, or read all tables with the expressions of the first.
#[test]
fn joins_and_unions_at_the_leaders_have_no_plan_for_older_nodes() {
    for from in ["t, generate_series(1, 2)", "(SELECT n FROM t UNION ALL SELECT -n FROM t)"] {
        let mut cursor = begun(&format!("SELECT sum(n) FROM {from}"));
        assert!(cursor.next_read().is_some() && !cursor.fall_back(), "{from}");
    }
}
