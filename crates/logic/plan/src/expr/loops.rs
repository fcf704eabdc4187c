//! Typed loops for the usual operations. Each returns `None` where only the scalar function is right, or where that finds an ambiguity.

use super::op::Op;
use super::vector::{Integers, Vector, truth};
use super::{arithmetic, comparisons, extreme_loops, time_loops};
use crate::batch::{Column, Meaning};
use crate::simd::{self, pairwise};
use std::borrow::Cow;

/// Whether the result is just this first argument.
pub(super) fn passes_on(op: Op, first: &Vector) -> bool {
    match (op, first) {
        (
            Op::ToNumber | Op::OnlyNumber | Op::CastNumber | Op::Ordinal,
            Vector::Integers(Integers { meaning: Meaning::Scaled(_), .. }) | Vector::Wide(_),
        ) => true,
        (Op::OnlyInteger, Vector::Integers(Integers { meaning: Meaning::Scaled(0), .. })) => true,
        (Op::Coalesce, Vector::Integers(integers)) => integers.nulls.is_none(),
        (Op::Coalesce, Vector::Wide(wide)) => wide.nulls.is_none(),
        (Op::Coalesce, Vector::Stored(stored)) => {
            stored.column.spellings().is_some_and(|all| !all.has_nulls)
        }
        (Op::CastText | Op::CastUuid | Op::Ordinal, Vector::Stored(stored))
            if matches!(*stored.column, Column::Uuids(_)) =>
        {
            true
        }
        (Op::CastText, Vector::Stored(stored)) => stored.column.traits().are_texts,
        _ => false,
    }
}

pub(super) fn apply(op: Op, arguments: &[&Vector], rows: usize) -> Option<Vector> {
    match (op, arguments) {
        (Op::And, _) => Some(connect(arguments, rows, truth::FALSE, truth::TRUE)),
        (Op::Or, _) => Some(connect(arguments, rows, truth::TRUE, truth::FALSE)),
        (Op::Extreme(extreme), _) => extreme_loops::apply(extreme, arguments, rows),
        (Op::Nanoseconds, [all]) if all.has_whole_micros() && all.nulls(rows).is_none() => {
            Some(Vector::Constant(0.into()))
        }
        (Op::Not, [argument]) => {
            let negated = |bits: &u8| {
                (bits & truth::INVALID) | (bits & truth::TRUE) << 1 | (bits & truth::FALSE) >> 1
            };
            Some(Vector::Truths(argument.truths(rows).iter().map(negated).collect()))
        }
        (Op::IsNull, [argument]) => Some(Vector::Truths(
            argument
                .nulls(rows)
                .map_or_else(|| vec![truth::FALSE; rows], |nulls| simd::map(&nulls, truth::of)),
        )),
        (Op::Compare(_) | Op::CompareChecked(_) | Op::CompareTyped(_), [a, b]) => {
            comparisons::apply(op, a, b, rows)
        }
        (Op::Ordinal, [Vector::Stored(stored)]) => stored.converted(),
        (Op::OnlyLocalTime, [Vector::Stored(stored)]) if stored.column.has_offsets() => None,
        (
            Op::Ordinal
            | Op::OnlyDate
            | Op::OnlyLocalTime
            | Op::CastDate
            | Op::CastTimestamp
            | Op::Shift(_)
            | Op::Extract(_)
            | Op::Truncate(_)
            | Op::FromEpoch,
            [argument],
        ) => {
            let Vector::Integers(integers) = &*arithmetic::converted(argument) else { return None };
            time_loops::apply(op, integers)
        }
        _ => arithmetic::apply(op, arguments, rows),
    }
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
