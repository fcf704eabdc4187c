//! Typed loops for times. A bucket is counted in its own length, so that neighbouring buckets are neighbouring integers.

use super::arithmetic::{multiples, quotients, remainders};
use super::op::Op;
use super::vector::{Integers, Vector};
use crate::batch::Meaning;
use crate::simd;
use crate::value::{DAY, HOUR, MINUTE, SECOND, TimeUnit, Value};

pub(super) fn apply(op: Op, all: &Integers) -> Option<Vector> {
    // For an operation that keeps the order, this holds for all rows then.
    let are_bounds_valid = || {
        [all.bounds.0, all.bounds.1]
            .iter()
            .all(|bound| !op.apply(&[all.meaning.value(*bound)]).is_null())
    };
    let meant_as = |meaning| Integers { meaning, ..all.clone() };
    if let (Op::FromEpoch, Meaning::Scaled(scale @ ..=6)) = (op, all.meaning) {
        return are_bounds_valid().then(|| {
            Vector::Integers(meant_as(Meaning::Time {
                step: 10_i64.pow(6 - scale),
                is_date: false,
            }))
        });
    }
    let (step, is_date) = all.meaning.time()?;
    let counted =
        |length| Some(Integers { meaning: Meaning::Scaled(0), ..in_steps(all, length, false)? });
    Some(Vector::Integers(match op {
        Op::Ordinal | Op::CastTimestamp | Op::OnlyLocalTime => meant_as(all.meaning.ordinal()),
        Op::OnlyDate if is_date => meant_as(Meaning::Time { step, is_date }),
        Op::CastDate | Op::Truncate(TimeUnit::Day) => in_steps(all, DAY, true)?,
        Op::Truncate(TimeUnit::Hour) => in_steps(all, HOUR, false)?,
        Op::Truncate(TimeUnit::Minute) => in_steps(all, MINUTE, false)?,
        Op::Truncate(TimeUnit::Second) => in_steps(all, SECOND, false)?,
        Op::Extract(TimeUnit::Epoch) if step <= SECOND => {
            meant_as(Meaning::Scaled(6 - step.ilog10()))
        }
        Op::Extract(TimeUnit::Epoch) => counted(SECOND)?,
        Op::Extract(TimeUnit::Hour) => remainders(&counted(HOUR)?, 24)?,
        Op::Extract(TimeUnit::Minute) => remainders(&counted(MINUTE)?, 60)?,
        Op::Extract(TimeUnit::Second) => remainders(&counted(SECOND)?, 60)?,
        Op::Extract(_) | Op::Truncate(_) => {
            let days = in_steps(all, DAY, true)?;
            let (codes, firsts) = days.coded()?;
            let of_day =
                |row| op.apply(&[days.get(row).map_or(Value::Null, |day| days.meaning.value(day))]);
            return Some(Vector::Coded(codes, firsts.into_iter().map(of_day).collect()));
        }
        Op::Shift(interval) if are_bounds_valid() => {
            let micros = interval.micros()?;
            let step = if micros % step == 0 { step } else { 1 };
            let (own, added) = (in_steps(all, step, is_date && step == DAY)?, micros / step);
            own.with(
                own.meaning,
                (own.bounds.0 + added, own.bounds.1 + added),
                simd::map(&own.values, move |value| value.wrapping_add(added)),
            )
        }
        _ => return None,
    }))
}

/// The times in other units, rounded down. Of any two steps that occur, one divides the other.
pub(super) fn in_steps(all: &Integers, step: i64, is_date: bool) -> Option<Integers> {
    let ((own, _), meaning) = (all.meaning.time()?, Meaning::Time { step, is_date });
    if own >= step {
        multiples(all, own / step, meaning)
    } else {
        quotients(all, 0, step / own, meaning)
    }
}
