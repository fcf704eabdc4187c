//! A hash join finds the pairs for which `=` holds, wherever it runs and whatever the types are.

#![allow(clippy::unwrap_used)]

use super::table::{DIVIDED, Table, WHOLE};
use crate::Context;
use fastrand::Rng;
use isotherm_types::ValueKind;

/// JSON values. A column of one family gets a compact form, which has its own loop.
const FAMILIES: [&str; 11] = [
    "0 1 2 7 -2",
    "2.0 2.50 2.5 0.0 1e0 1e30",
    r#""2" "1" "0" "7""#,
    r#""2" "2.0" "007" "2e0" "+2" "-0""#,
    "true false",
    r#""t" "true" "TRUE" "no" "1""#,
    r#""2026-03-01" "2026-03-02""#,
    r#""2026-03-01T00:00:00Z" "2026-03-02T00:00:00Z""#,
    r#""2026-03-01T01:00:00+01:00" "2026-03-01T00:00:00.000000001Z" "2026-03-01""#,
    r#""123e4567-e89b-12d3-a456-426614174000" "00000000-0000-0000-0000-000000000000""#,
    r#""a" "A" "" "N/A" "123E4567-E89B-12D3-A456-426614174000""#,
];
const KEYS: [&str; 9] =
    ["#", "#", "#", "#", "#::TEXT", "#::TIMESTAMP", "#::BOOLEAN", "# + 0", "coalesce(#, '')"];

fn tables(random: &mut Rng) -> Table {
    let (mut table, mut families) = (Table::default(), Vec::new());
    for name in ["a", "b"] {
        if families.is_empty() || random.bool() {
            let count = random.choice([1, 1, 2, 6]).unwrap();
            families = Vec::from_iter((0..count).map(|_| random.choice(FAMILIES).unwrap()));
        }
        let values = Vec::from_iter(families.iter().flat_map(|all| all.split(' ')).chain(["null"]));
        for n in 0..random.choice([0, 3, 8, 8, 20]).unwrap() {
            let [x, y] = [(); 2].map(|()| random.choice(&values).unwrap());
            let row = format!(r#"{{"n":{n},"x":{x},"y":{y}}}"#);
            table.put(&format!("{name}/{n:02}"), row.into(), ValueKind::String);
        }
    }
    table
}

#[test]
fn hash_join_equals_a_nested_loop_in_every_place() {
    let mut pairs = 0;
    for seed in 0..150 {
        let mut random = Rng::with_seed(seed);
        let table = tables(&mut random);
        let [a, b] = ["a", "b"].map(|name| {
            format!(
                "SELECT n, y, {} AS k FROM {name}",
                random.choice(KEYS).unwrap().replace('#', "x")
            )
        });
        let kind = random.choice(["JOIN", "LEFT JOIN"]).unwrap();
        let rest = random.choice(["", "", "AND b.y = a.y", "AND a.n <= b.n"]).unwrap();
        let (on, empty) = (format!("a.k = b.k {rest}"), random.choice(["null", "value"]).unwrap());
        let rows = |[of_a, of_b]: [&str; 2], on: &str, division| {
            let sql = format!(
                "SELECT a.n, b.n FROM ({a} {of_a}) a {kind} ({b} {of_b}) b ON {on} SETTINGS empty_text = '{empty}'"
            );
            (table.answer(&sql, Context::default(), division).expect(&sql).rows, sql)
        };
        // A limit brings a table to the coordinator, and `coalesce` hides the keys.
        let kept = "LIMIT 99";
        let (expected, _) = rows([kept, kept], &format!("coalesce({on}, FALSE)"), WHOLE);
        pairs += expected.iter().filter(|row| !row[1].is_null()).count();
        for places in [["", ""], ["", kept], [kept, ""], [kept, kept]] {
            let (found, sql) =
                rows(places, &on, random.choice([WHOLE, WHOLE, DIVIDED[1]]).unwrap());
            assert_eq!(found, expected, "seed {seed}: {sql}");
        }
    }
    assert!(pairs > 150, "only {pairs} pairs were equal");
}
