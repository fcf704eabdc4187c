//! Typed loops for the usual operations. Each returns `None` where only the scalar function is right.

use super::op::{Comparison, Op};
use super::vector::{Integers, Vector, truth};
use crate::batch::{IntegerColumn, Meaning};
use crate::simd::{self, pairwise};
use crate::value::{Exact, Rounding, Time, Value};
use std::borrow::Cow;
use std::ops::RangeInclusive;

/// Results with more places go to the scalar function, which knows the range of numbers.
const SCALE_MAX: u32 = 36;

pub(super) fn apply(op: Op, arguments: &[&Vector], rows: usize) -> Option<Vector> {
    match (op, arguments) {
        (Op::And, _) => Some(connect(arguments, rows, truth::FALSE, truth::TRUE)),
        (Op::Or, _) => Some(connect(arguments, rows, truth::TRUE, truth::FALSE)),
        (Op::Not, [argument]) => {
            let negated = |bits: &u8| {
                (bits & truth::INVALID) | (bits & truth::TRUE) << 1 | (bits & truth::FALSE) >> 1
            };
            Some(Vector::Truths(argument.truths(rows).iter().map(negated).collect()))
        }
        (Op::IsNull, [Vector::Integers(integers)]) => Some(Vector::Truths(
            (0..rows).map(|row| truth_bits(integers.get(row).is_none())).collect(),
        )),
        (Op::Compare(comparison), [Vector::Integers(integers), Vector::Constant(constant)]) => {
            let (range, inside) =
                accepted(comparison, constant, integers.meaning, integers.bounds)?;
            let (start, end) = range.into_inner();
            let truths = simd::map(&integers.values, move |value| {
                truth_bits(((start <= value) & (value <= end)) == inside)
            });
            Some(with_nulls(truths, integers.nulls.as_deref()))
        }
        (Op::Compare(comparison), [a, b]) => {
            compare(comparison, &*integers(a, rows)?, &*integers(b, rows)?)
        }
        (Op::Add | Op::Subtract | Op::Multiply, [a, b]) => {
            calculate(op, &*integers(a, rows)?, &*integers(b, rows)?).map(Vector::Integers)
        }
        (Op::Case, _) => choose(arguments, rows).map(Vector::Integers),
        _ => None,
    }
}

#[inline]
fn truth_bits(holds: bool) -> u8 {
    if holds { truth::TRUE } else { truth::FALSE }
}

fn with_nulls(mut truths: Vec<u8>, nulls: Option<&[bool]>) -> Vector {
    for (bits, is_null) in truths.iter_mut().zip(nulls.unwrap_or_default()) {
        *bits = if *is_null { truth::NULL } else { *bits };
    }
    Vector::Truths(truths)
}

fn connect(arguments: &[&Vector], rows: usize, decisive: u8, neutral: u8) -> Vector {
    let mut result =
        arguments.first().map_or_else(|| vec![neutral; rows].into(), |first| first.truths(rows));
    for argument in arguments.iter().skip(1) {
        result = Cow::Owned(pairwise(&result, &argument.truths(rows), move |a, b| {
            simd::choose((a | b) & decisive != 0, decisive, ((a | b) & truth::INVALID) | (a & b))
        }));
    }
    Vector::Truths(result.into_owned())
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
            let units = constant.to_number()?.times(&Exact::new(10_i128.checked_pow(scale)?, 0));
            (
                units.rounded(0, Rounding::Floor).to_i64()?,
                units.rounded(0, Rounding::Ceiling).to_i64()?,
            )
        }
        (Meaning::DateText, Value::Time(time)) => {
            (time.days(), time.days() + i64::from(!time.is_midnight()))
        }
        // Texts of this one form sort as their dates do.
        (Meaning::DateText, Value::Text(text)) => {
            Time::parse_date(text).map(|date| (date.days(), date.days()))?
        }
        (Meaning::DateText, _) => return None,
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
        column.classify(range, truth_bits(inside), truth_bits(!inside)),
        column.nulls(None).as_deref(),
    ))
}

fn integers(vector: &Vector, rows: usize) -> Option<Cow<'_, Integers>> {
    let ((units, scale), nulls) = match vector {
        Vector::Integers(integers) => return Some(Cow::Borrowed(integers)),
        Vector::Constant(Value::Number(number)) => (number.small()?, None),
        Vector::Constant(Value::Null) => ((0, 0), Some(vec![true; rows])),
        _ => return None,
    };
    let units = i64::try_from(units).ok()?;
    Some(Cow::Owned(Integers {
        meaning: Meaning::Scaled(scale),
        values: vec![units; rows],
        bounds: (units, units),
        nulls,
    }))
}

