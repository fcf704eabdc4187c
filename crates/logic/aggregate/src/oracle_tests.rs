//! Compares the evaluation in batches with a plain loop over rows, which defines the released results.

use crate::filter::Node;
use crate::numbers::Needs;
use crate::row::Row;
use crate::tests::query;
use crate::{AggregateError, Fold, Job, Partial, PausedFold, Query, Rules, distinct};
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

/// A JSON value. Each `form` gives another form of column, or other spellings within it.
fn packed_cell(form: usize, n: u16) -> String {
    let (wide, signed) = (u64::from(n).wrapping_mul(0x9e37_79b9_7f4a_7c15), i32::from(n) - 20);
    match (form, n % 3) {
        (0, _) => format!("\"{:08x}-0000-0000-0000-000000000000\"", wide >> 32),
        (1, _) | (2, 0) => format!("\"2024-02-29T12:{:02}:{:02}Z\"", n / 60, n % 60),
        (2, 1) => format!("\"2024-02-29T12:03:00.000000{n:03}+02:00\""),
        (2, _) => format!("\"2024-02-29 12:{:02}\"", n % 60),
        (3, _) | (5, 0) => signed.to_string(),
        (4, _) | (5, 1) => format!("\"{signed}\""),
        (5, _) => format!("{}.0", signed / 9),
        (6, _) | (7, 0) => (f64::from(signed) / 7.0).to_string(),
        (7, _) => format!("{:e}", f64::from(n + 1) / 7001.0),
        (8, _) => (wide >> 8).to_string(),
        (_, 0) => format!("\"\\u0063{}\"", n / 2),
        _ => format!("\"c{}\"", n / 2),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn packed_columns_give_the_bytes_of_the_plain_loop_across_slices(
        (forms, nulls) in ([0..10_usize, 0..10, 0..10], 0..3_usize),
        rows in prop::collection::vec(0..500_u16, 600),
        functions in select(&["count", "sum", "sum,stddev"]),
        source in select(&["json:a", "json-f64:a", "field:a", "i64", "f64"]),
        (operator, length, is_text) in (select(&["=", "!=", "<", "<=", ">", ">="]), 3..60_usize, any::<bool>()),
        operand in select(&["json:a", "value", "key"]),
        rules in select(&[Rules::First, Rules::Second]),
    ) {
        let literal: String = packed_cell(forms[0], rows[0]).replace(['"', '\\'], "").chars().take(length).collect();
        let quote = if is_text || literal.parse::<f64>().is_err() { "'" } else { "" };
        let filter = format!("{operand} {operator} {quote}{literal}{quote}");
        let query = query(functions, source, &filter, if source == "field:a" { "field:b" } else { "json:b" }).under(rules);
        let (job, mut paused, mut expected) = (Job::Totals(query.clone().into()), PausedFold::Empty, Partial::new());
        for (slice, group_form) in rows.chunks(200).zip([forms[1], forms[2], forms[1]]) {
            let mut fold = job.fold(paused);
            for (a, b) in slice.iter().zip(slice.iter().rev()) {
                let [a, b] = [(forms[0], *a), (group_form, *b)].map(|(form, n)| {
                    ["null", "\"\""][..nulls].get(usize::from(n + 5) % 40).map_or_else(|| packed_cell(form, n), |null| (*null).to_owned())
                });
                let plain = [("a", &a), ("b", &b)].map(|(name, cell)| (name, cell.trim_matches('"').as_bytes()));
                let (value, kind) = match source {
                    "field:a" => (isotherm_values::hash::encode(plain).to_vec(), ValueKind::Hash),
                    "i64" | "f64" => (plain[0].1.to_vec(), ValueKind::String),
                    _ => (format!("{{\"a\":{a},\"b\":{b}}}").into_bytes(), ValueKind::String),
                };
                fold.push(b"k", &value, kind, None)?;
                add_row(&mut expected, &query, b"k", &value, kind);
            }
            paused = fold.pause()?;
        }
        prop_assert_eq!(paused.finish().encode(&job)?, expected.encode(&query)?);
    }
}

#[test]
fn every_form_of_column_keeps_the_limit_of_groups() {
    let query = Query { groups_max: 50, ..query("count", "", "", "json:b") };
    for form in 0..10 {
        let mut fold = Fold::new(&query);
        for n in 0..200 {
            let value = format!("{{\"b\":{}}}", packed_cell(form, n));
            fold.push(b"k", value.as_bytes(), ValueKind::String, None).expect("less than a batch");
        }
        assert!(matches!(fold.flush(), Err(AggregateError::TooManyGroups { max: 50 })), "{form}");
    }
}
