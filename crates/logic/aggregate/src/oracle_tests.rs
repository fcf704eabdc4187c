//! Compares the evaluation in batches with a plain loop over rows, which defines the released results.

use crate::filter::Node;
use crate::numbers::Needs;
use crate::row::Row;
use crate::tests::query;
use crate::{Fold, Partial, Query, Rules, distinct};
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;
use std::cmp::Ordering;

impl Node {
    fn holds(&self, row: &Row<'_, '_>) -> bool {
        match self {
            Self::Or(any) => any.iter().any(|node| node.holds(row)),
            Self::And(all) => all.iter().all(|node| node.holds(row)),
            Self::Not(node) => !node.holds(row),
            Self::Compare(left, operator, right) => {
                let (Some(left), Some(right)) = (left.scalar(row), right.scalar(row)) else {
                    return false;
                };
                left.compare(right).is_some_and(|order| match *operator {
                    "=" => order == Ordering::Equal,
                    "!=" => order != Ordering::Equal,
                    "<" => order == Ordering::Less,
                    "<=" => order != Ordering::Greater,
                    ">" => order == Ordering::Greater,
                    _ => order != Ordering::Less,
                })
            }
        }
    }
}

fn add_row(partial: &mut Partial, query: &Query, key: &[u8], value: &[u8], kind: ValueKind) {
    let row = Row::new(&query.values, key, value, kind);
    if query.filter.as_ref().is_some_and(|filter| !filter.0.holds(&row)) {
        return;
    }
    let at = partial
        .find(query.group_of(&row).as_deref(), Needs::of(query), query.groups_max)
        .expect("few groups");
    let (group, number) = (&mut partial.groups[at], row.part().and_then(|part| query.number(part)));
    group.rows += 1;
    group.digest.add_typed(key, value, kind, None, &mut Vec::new());
    if let Some(numbers) = &mut group.numbers {
        group.skipped +=
            u64::from(number.as_ref().and_then(|number| numbers.add(number)).is_none());
    }
    if let (Some(sketch), Some(part)) = (&mut group.distinct, row.part()) {
        distinct::add(sketch, number.as_ref(), &query.values.source, part, query.rules);
    }
}

const CELLS: &[&[u8]] = &[
    b"1",
    b"2",
    b"-3",
    b"1.0",
    b"1.50",
    b"12345678",
    b"-0",
    b"1e2",
    b"1e40",
    b"999999999999999999",
    b"null",
    b"true",
    b"\"\"",
    b"",
    b"\"1\"",
    b"\"x\"",
    b"\"2024-02-29\"",
    b"\"2024-03-01\"",
    b"2024-02-29",
    b"[1]",
    b"\"\xff\"",
    b"007",
];
const OPERANDS: &[&str] = &["value", "key", "json:a", "json:b", "field:a", "1"];
const LITERALS: &[&str] =
    &["1", "1.25", "-3", "'1'", "''", "'2024-02-29'", "'2024'", "null", "true", "inf", "json:b"];

fn comparison() -> impl Strategy<Value = String> {
    (select(OPERANDS), select(&["=", "!=", "<", "<=", ">", ">="]), select(LITERALS))
        .prop_map(|(a, operator, b)| format!("{a} {operator} {b}"))
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 20_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    /// Each table has few kinds of cells, so that its columns take every form.
    #[test]
    fn batches_give_the_bytes_of_the_plain_loop(
        (cells, shapes) in (prop::collection::vec(select(CELLS), 1..4), prop::collection::vec(0..3, 1..3)),
        rows in prop::collection::vec([0..6_usize, 0..6, 0..6], 0..20),
        functions in select(&["count", "sum,min,max,stddev", "sum,distinct,digest"]),
        source in select(&["text", "i64", "f64", "i64le", "json:a", "json-f64:a", "field:a"]),
        filter in prop_oneof![Just(String::new()), comparison(), (comparison(), comparison()).prop_map(|(a, b)| format!("not {a} and ({a} or {b})"))],
        group_by in select(&["", "prefix:1", "split:1:2", "json:b", "field:b"]),
        rules in select(&[Rules::First, Rules::Second]),
    ) {
        let query = query(functions, source, &filter, group_by).under(rules);
        let (mut fold, mut expected) = (Fold::new(&query), Partial::new());
        for (number, [a, b, shape]) in rows.into_iter().enumerate() {
            let (key, a, b) = (number.to_string(), cells[a % cells.len()], cells[b % cells.len()]);
            let (value, kind) = match shapes[shape % shapes.len()] {
                0 => (a.to_vec(), ValueKind::String),
                1 => ([b"{\"a\":", a, b",\"b\":", b, b"}"].concat(), ValueKind::String),
                _ => (isotherm_values::hash::encode([("a", a), ("b", b)]).to_vec(), ValueKind::Hash),
            };
            fold.push(key.as_bytes(), &value, kind, None)?;
            add_row(&mut expected, &query, key.as_bytes(), &value, kind);
        }
        fold.flush()?;
        prop_assert_eq!(fold.finish().encode(&query)?, expected.encode(&query)?);
    }
}
