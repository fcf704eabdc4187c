//! Typed loops for zones, buckets and the other [`TimeOp`]s.

use super::arithmetic::{combine, converted, either_null, integers, multiples, quotients};
use super::op::Op;
use super::time_loops::in_steps;
use super::time_op::TimeOp;
use super::vector::{Integers, Vector};
use crate::batch::Meaning;
use crate::simd;
use crate::value::{
    Conversion, DAY, HOUR, Interval, MINUTE, SECOND, Time, Value, Zones, time_text,
};
use indexmap::IndexSet;
use std::borrow::Cow;

/// The texts of longer formats are left to the scalar function, whose work is counted.
const FORMAT_BYTES_MAX: usize = 32;

pub(super) fn apply(
    op: TimeOp,
    arguments: &[&Vector],
    rows: usize,
    zones: Option<&Zones>,
) -> Option<Vector> {
    let [first, second] = *arguments else { return None };
    let all = times(first, rows)?;
    let once_per = |step: i64, constant: &Value| {
        let starts = in_steps(&all, step, false)?;
        let ((codes, firsts), starts) = (starts.coded()?, Vector::Integers(starts));
        let result = |row| Op::Time(op).apply(&[starts.get(row).into_owned(), constant.clone()]);
        Some(Vector::Coded(codes, firsts.into_iter().map(result).collect()))
    };
    let result = match (op, second) {
        (TimeOp::Zoned(conversion), _) => {
            zoned(conversion, &all, second, zones.unwrap_or(Zones::bundled()))?
        }
        (TimeOp::Bucket(width), Vector::Constant(origin)) => match width.micros() {
            Some(width) => buckets(&all, width, origin.to_time()?.micros())?,
            None => return once_per(DAY, origin),
        },
        (TimeOp::Format, Vector::Constant(format @ Value::Text(text)))
            if text.len() <= FORMAT_BYTES_MAX =>
        {
            return once_per(time_text::resolution(text), format);
        }
        (TimeOp::ShiftBy(unit), _) => shifted(&all, unit, &*integers(&converted(second), rows)?)?,
        (TimeOp::EpochOfDifference, _) => {
            let other = times(second, rows)?;
            let step = all.meaning.time()?.0.min(other.meaning.time()?.0).min(SECOND);
            let (a, b) = (refined(&all, step)?, refined(&other, step)?);
            return combine(&a, &b, Meaning::Scaled(6 - step.ilog10()), i64::overflowing_sub)
                .map(Vector::Integers);
        }
        _ => return None,
    };
    let (step, _) = result.meaning.time()?;
    let is_time = |bound: i64| bound.checked_mul(step).and_then(Time::of_micros).is_some();
    (is_time(result.bounds.0) && is_time(result.bounds.1)).then_some(Vector::Integers(result))
}

/// The values as integers, if all are dates or all are timestamps.
fn times(vector: &Vector, rows: usize) -> Option<Cow<'_, Integers>> {
    let (codes, values) = match vector {
        Vector::Integers(all) => return Some(Cow::Borrowed(all)),
        Vector::Stored(stored) if let Some(Vector::Integers(all)) = stored.converted() => {
            return Some(Cow::Owned(all));
        }
        Vector::Constant(value) => (Cow::from(vec![0; rows]), std::slice::from_ref(value)),
        Vector::Coded(codes, values) => (Cow::from(codes), &values[..]),
        _ => return None,
    };
    let first = values.iter().find_map(Value::to_time)?;
    let (is_date, step) = (first.is_date(), if first.is_date() { DAY } else { 1 });
    let integer = |value: &Value| {
        let time = if *value == Value::Null { first } else { value.to_time()? };
        (time.is_date() == is_date).then_some(time.micros() / step)
    };
    let each: Vec<i64> = values.iter().map(integer).collect::<Option<_>>()?;
    Some(Cow::Owned(Integers {
        meaning: Meaning::Time { step, is_date },
        bounds: (*each.iter().min()?, *each.iter().max()?),
        values: codes.iter().map(|code| each[usize::from(*code)]).collect(),
        nulls: vector.nulls(rows).map(Cow::into_owned),
    }))
}

/// The times in a step that is no longer than their own.
fn refined(all: &Integers, step: i64) -> Option<Cow<'_, Integers>> {
    if all.meaning.time()?.0 == step {
        return Some(Cow::Borrowed(all));
    }
    in_steps(all, step, false).map(Cow::Owned)
}

