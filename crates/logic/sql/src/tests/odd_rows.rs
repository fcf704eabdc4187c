//! One odd row must not reach the statements on a declared table that leave it out, nor change those on a prefix in silence.

use super::table::{DIVIDED, Table, WHOLE};
use crate::{Context, Postgres};
use isotherm_schema::Tables;
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::sample::select;

const DECLARATION: &str = r#"{"key":"u/{customer}/e/{id}","columns":["sent:timestamptz","day:date","units:bigint","price:numeric","ok:boolean"]}"#;
/// Each with a condition that leaves it out.
const KEYS: [(&str, &str); 7] = [
    ("u/a/e/0", "customer = 'b'"),
    ("u/z/e/0", "customer IN ('b', 'c')"),
    ("u/bb/e/0", "customer IN ('b', 'c')"),
    ("u/b/e/odd", "id <> 'odd'"),
    ("u/b/e/odd", "_key NOT LIKE '%odd' AND units > 3"),
    ("u/b/used", "true"),
    ("u/b/e/1/more", "true"),
];
const VALUES: [&str; 8] = [
    r#"{"sent":1772323200,"day":"2026-03-01T10:00Z"}"#,
    r#"{"units":"05","ok":1}"#,
    r#"{"units":1.5,"price":"1,525.00","ok":7}"#,
    r#"{"sent":"N/A","day":"N/A","units":"N/A","price":"N/A","ok":"N/A"}"#,
    r#"{"sent":[],"units":{},"price":true,"Units":9}"#,
    r#"{"units":NaN}"#,
    "9",
    "",
];
const STATEMENTS: [&str; 8] = [
    "SELECT * FROM t WHERE @",
    "SELECT max(units), min(price), max(sent), sum(coalesce(price - units, 0)) FROM t WHERE @",
    "SELECT sum(units) FROM t WHERE sent >= '2026-03-02 08:00:00' AND ok = 't' AND @",
    "SELECT day, ok, count(DISTINCT units) FROM t WHERE @ GROUP BY 1, 2",
    "SELECT id, price FROM t WHERE @ ORDER BY price DESC, sent LIMIT 3",
    "SELECT sum(units) OVER (PARTITION BY customer ORDER BY sent) FROM t WHERE @",
    "SELECT n, count(price) FROM generate_series(1, 5) AS n LEFT JOIN t ON units = n AND @ GROUP BY 1",
    "SELECT count(*) FROM (SELECT units FROM t WHERE @) a JOIN (SELECT units FROM t WHERE @) b USING (units)",
];

/// The rest of each is a condition.
const ON_PREFIX: [&str; 7] = [
    "SELECT max(units), min(price), max(sent) FROM u WHERE",
    "SELECT sum(units), sum(coalesce(price - units, 0)) FROM u WHERE",
    "SELECT count(*) FROM u WHERE sent >= '2026-03-02 08:00:00' AND",
    "SELECT count(*) FROM u WHERE sent = '2026-03-02 08:00:00' AND",
    "SELECT count(*) FROM u WHERE day >= '2026-03-02' AND",
    "SELECT count(*) FROM u WHERE ok = 't' AND",
    "SELECT count(*) FROM u WHERE units > 5 AND price < 15 AND",
];

fn events(rows: Vec<(String, u8, u8, u32)>) -> Table {
    let mut table = Table::default();
    for (id, (customer, day, units, cents)) in rows.into_iter().enumerate() {
        let (day, ok) = (format!("2026-03-0{day}"), cents % 3 > 0);
        let row = format!(
            r#"{{"sent":"{day}T{units:02}:00:00Z","day":"{day}","units":{units},"price":{}.{:02},"ok":{ok}}}"#,
            cents / 100,
            cents % 100
        );
        table.put(&format!("u/{customer}/e/{id}"), row.into(), ValueKind::String);
    }
    table
}

proptest! {
    #[test]
    fn odd_row_changes_no_answer_about_a_prefix_in_silence(
        rows in prop::collection::vec(("[bc]", 1..5_u8, 1..12_u8, 0..3000_u32), 3..12),
        (key, _) in select(&KEYS[..]),
        value in select(&VALUES[..]),
        statement in select(&ON_PREFIX[..]),
    ) {
        let (mut table, context) = (events(rows), Context::default());
        let sql = format!("{statement} _key <> '{key}'");
        let before = table.answer(&sql, context.clone(), WHOLE).expect(&sql).rows;
        table.put(key, value.into(), ValueKind::String);
        if let Ok(after) = table.answer(&sql, context, WHOLE) {
            prop_assert!(after.rows == before || after.failure.is_some(), "{sql}: {:?} for {before:?}", after.rows);
        }
    }

    #[test]
    fn odd_row_neither_changes_nor_fails_the_statements_without_it(
        rows in prop::collection::vec(("[bc]", 1..5_u8, 1..12_u8, 0..3000_u32), 0..12),
        (key, condition) in select(&KEYS[..]),
        value in select(&VALUES[..]),
        statement in select(&STATEMENTS[..]),
        is_postgres: bool,
    ) {
        let mut table = events(rows);
        let tables = Tables::of_settings([(&"table.t".to_owned(), &DECLARATION.to_owned())]).into();
        let postgres = is_postgres.then(|| Postgres { values: Some(Vec::new()), ..Postgres::default() });
        let (sql, context) = (statement.replace('@', condition), Context { tables, postgres, ..Context::default() });
        let before = table.run(&sql, context.clone(), WHOLE).expect(&sql);
        table.put(key, value.into(), ValueKind::String);
        for division in [WHOLE, DIVIDED[1]] {
            prop_assert_eq!(table.run(&sql, context.clone(), division), Ok(before.clone()));
        }
    }
}
