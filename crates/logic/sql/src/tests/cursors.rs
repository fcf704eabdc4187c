//! Cursors whose reads are answered page by page, or from cached chunks.

#![allow(clippy::unwrap_used)]

use super::table::{Table, WHOLE, fold, shown};
use crate::Cursor;
use crate::{Allowance, Context, Samples, Statement};
use isotherm_plan::Fold;
use isotherm_plan::batch::{BatchBuilder, Field, ROWS_MAX};

fn cursor_of(sql: &str) -> Cursor {
    Table::default().plan(&Statement::parse(sql, Context::default()).unwrap()).unwrap()
}

/// Answers the next read from at most `count` rows. Returns whether its plan has read their keys.
fn read(cursor: &mut Cursor, table: &Table, count: usize) -> bool {
    let (plan, span) = cursor.next_read().unwrap();
    let (span, has_keys) = (span.unwrap().clone(), plan.fields.contains(&Field::Key));
    let mut rows = table.rows(Some(&span));
    rows.truncate(count);
    let partial = fold(plan, &rows, usize::MAX).unwrap();
    cursor.accept(&span, partial, Allowance::default()).unwrap();
    has_keys
}

/// The rows and then the codes of the warnings, separated by `|`.
fn result(cursor: &mut Cursor) -> String {
    assert!(cursor.next_read().is_none());
    let rows = cursor.take_rows().unwrap();
    let rows = rows.iter().map(|row| Vec::from_iter(row.iter().map(shown)).join(","));
    let warnings = cursor.check(&Samples::default()).unwrap();
    Vec::from_iter(rows.chain(warnings.iter().map(|warning| warning.code.to_owned()))).join("|")
}

#[test]
fn only_a_total_that_fails_reads_the_keys_of_its_rows() {
    for (last, reads) in [("3", &[false][..]), (r#""x""#, &[false, true])] {
        let table = Table::of(["1", "2", last].map(|n| format!(r#"{{"n":{n}}}"#)));
        let (mut cursor, mut found) = (cursor_of("SELECT sum(n) FROM t"), Vec::new());
        while cursor.next_read().is_some() {
            found.push(read(&mut cursor, &table, usize::MAX));
        }
        assert_eq!(found, reads);
    }
}

#[test]
fn page_with_a_wrong_row_fails_its_check_and_an_early_page_lacks_no_column() {
    let table = Table::of([r#"{"n":1}"#, r#"{"n":2,"late":1}"#, r#"{"n":0}"#]);
    let (mut cursor, mut checks) = (cursor_of("SELECT 2 / n, late FROM t"), Vec::new());
    for _ in 0..3 {
        read(&mut cursor, &table, 1);
        assert_eq!(cursor.take_rows().unwrap().len(), 1);
        checks.push(cursor.check(&Samples::default()).is_ok());
    }
    assert_eq!(checks, [true, true, false]);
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