fn buckets(all: &Integers, width: i64, origin: i64) -> Option<Integers> {
    let origin = origin.checked_rem_euclid(width).filter(|_| width > 0)?;
    let divides = |step: &i64| width % step == 0 && origin % step == 0;
    let step = [DAY, HOUR, MINUTE, SECOND, 1].into_iter().find(divides)?;
    let (fine, meaning) =
        (all.meaning.time()?.0.min(step), Meaning::Time { step, is_date: step == DAY });
    let mut all = quotients(&*refined(all, fine)?, -origin / fine, width / fine, meaning)?;
    let (width, origin) = (width / step, origin / step);
    let start = |number: i64| number.checked_mul(width)?.checked_add(origin);
    all.bounds = (start(all.bounds.0)?, start(all.bounds.1)?);
    if width > 1 {
        all.values.iter_mut().for_each(|own| *own = own.wrapping_mul(width).wrapping_add(origin));
    }
    Some(all)
}

fn shifted(all: &Integers, unit: Interval, counts: &Integers) -> Option<Integers> {
    let Meaning::Scaled(scale) = counts.meaning else { return None };
    let (micros, power) = (unit.micros()?, 10_i64.checked_pow(scale)?);
    let is_date = all.meaning.time()?.1 && unit.has_whole_days();
    let step = if is_date { DAY } else { 1 };
    let (meaning, divisor) = (Meaning::Time { step, is_date }, power.checked_mul(step)?);
    let factor = (micros % divisor == 0).then_some(micros.checked_abs()? / divisor)?;
    let (all, lengths) = (refined(all, step)?, multiples(counts, factor, meaning)?);
    match micros < 0 {
        true => combine(&all, &lengths, meaning, i64::overflowing_sub),
        false => combine(&all, &lengths, meaning, i64::overflowing_add),
    }
}

/// Asks each zone once for its changes between the bounds of the times. A row then needs a comparison and an addition.
fn zoned(
    conversion: Conversion,
    all: &Integers,
    names: &Vector,
    zones: &Zones,
) -> Option<Integers> {
    let (step, names) = (all.meaning.time()?.0.min(SECOND), names.loaded());
    let all = refined(all, step)?;
    let (codes, different): (Cow<'_, [u16]>, Vec<&Value>) = match names {
        Vector::Constant(name) => (vec![0; all.values.len()].into(), vec![name]),
        Vector::Coded(codes, names) => (codes.into(), names.iter().collect()),
        Vector::Values(names) => {
            let mut known = IndexSet::<_, foldhash::fast::RandomState>::default();
            let codes = names.iter().map(|name| known.insert_full(name).0 as u16).collect();
            (codes, known.into_iter().collect())
        }
        _ => return None,
    };
    let shifts = |name: &Value| match name {
        Value::Null => Some(vec![(0, 0)]),
        Value::Text(name) => {
            zones.get(name)?.shifts(conversion, (all.bounds.0 * step, all.bounds.1 * step))
        }
        _ => None,
    };
    let mut shifts: Vec<Vec<(i64, i64)>> =
        different.into_iter().map(shifts).collect::<Option<_>>()?;
    shifts.iter_mut().flatten().for_each(|own| *own = (own.0 / step, own.1 / step));
    let amounts = || shifts.iter().flatten().map(|(_, amount)| *amount);
    Some(Integers {
        meaning: Meaning::Time { step, is_date: false },
        bounds: (all.bounds.0 + amounts().min()?, all.bounds.1 + amounts().max()?),
        values: add_shifts(&all.values, &codes, &shifts),
        nulls: either_null(&all.nulls, &names.nulls(codes.len()).map(Cow::into_owned)),
    })
}

fn add_shifts(times: &[i64], codes: &[u16], shifts: &[Vec<(i64, i64)>]) -> Vec<i64> {
    let rows = times.iter().zip(codes).map(|(time, code)| (*time, usize::from(*code)));
    if shifts.iter().any(|own| own.len() > 2) {
        let amount = |time, own: &[(i64, i64)]| own[own[1..].partition_point(|at| at.0 <= time)].1;
        return rows.map(|(time, zone)| time.wrapping_add(amount(time, &shifts[zone]))).collect();
    }
    let add = |time: i64, (before, (change, after)): (i64, (i64, i64))| {
        time.wrapping_add(std::hint::select_unpredictable(time < change, before, after))
    };
    match Vec::from_iter(shifts.iter().map(|own| (own[0].1, own[own.len() - 1])))[..] {
        [only] => simd::map(times, move |time| add(time, only)),
        ref each => rows.map(|(time, zone)| add(time, each[zone])).collect(),
    }
}
