//! The typed loop of `greatest` and `least`.

use super::arithmetic::{aligned, converted, integers, multiples};
use super::extreme::{Extreme, Texts};
use super::vector::{Integers, Vector};
use crate::batch::Meaning;
use crate::simd::pairwise;
use crate::value::{DAY, Value};
use std::borrow::Cow;

pub(super) fn apply(extreme: Extreme, arguments: &[&Vector], rows: usize) -> Option<Vector> {
    let mut all = arguments.iter().map(|argument| operand(argument, extreme.texts, rows));
    let first = all.next()??;
    let best = all.try_fold(first, |best, next| {
        let next = next?;
        let [a, b] = match best.meaning == next.meaning {
            true => [&*best, &*next].map(Cow::Borrowed),
            false => aligned(&best, &next)?,
        };
        Some(Cow::Owned(match extreme.is_least {
            true => combine(&a, &b, i64::min),
            false => combine(&a, &b, i64::max),
        }))
    })?;
    Some(Vector::Integers(best.into_owned()))
}

/// Numbers, dates in days, or instants in microseconds.
fn operand(argument: &Vector, texts: Texts, rows: usize) -> Option<Cow<'_, Integers>> {
    let unit = |is_date| if is_date { DAY } else { 1 };
    let meaning = |is_date| Meaning::Time { step: unit(is_date), is_date };
    let all = match argument {
        Vector::Constant(Value::Time(time)) => {
            let units = time.micros() / unit(time.is_date());
            let (meaning, values) = (meaning(time.is_date()), vec![units; rows]);
            Cow::Owned(Integers { meaning, values, bounds: (units, units), nulls: None })
        }
        Vector::Stored(_) | Vector::Integers(Integers { meaning: Meaning::DateText, .. })
            if texts != Texts::Typed =>
        {
            return None;
        }
        _ if let Cow::Owned(Vector::Integers(all)) = converted(argument) => Cow::Owned(all),
        _ => integers(argument, rows)?,
    };
    let Some((step, is_date)) = all.meaning.time() else { return Some(all) };
    (step % unit(is_date) == 0).then_some(())?;
    multiples(&all, step / unit(is_date), meaning(is_date)).map(Cow::Owned)
}

fn combine(a: &Integers, b: &Integers, better: impl Fn(i64, i64) -> i64 + Copy) -> Integers {
    let mut values = pairwise(&a.values, &b.values, better);
    let mut bounds = (better(a.bounds.0, b.bounds.0), better(a.bounds.1, b.bounds.1));
    for (own, other) in [(a, b), (b, a)] {
        let Some(nulls) = &own.nulls else { continue };
        bounds = (bounds.0.min(other.bounds.0), bounds.1.max(other.bounds.1));
        for ((value, other), is_null) in values.iter_mut().zip(&other.values).zip(nulls) {
            *value = if *is_null { *other } else { *value };
        }
    }
    let nulls = a.nulls.as_ref().zip(b.nulls.as_ref()).map(|(a, b)| pairwise(a, b, |a, b| a & b));
    Integers { meaning: a.meaning, values, bounds, nulls }
}
