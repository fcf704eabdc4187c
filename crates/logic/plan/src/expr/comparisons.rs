//! Typed loops that compare.

use super::ambiguities::{ambiguity, is_only_text};
use super::arithmetic::{aligned, converted, either_null, integers};
use super::op::{Comparison, Op};
use super::set::{Kind, Set, plain_integer};
use super::time_loops::in_steps;
use super::vector::{Integers, Stored, Vector, truth, truth_of};
use crate::batch::{Column, IntegerColumn, Meaning};
use crate::simd::{self, pairwise};
use crate::value::{Exact, POWERS, Rounding, TextKind, Time, Value, uuid};
use std::borrow::Cow;
use std::ops::RangeInclusive;

pub(super) fn apply(op: Op, a: &Vector, b: &Vector, rows: usize) -> Option<Vector> {
    let comparison = op.comparison()?;
    match (a, b) {
        (Vector::Integers(integers), Vector::Constant(constant)) => {
            let (range, inside) =
                accepted(comparison, constant, integers.meaning, integers.bounds)?;
            let (start, end) = range.into_inner();
            let truths = simd::map(&integers.values, move |value| {
                truth::of(((start <= value) & (value <= end)) == inside)
            });
            Some(with_nulls(truths, integers.nulls.as_deref()))
        }
        (Vector::Wide(wide), Vector::Constant(constant)) => {
            let (floor, ceiling) = neighbours(constant, wide.scale)?;
            let [less, equal, greater] = outcomes(comparison);
            let truths = simd::map(&wide.units, move |units| {
                simd::choose(units < ceiling, less, simd::choose(units > floor, greater, equal))
            });
            Some(with_nulls(truths, wide.nulls.as_deref()))
        }
        (Vector::Stored(stored), Vector::Constant(constant))
            if converts(op, &stored.column, constant) =>
        {
            apply(op, &stored.converted()?, b, rows)
        }
        (Vector::Stored(stored), Vector::Constant(constant @ Value::Text(text)))
            if comparison.is_equality() =>
        {
            let (wanted, is_word) = (comparison == Comparison::Equal, is_only_text(constant));
            if let Some(uuids) = stored.uuids() {
                let own = uuid::parse(text);
                let truths =
                    simd::map(&uuids, move |uuid| truth::of((Some(uuid) == own) == wanted));
                return Some(with_nulls(truths, a.nulls(rows).as_deref()));
            }
            (is_word || constant.to_number().is_some()).then_some(())?;
            find_texts(op, (a, stored, rows), is_word, |own| (own == text) == wanted, |_| constant)
        }
        (_, Vector::Constant(_)) => None,
        (Vector::Stored(stored), _) | (_, Vector::Stored(stored)) if matches!(&*stored.column, Column::Times(times) if times.has_nanos()) => {
            None
        }
        _ => {
            let is_text = |side: &Vector| {
                matches!(
                    side,
                    Vector::Stored(_)
                        | Vector::Integers(Integers { meaning: Meaning::DateText, .. })
                )
            };
            let sides = [a, b].map(converted);
            let (left, right) = (integers(&sides[0], rows)?, integers(&sides[1], rows)?);
            let is_typed = matches!(op, Op::CompareTyped(_))
                && (!comparison.is_equality() || left.meaning.time().is_some());
            let are_dates = [left.meaning, right.meaning] == [Meaning::DateText; 2];
            (is_typed || are_dates || !is_text(a) || !is_text(b))
                .then(|| compare(comparison, &left, &right))?
        }
    }
}

/// Whether the cells of a column compare with `constant` as the numbers or times do that they spell.
pub(super) fn converts(op: Op, column: &Column, constant: &Value) -> bool {
    match (column, constant) {
        (Column::Integers(_), _)
        | (Column::Times(_), Value::Time(_))
        | (Column::Quoted(_) | Column::Decimals(_), Value::Number(_)) => true,
        (Column::Quoted(own), Value::Text(_))
            if op.comparison().is_some_and(Comparison::is_equality) =>
        {
            own.meaning() == Meaning::Scaled(0) && plain_integer(constant).is_some()
        }
        (Column::Quoted(_) | Column::Decimals(_), Value::Text(text)) => {
            matches!((op, TextKind::of(text)), (Op::CompareTyped(comparison), TextKind::Number(_)) if !comparison.is_equality())
        }
        _ => false,
    }
}

/// Whether each value is in the set.
pub(super) fn look_up(op: Op, values: &Vector, set: &Set, rows: usize) -> Option<Vector> {
    let members = &*set.0;
    let truths = match values {
        Vector::Integers(Integers { meaning: Meaning::Scaled(0), values, .. }) => {
            let integers = members.integers.as_ref()?;
            values.iter().map(|value| truth::of(integers.contains(value))).collect()
        }
        Vector::Stored(stored) if let Some(numbers) = stored.converted() => {
            return look_up(op, &numbers, set, rows);
        }
        Vector::Stored(stored) if matches!(members.kind, Kind::Words | Kind::Numerals) => {
            match stored.uuids() {
                Some(uuids) => {
                    uuids.iter().map(|uuid| truth::of(members.uuids.contains(uuid))).collect()
                }
                None => {
                    return find_texts(
                        op,
                        (values, stored, rows),
                        members.kind == Kind::Words,
                        |text| members.texts.contains(text),
                        |value| set.nearest(value),
                    );
                }
            }
        }
        _ => return None,
    };
    Some(with_nulls(truths, values.nulls(rows).as_deref()))
}

