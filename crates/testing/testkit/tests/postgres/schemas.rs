//! The types of a table change with its rows.

use super::fixture::{FIRST, connect, wait_for_rows};
use super::wire::{bind, execute, parse, sync};
use crate::common::operated::Operated;
use isotherm_client::{Client, Write};

pub async fn new_field_outdates_statements_but_no_snapshot(operator: &Operated) {
    const ALL: &str = "SELECT * FROM grown";
    operator.ok(r#"put grown/1 {"a":1}"#);
    let wire = &mut connect(&operator.cluster, FIRST).await;
    let frozen = &mut connect(&operator.cluster, FIRST).await;
    let statements = [parse("star", ALL), parse("sum", "SELECT sum(a) FROM grown"), sync()];
    wire.check(&statements, "parsed, parsed, ready I").await;
    frozen.rows("BEGIN ISOLATION LEVEL REPEATABLE READ").await;
    frozen.rows("SELECT version()").await;
    operator.ok(r#"put grown/1 {"a":2,"b":3}"#);
    wait_for_rows(wire, ALL, "grown/1 2 3").await;
    assert_eq!(frozen.rows(ALL).await, "grown/1 1");
    wire.check(&[bind("", "star", &[]), execute("", 0), sync()], "bound, error 0A000, ready I")
        .await;
    wire.check(&[bind("", "sum", &[]), execute("", 0), sync()], "bound, row 2, SELECT 1, ready I")
        .await;
    let first_row =
        [parse("", "SELECT _value, absent FROM wide"), bind("", "", &[]), execute("", 1), sync()];
    wire.check(&first_row, "parsed, bound, error 42703, ready I").await;
}

pub async fn renewed_sample_sees_changes_at_both_ends(operator: &Operated, client: &Client) {
    const ROW: &str = "SELECT * FROM long WHERE _key = 'long/0001'";
    let rows = (0..1500).map(|n| Write::put(format!("long/{n:04}"), r#"{"a":1}"#));
    client.write_all(rows.collect()).await.unwrap();
    let wire = &mut connect(&operator.cluster, FIRST).await;
    assert_eq!(wire.rows(ROW).await, "long/0001 1");
    for (change, expected) in [
        (r#"put long/1500 {"b":1}"#, "long/0001 1 null"),
        (r#"put long/1500 {"a":1}"#, "long/0001 1"),
        (r#"put long/0999 {"c":1}"#, "long/0001 1 null"),
    ] {
        operator.ok(change);
        wait_for_rows(wire, ROW, expected).await;
    }
}
