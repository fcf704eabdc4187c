//! Typed loops that compute with numbers.

use super::op::Op;
use super::vector::{Integers, Vector, Wide, truth};
use crate::batch::{DecimalColumn, Meaning};
use crate::simd::{self, pairwise};
use crate::value::{Exact, POWERS, Rounding, Value};
use std::borrow::Cow;

/// Results with more places go to the scalar function, which knows the range of numbers.
const SCALE_MAX: u32 = 36;

pub(super) fn apply(op: Op, arguments: &[&Vector], rows: usize) -> Option<Vector> {
    Some(Vector::Integers(match (op, arguments) {
        (Op::ToNumber | Op::OnlyNumber | Op::CastNumber, [Vector::Stored(stored)]) => {
            return stored.converted().filter(|all| {
                !matches!(all, Vector::Integers(Integers { meaning: Meaning::Time { .. }, .. }))
            });
        }
        (Op::Add | Op::Subtract | Op::Multiply, [a, b]) => {
            let (a, b) = (converted(a), converted(b));
            let narrow = || {
                calculate(op, &*integers(&a, rows)?, &*integers(&b, rows)?).map(Vector::Integers)
            };
            return narrow().or_else(|| {
                calculate_wide(op, &*wide(&a, rows)?, &*wide(&b, rows)?).map(Vector::Wide)
            });
        }
        (Op::Divide, [a, Vector::Constant(Value::Number(divisor))]) => {
            // Such as 100, by which every quotient is exact.
            let one = Exact::new(1, 0);
            let inverse = Exact::parse(one.divided_by(divisor)?.to_string().as_bytes())
                .filter(|inverse| inverse.times(divisor) == one)?;
            let inverse = Vector::Constant(Value::Number(inverse));
            let product = calculate(
                Op::Multiply,
                &*integers(&converted(a), rows)?,
                &*integers(&inverse, rows)?,
            );
            product.filter(|product| matches!(product.meaning, Meaning::Scaled(..=18)))?
        }
        (Op::Remainder, [a, b @ Vector::Constant(Value::Number(_))]) => {
            let a = converted(a);
            let (a, b) = (integers(&a, rows)?, integers(b, 1)?);
            let [a, b] = aligned(&a, &b).filter(|[a, b]| a.bounds.0 >= 0 && b.bounds.0 > 0)?;
            remainders(&a, b.bounds.0)?
        }
        (Op::Round(rounding), [a, Vector::Constant(places)]) => {
            rounded_quotient(a, &Exact::new(1, 0), places, rounding)?
        }
        (Op::Within, [Vector::Integers(all), Vector::Constant(low), Vector::Constant(high)]) => {
            let fits =
                |bound| !op.apply(&[all.meaning.value(bound), low.clone(), high.clone()]).is_null();
            (fits(all.bounds.0) && fits(all.bounds.1)).then(|| all.clone())?
        }
        (Op::Coalesce, [first @ Vector::Integers(Integers { nulls: Some(nulls), .. }), second]) => {
            choose(&[&Vector::Truths(simd::map(nulls, truth::of)), second, first], rows)?
        }
        // That is how an aggregate gets its `FILTER`.
        (Op::Case, [condition, Vector::Wide(result), Vector::Constant(Value::Null)]) => {
            let truths =
                Some(condition.truths(rows)).filter(|truths| !truths.contains(&truth::INVALID))?;
            let nulls =
                (0..rows).map(|row| truths[row] != truth::TRUE || result.get(row).is_none());
            return Some(Vector::Wide(Wide { nulls: Some(nulls.collect()), ..result.clone() }));
        }
        (Op::Case, _) => choose(arguments, rows)?,
        _ => return None,
    }))
}

/// The numbers or instants that stored texts spell, or else the vector itself.
pub(super) fn converted(vector: &Vector) -> Cow<'_, Vector> {
    match vector {
        Vector::Stored(stored) if let Some(converted) = stored.converted() => Cow::Owned(converted),
        _ => Cow::Borrowed(vector),
    }
}

/// `round(dividend / divisor, places)` in one step.
pub(super) fn rounded_quotient(
    dividend: &Vector,
    divisor: &Exact,
    places: &Value,
    rounding: Rounding,
) -> Option<Integers> {
    let Vector::Integers(all) = &*converted(dividend) else { return None };
    let (places, (units, own_scale)) =
        (u8::try_from(places.to_number()?.to_i64()?).ok()?.into(), divisor.small()?);
    let scale = scale_of(all)?.max(own_scale + places);
    // Below this, a quotient is too far from the next result for its own rounding to 18 places to matter.
    let finest = units
        .checked_mul(*POWERS.get((scale - own_scale) as usize)?)
        .filter(|finest| (1..POWERS[17]).contains(finest))?;
    let (all, divisor) = (rescaled(all, scale)?, (finest / POWERS[places as usize]) as i64);
    let added = match rounding {
        Rounding::Floor => 0,
        Rounding::Ceiling => divisor - 1,
        Rounding::Nearest if all.bounds.0 >= 0 || divisor == 1 => divisor / 2,
        Rounding::Nearest => return None,
    };
    quotients(&all, added, divisor, Meaning::Scaled(places))
}