/// `=` or `<>` with constant words or numerals. Where bytes alone do not decide, a row is compared with the `nearest` of them.
fn find_texts<'c>(
    op: Op,
    (values, stored, rows): (&Vector, &Stored, usize),
    are_words: bool,
    holds: impl Fn(&[u8]) -> bool,
    nearest: impl Fn(&Value) -> &'c Value,
) -> Option<Vector> {
    let may_convert = |text: &[u8]| {
        text.len() <= "false".len()
            || text.iter().all(|byte| matches!(byte, 0..=b'9' | b'e' | b'E'))
    };
    let of_row = |row| match stored.text(row) {
        Some(text) if are_words || !may_convert(text) => Some(truth::of(holds(text))),
        _ => {
            let value = values.get(row).into_owned();
            let constant = nearest(&value).clone();
            let sides = [value, constant];
            ambiguity(op, &sides).is_none().then(|| truth_of(&op.apply(&sides)))
        }
    };
    (0..rows).map(of_row).collect::<Option<_>>().map(Vector::Truths)
}

/// The units next to a constant, which are equal if it has no more places.
fn neighbours(constant: &Value, scale: u32) -> Option<(i128, i128)> {
    let units = constant.to_number_or_bit()?.times(&Exact::new(*POWERS.get(scale as usize)?, 0));
    Some((
        units.rounded(0, Rounding::Floor).small()?.0,
        units.rounded(0, Rounding::Ceiling).small()?.0,
    ))
}

/// The results if the left side is less, equal and greater.
fn outcomes(comparison: Comparison) -> [u8; 3] {
    [-1, 0, 1].map(|sign: i8| truth::of(comparison.holds(sign.cmp(&0))))
}

fn with_nulls(mut truths: Vec<u8>, nulls: Option<&[bool]>) -> Vector {
    for (bits, is_null) in truths.iter_mut().zip(nulls.unwrap_or_default()) {
        *bits = if *is_null { truth::NULL } else { *bits };
    }
    Vector::Truths(truths)
}

/// The integers within `bounds` that a comparison with `constant` singles out, and whether it holds for them or for the others.
fn accepted(
    comparison: Comparison,
    constant: &Value,
    meaning: Meaning,
    (min, max): (i64, i64),
) -> Option<(RangeInclusive<i64>, bool)> {
    let (floor, ceiling) = match (meaning, constant) {
        (Meaning::Scaled(scale), _) => {
            let (floor, ceiling) = neighbours(constant, scale)?;
            (floor.try_into().ok()?, ceiling.try_into().ok()?)
        }
        (_, Value::Time(time)) => {
            let (step, _) = meaning.time()?;
            (time.micros().div_euclid(step), (time.micros() + step - 1).div_euclid(step))
        }
        // Texts of this one form sort as their dates do.
        (Meaning::DateText, Value::Text(text)) => {
            Time::parse_date(text).map(|date| (date.days(), date.days()))?
        }
        _ => return None,
    };
    let (from, to) = (ceiling.max(min), floor.min(max));
    let range = match comparison {
        Comparison::Equal | Comparison::NotEqual => from..=to,
        Comparison::LessOrEqual | Comparison::Greater => min..=to,
        Comparison::GreaterOrEqual | Comparison::Less => from..=max,
    };
    Some((range, comparison.holds(std::cmp::Ordering::Equal)))
}

/// Compares all rows of a column with a constant. Where its bounds decide, no row is read.
pub fn compare_column(
    column: &IntegerColumn,
    comparison: Comparison,
    constant: &Value,
) -> Option<Vector> {
    let (min, max) = column.bounds();
    let (range, inside) = accepted(comparison, constant, column.meaning(), (min, max))?;
    let (range, inside) = if range.is_empty() { (min..=max, !inside) } else { (range, inside) };
    if range == (min..=max) && !column.has_nulls() {
        return Some(Vector::Constant(Value::Bool(inside)));
    }
    Some(with_nulls(
        column.classify(range, truth::of(inside), truth::of(!inside)),
        column.nulls(None).as_deref(),
    ))
}

fn compare(comparison: Comparison, a: &Integers, b: &Integers) -> Option<Vector> {
    // Most batches of events lie wholly within the billing periods of all customers, or outside of them.
    if let (Some((own, _)), Some((others, _)), None, None) =
        (a.meaning.time(), b.meaning.time(), &a.nulls, &b.nulls)
    {
        let order = |a: i64, b: i64| a.saturating_mul(own).cmp(&b.saturating_mul(others));
        let least = order(a.bounds.0, b.bounds.1);
        if least == order(a.bounds.1, b.bounds.0) {
            return Some(Vector::Constant(Value::Bool(comparison.holds(least))));
        }
    }
    let [a, b] = match a.meaning.time().zip(b.meaning.time()) {
        _ if a.meaning == b.meaning => [a, b].map(Cow::Borrowed),
        Some(((own, _), (others, _))) if own % others == 0 => {
            [Cow::Owned(in_steps(a, others, false)?), Cow::Borrowed(b)]
        }
        Some(((own, _), (others, _))) if others % own == 0 => {
            [Cow::Borrowed(a), Cow::Owned(in_steps(b, own, false)?)]
        }
        Some(_) => return None,
        None => aligned(a, b)?,
    };
    let [less, equal, greater] = outcomes(comparison);
    let truths = pairwise(&a.values, &b.values, move |a, b| {
        simd::choose(a < b, less, simd::choose(a == b, equal, greater))
    });
    Some(with_nulls(truths, either_null(&a.nulls, &b.nulls).as_deref()))
}
