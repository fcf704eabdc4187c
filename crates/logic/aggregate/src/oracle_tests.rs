//! Compares the evaluation in batches, and indexes, with a plain loop over rows.

use crate::filter::{Node, Operand};
use crate::fold::is_unusable;
use crate::input::{Input, Place};
use crate::number::{Number, ordinal};
use crate::scalar::{Manner, Scalar};
use crate::tests::query;
use crate::{
    AggregateError, Digest, Fold, Job, LiveAggregate, Partial, PausedFold, Query, ValueSource,
    distinct,
};
use isotherm_plan::batch::{Cell, Extractor, Field, Places, begins_like_object};
use isotherm_plan::expr::Comparison;
use isotherm_plan::sink::{Accumulator, FloatMoments};
use isotherm_types::ValueKind;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

/// Its methods return `None` where the query fails.
#[derive(Clone, Copy)]
struct Row<'r> {
    key: &'r [u8],
    value: &'r [u8],
    kind: ValueKind,
}

impl<'r> Row<'r> {
    /// With whether its JSON is broken.
    fn stored(self, place: &Place) -> (Cell<'r>, bool) {
        let (mut extractor, mut places) = (Extractor::default(), Places::default());
        match place.field() {
            Field::Key => (Cell::Plain(self.key), false),
            Field::Path(steps, records) => {
                let slot = extractor.add(&steps, records);
                let is_record = extractor.find(self.value, self.kind, &mut places);
                let cell = extractor.cell(slot, self.value, self.kind, &places);
                (cell, !is_record && begins_like_object(self.value))
            }
            _ if self.kind == ValueKind::Hash => (Cell::Missing, false),
            _ => (Cell::Plain(self.value), false),
        }
    }

    fn cell(self, input: &Input) -> Option<Cell<'r>> {
        let (cell, is_broken) = self.stored(&input.place);
        match input.place.flaw(cell, is_broken) {
            Some(_) => input.is_tried.then_some(Cell::Missing),
            None => Some(cell),
        }
    }

    /// With whether the operand has `try:`.
    fn scalar(self, operand: &Operand, query: &Query) -> Option<(Option<Scalar<'r>>, bool)> {
        let (input, source) = match operand {
            Operand::Literal(literal) => return Some((Some(literal.clone()), false)),
            Operand::Input(Input { place: Place::Key, .. }) => {
                return Some((Some(Scalar::Bytes(self.key.into())), false));
            }
            Operand::Input(input) => (input, &ValueSource::Text),
            Operand::Value => (&query.value, &query.source),
        };
        Some((Scalar::of_cell(self.cell(input)?, source), input.is_tried))
    }

    fn meets(self, node: &Node, query: &Query) -> Option<bool> {
        let connect = |nodes: &[Node], decisive: bool| {
            let all = Vec::from_iter(nodes.iter().map(|node| self.meets(node, query)));
            let is_decided = all.contains(&Some(decisive));
            (is_decided || !all.contains(&None)).then_some(is_decided == decisive)
        };
        match node {
            Node::Or(any) => connect(any, true),
            Node::And(all) => connect(all, false),
            Node::Not(node) => self.meets(node, query).map(|holds| !holds),
            Node::Compare(left, comparison, right) => {
                let manner = Manner {
                    is_equality: matches!(comparison, Comparison::Equal | Comparison::NotEqual),
                    has_literal: matches!(right, Operand::Literal(_)),
                };
                let (left, right) = (self.scalar(left, query)?, self.scalar(right, query)?);
                let Some((a, b)) = left.0.zip(right.0) else { return Some(false) };
                match a.compare(&b, manner) {
                    Ok(order) => Some(order.is_some_and(|order| comparison.holds(order))),
                    Err(_) => (left.1 || right.1).then_some(false),
                }
            }
        }
    }

    fn add_to(self, partial: &mut Partial, query: &Query) -> Option<()> {
        partial.found.note_rows(query, |input, _| self.stored(&input.place).0 != Cell::Missing);
        if let Some(filter) = &query.filter
            && !self.meets(&filter.0, query)?
        {
            return Some(());
        }
        let name =
            if query.is_grouped() { query.group_name(self.cell(&query.group)?) } else { None };
        let layout = &query.layout;
        let group = partial.find(name.as_deref(), query, &mut Vec::new()).expect("few groups");
        let cell =
            if query.lowered.value.is_some() { self.cell(&query.value)? } else { Cell::Missing };
        let number = cell.bytes().and_then(|part| query.source.number(part));
        if layout.has_numbers() && is_unusable(cell, number.as_ref()) && !query.value.is_tried {
            return None;
        }
        let is_skipped = !number.as_ref().is_some_and(Number::is_summable);
        partial.add_counts(group, [1, is_skipped.into()], query);
        let mut digest = Digest::default();
        digest.add_typed(self.key, self.value, self.kind, None, &mut Vec::new());
        partial
            .add_state(group, layout.digest, Accumulator::Digest(digest.0), query)
            .expect("few groups");
        if let Some((at, part)) = layout.distinct.zip(cell.bytes()) {
            let changed = partial.groups.change(at, group, |state| {
                let mut sketch = if let Accumulator::Distinct(own) = state {
                    own.clone()
                } else {
                    Box::default()
                };
                distinct::add(&mut sketch, number.as_ref(), &query.source, part);
                *state = Accumulator::Distinct(sketch);
                Ok(())
            });
            changed.expect("few groups");
        }
        // Each number takes the general functions of the accumulators, and none of the typed loops.
        match number {
            Some(Number::Decimal(decimal)) => {
                for (at, function) in layout.of_decimals() {
                    partial
                        .groups
                        .add_number(at, function, group, decimal.clone())
                        .expect("few groups");
                }
            }
            Some(Number::Float(float)) => {
                let mut sums = FloatMoments::new(layout.has_squares);
                sums.change(float, true);
                partial
                    .add_state(group, layout.sums, Accumulator::Floats(sums.into()), query)
                    .expect("few groups");
                let bounds = [ordinal(float); 2].map(Into::into);
                partial.add_bounds(group, bounds, query).expect("few groups");
            }
            _ => {}
        }
        Some(())
    }
}