/// `floor((x + added) / divisor)` for a positive divisor. It multiplies by the inverse, which is several times quicker.
pub(super) fn quotients(
    all: &Integers,
    added: i64,
    divisor: i64,
    meaning: Meaning,
) -> Option<Integers> {
    let (low, high) = (
        all.bounds.0.checked_add(added)?.div_euclid(divisor),
        all.bounds.1.checked_add(added)?.div_euclid(divisor),
    );
    let (origin, divisor) = (low.checked_mul(divisor)?.checked_sub(added)?, divisor.unsigned_abs());
    let inverse = u128::from(u64::MAX / divisor);
    let quotient = move |value: &i64| {
        let distance = value.wrapping_sub(origin) as u64;
        // At most one too small.
        let near = (u128::from(distance).wrapping_mul(inverse) >> 64) as u64;
        let lacks_one = distance.wrapping_sub(near.wrapping_mul(divisor)) >= divisor;
        low.wrapping_add(near as i64).wrapping_add(lacks_one.into())
    };
    let values = if low == high {
        vec![low; all.values.len()]
    } else {
        all.values.iter().map(quotient).collect()
    };
    Some(all.with(meaning, (low, high), values))
}

/// What [`quotients`] leaves, which is never negative.
pub(super) fn remainders(all: &Integers, divisor: i64) -> Option<Integers> {
    let whole = quotients(all, 0, divisor, all.meaning)?;
    let values = pairwise(&all.values, &whole.values, move |value, whole| {
        value.wrapping_sub(whole.wrapping_mul(divisor))
    });
    Some(all.with(all.meaning, (0, divisor - 1), values))
}

/// The products with a positive factor.
pub(super) fn multiples(all: &Integers, factor: i64, meaning: Meaning) -> Option<Integers> {
    let bounds = (all.bounds.0.checked_mul(factor)?, all.bounds.1.checked_mul(factor)?);
    Some(all.with(meaning, bounds, simd::map(&all.values, move |value| value.wrapping_mul(factor))))
}

fn wide(vector: &Vector, rows: usize) -> Option<Cow<'_, Wide>> {
    if let Vector::Wide(wide) = vector {
        return Some(Cow::Borrowed(wide));
    }
    let narrow = integers(vector, rows)?;
    Some(Cow::Owned(Wide {
        scale: scale_of(&narrow)?,
        units: simd::map(&narrow.values, i128::from),
        nulls: narrow.nulls.clone(),
    }))
}

fn calculate_wide(op: Op, a: &Wide, b: &Wide) -> Option<Wide> {
    let scale = Some(if op == Op::Multiply { a.scale + b.scale } else { a.scale.max(b.scale) })
        .filter(|scale| *scale <= SCALE_MAX)?;
    let factors = [a, b].map(|side| POWERS[(scale - side.scale) as usize]);
    let result = |(a, b): (&i128, &i128)| {
        let units = match op {
            Op::Multiply => a.checked_mul(*b),
            Op::Add => a.checked_mul(factors[0])?.checked_add(b.checked_mul(factors[1])?),
            _ => a.checked_mul(factors[0])?.checked_sub(b.checked_mul(factors[1])?),
        };
        units.filter(|units| units.unsigned_abs() < DecimalColumn::UNITS_END)
    };
    Some(Wide {
        units: a.units.iter().zip(&b.units).map(result).collect::<Option<_>>()?,
        scale,
        nulls: either_null(&a.nulls, &b.nulls),
    })
}

pub(super) fn integers(vector: &Vector, rows: usize) -> Option<Cow<'_, Integers>> {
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
        Meaning::DateText | Meaning::Time { .. } => None,
    }
}

fn rescaled(integers: &Integers, scale: u32) -> Option<Cow<'_, Integers>> {
    let factor = 10_i64.checked_pow(scale - scale_of(integers)?)?;
    if factor == 1 {
        return Some(Cow::Borrowed(integers));
    }
    multiples(integers, factor, Meaning::Scaled(scale)).map(Cow::Owned)
}

pub(super) fn aligned<'a>(a: &'a Integers, b: &'a Integers) -> Option<[Cow<'a, Integers>; 2]> {
    let scale = scale_of(a)?.max(scale_of(b)?);
    Some([rescaled(a, scale)?, rescaled(b, scale)?])
}

pub(super) fn either_null(a: &Option<Vec<bool>>, b: &Option<Vec<bool>>) -> Option<Vec<bool>> {
    match (a, b) {
        (Some(a), Some(b)) => Some(pairwise(a, b, |a, b| a | b)),
        (a, b) => a.as_ref().or(b.as_ref()).cloned(),
    }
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
pub(super) fn combine(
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
        nulls: either_null(&a.nulls, &b.nulls),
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
