//! Everything has a limit, beyond which a statement is refused.

use super::table::Table;

fn check(table: &Table, sql: &str, expected: &str) {
    let error = table.ask(sql).expect_err(sql).to_string();
    assert!(error.contains(expected) && error.len() < 1000, "{sql:.200}: {error}");
}

#[test]
fn length_depth_and_digits_are_limited() {
    let nested = |open: &str, close: &str, depth| {
        format!("SELECT {}qty{} FROM t", open.repeat(depth), close.repeat(depth))
    };
    for (sql, expected) in [
        (nested(" ", "", 70_000), "bytes"),
        (nested("1,", "", 3000), "tokens"),
        (nested("1+", "", 2000), "too deeply"),
        (nested("", "::int", 2000), "too deeply"),
        (nested("(", ")", 1000), "too deeply"),
        (nested("cast(", ")", 40), ""),
        (nested("a.", "", 1000), "128 steps"),
        (nested("1e999999999+", "", 1), "digits"),
        (format!("SELECT (1, {}1)", "1+".repeat(2000)), "not supported"),
        (format!("SELECT 1{}", " EXCEPT SELECT 1".repeat(1000)), "EXCEPT is not supported"),
    ] {
        check(&Table::orders(), &sql, expected);
    }
    let long = format!("SELECT count(*) FROM t WHERE qty = 2{}", " OR qty = 4".repeat(1000));
    assert_eq!(Table::orders().ask(&long).as_deref(), Ok("2"));
}

#[test]
fn a_thousand_uuids_fit() {
    let list = Vec::from_iter((0..1000).map(|at| format!("'abcdefab-0000-4000-8000-{at:012}'")));
    let table = Table::of([r#"{"id":"abcdefab-0000-4000-8000-000000000999"}"#]);
    let sql = format!("SELECT count(*) FROM t WHERE id IN ({})", list.join(", "));
    assert_eq!(table.ask(&sql).as_deref(), Ok("1"));
}

#[test]
fn aliases_cannot_double_a_condition_without_end() {
    let columns = Vec::from_iter((0..50).map(|at| format!("a{at} AND a{at} AS a{}", at + 1)));
    check(
        &Table::orders(),
        &format!("SELECT {} FROM t WHERE a50", columns.join(",")),
        "written out",
    );
}

#[test]
fn comment_hides_no_line() {
    check(&Table::orders(), "SELECT qty FROM t -- few\rWHERE qty = 2", "carriage return");
    assert_eq!(
        Table::orders().ask("SELECT qty FROM t -- few\r\nWHERE qty = 2").as_deref(),
        Ok("2")
    );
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