/// All that a node sends.
fn sent(partial: &Partial, query: &Query) -> (Vec<u8>, Vec<u8>) {
    (partial.encode(query).expect("encodes"), partial.found.0.clone())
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
const OPERANDS: &[&str] =
    &["value", "key", "json:a", "json:b", "field:a", "try:json:a", "try:field:a"];
const LITERALS: &[&str] =
    &["1", "1.25", "-3", "'1'", "''", "'2024-02-29'", "'2024'", "null", "true", "inf", "json:b"];

fn comparison() -> impl Strategy<Value = String> {
    (select(OPERANDS), select(&["=", "!=", "<", "<=", ">", ">="]), select(LITERALS)).prop_map(
        |(a, operator, b)| {
            format!("{a} {} {b}", if b == "null" && operator != "=" { "!=" } else { operator })
        },
    )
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
        group_by in select(&["", "prefix:1", "split:1:2", "json:b", "field:b", "try:json:b", "try:field:b"]),
        prefix in select(&["", "try:"]),
    ) {
        let query = query(functions, &format!("{prefix}{source}"), &filter, group_by);
        let (mut fold, mut expected, mut fails) = (Fold::new(&query), Partial::new(), false);
        let mut live = LiveAggregate::new(&query);
        for (number, [a, b, shape]) in rows.into_iter().enumerate() {
            let (key, a, b) = (number.to_string(), cells[a % cells.len()], cells[b % cells.len()]);
            let (value, kind) = match shapes[shape % shapes.len()] {
                0 => (a.to_vec(), ValueKind::String),
                1 => ([b"{\"a\":", a, b",\"b\":", b, b"}"].concat(), ValueKind::String),
                _ => (isotherm_values::hash::encode([("a", a), ("b", b)]).to_vec(), ValueKind::Hash),
            };
            fold.push(key.as_bytes(), &value, kind, None)?;
            live.add(&query.item_typed(key.as_bytes(), &value, kind));
            fails |= Row { key: key.as_bytes(), value: &value, kind }.add_to(&mut expected, &query).is_none();
        }
        prop_assert_eq!(fold.flush().is_err(), fails);
        if !fails {
            prop_assert_eq!(sent(&fold.finish(), &query), sent(&expected, &query));
        }
        if query.is_answered_by(&query) {
            prop_assert_eq!(live.has_unusable_rows(&query, None), fails);
            let mut known = Partial::new();
            if live.merge_into(&mut known, &query, None)? {
                prop_assert_eq!(&known.found, &expected.found);
                prop_assert_eq!(known.finish(&query), expected.finish(&query));
            }
        }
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
    #![proptest_config(ProptestConfig { cases: 600, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn packed_columns_give_the_bytes_of_the_plain_loop_across_slices(
        (forms, nulls) in ([0..10_usize, 0..10, 0..10], 0..3_usize),
        rows in prop::collection::vec(0..500_u16, 600),
        functions in select(&["count", "sum", "sum,stddev", "min,max"]),
        source in select(&["json:a", "json-f64:a", "field:a", "i64", "f64"]),
        (operator, length, is_text) in (select(&["=", "!=", "<", "<=", ">", ">="]), 3..60_usize, any::<bool>()),
        operand in select(&["json:a", "try:json:a", "value", "key"]),
        prefix in select(&["", "try:"]),
    ) {
        let literal: String = packed_cell(forms[0], rows[0]).replace(['"', '\\'], "").chars().take(length).collect();
        let quote = if is_text || literal.parse::<f64>().is_err() { "'" } else { "" };
        let filter = format!("{operand} {operator} {quote}{literal}{quote}");
        let query = query(functions, &format!("{prefix}{source}"), &filter, if source == "field:a" { "field:b" } else { "json:b" });
        let (job, mut paused, mut expected) = (Job::Totals(query.clone().into()), PausedFold::Empty, Partial::new());
        for (slice, group_form) in rows.chunks(200).zip([forms[1], forms[2], forms[1]]) {
            let (mut fold, mut fails) = (job.fold(paused), false);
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
                fold.push(b"k", &value, kind, None, Default::default())?;
                fails |= Row { key: b"k", value: &value, kind }.add_to(&mut expected, &query).is_none();
            }
            let result = fold.pause();
            prop_assert_eq!(result.is_err(), fails);
            let Ok(next) = result else { return Ok(()) };
            paused = next;
        }
        prop_assert_eq!(sent(&paused.finish().into_totals(), &query), sent(&expected, &query));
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