fn scale_of(integers: &Integers) -> Option<u32> {
    match integers.meaning {
        Meaning::Scaled(scale) => Some(scale),
        Meaning::DateText => None,
    }
}

fn rescaled(integers: &Integers, scale: u32) -> Option<Cow<'_, Integers>> {
    let factor = 10_i64.checked_pow(scale - scale_of(integers)?)?;
    if factor == 1 {
        return Some(Cow::Borrowed(integers));
    }
    let bounds = (integers.bounds.0.checked_mul(factor)?, integers.bounds.1.checked_mul(factor)?);
    let values = simd::map(&integers.values, move |value| value.wrapping_mul(factor));
    Some(Cow::Owned(Integers {
        meaning: Meaning::Scaled(scale),
        values,
        bounds,
        nulls: integers.nulls.clone(),
    }))
}

fn aligned<'a>(a: &'a Integers, b: &'a Integers) -> Option<[Cow<'a, Integers>; 2]> {
    let scale = scale_of(a)?.max(scale_of(b)?);
    Some([rescaled(a, scale)?, rescaled(b, scale)?])
}

fn either_null(a: &Integers, b: &Integers) -> Option<Vec<bool>> {
    match (&a.nulls, &b.nulls) {
        (Some(a), Some(b)) => Some(pairwise(a, b, |a, b| a | b)),
        (a, b) => a.as_ref().or(b.as_ref()).cloned(),
    }
}

fn compare(comparison: Comparison, a: &Integers, b: &Integers) -> Option<Vector> {
    let [a, b] = if a.meaning == b.meaning { [a, b].map(Cow::Borrowed) } else { aligned(a, b)? };
    let [less, equal, greater] =
        [-1, 0, 1].map(|sign: i8| truth_bits(comparison.holds(sign.cmp(&0))));
    let truths = pairwise(&a.values, &b.values, move |a, b| {
        simd::choose(a < b, less, simd::choose(a == b, equal, greater))
    });
    Some(with_nulls(truths, either_null(&a, &b).as_deref()))
}

fn calculate(op: Op, a: &Integers, b: &Integers) -> Option<Integers> {
    if op == Op::Multiply {
        let scale = Some(scale_of(a)? + scale_of(b)?).filter(|scale| *scale <= SCALE_MAX)?;
        return combine(a, b, Meaning::Scaled(scale), i64::overflowing_mul);
    }
    let [a, b] = aligned(a, b)?;
    match op {
        Op::Add => combine(&a, &b, a.meaning, i64::overflowing_add),
        _ => combine(&a, &b, a.meaning, i64::overflowing_sub),
    }
}

/// `op` has its extremes at the bounds, so if it does not overflow there, it does nowhere.
fn combine(
    a: &Integers,
    b: &Integers,
    meaning: Meaning,
    op: impl Fn(i64, i64) -> (i64, bool),
) -> Option<Integers> {
    let ((a_min, a_max), (b_min, b_max)) = (a.bounds, b.bounds);
    let corners = [op(a_min, b_min), op(a_min, b_max), op(a_max, b_min), op(a_max, b_max)];
    if corners.iter().any(|(_, overflows)| *overflows) {
        return None;
    }
    let bounds = (corners.iter().min()?.0, corners.iter().max()?.0);
    Some(Integers {
        meaning,
        values: pairwise(&a.values, &b.values, |a, b| op(a, b).0),
        bounds,
        nulls: either_null(a, b),
    })
}

/// `CASE` whose results are numbers. Earlier branches overwrite later ones.
fn choose(arguments: &[&Vector], rows: usize) -> Option<Integers> {
    let (branches, otherwise) = arguments.as_chunks();
    branches.iter().try_rfold(
        integers(otherwise[0], rows)?.into_owned(),
        |otherwise, [condition, result]| {
            let (truths, result) = (condition.truths(rows), integers(result, rows)?);
            let [a, b] =
                aligned(&result, &otherwise).filter(|_| !truths.contains(&truth::INVALID))?;
            let values = truths
                .iter()
                .zip(a.values.iter().zip(&b.values))
                .map(|(bits, (a, b))| if *bits == truth::TRUE { *a } else { *b });
            let is_null =
                |row: usize| if truths[row] == truth::TRUE { &a } else { &b }.get(row).is_none();
            Some(Integers {
                meaning: a.meaning,
                values: values.collect(),
                bounds: (a.bounds.0.min(b.bounds.0), a.bounds.1.max(b.bounds.1)),
                nulls: (a.nulls.is_some() || b.nulls.is_some())
                    .then(|| (0..rows).map(is_null).collect()),
            })
        },
    )
}
