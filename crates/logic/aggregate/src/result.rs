//! Final results of aggregates, as text.

use crate::big_decimal::BigDecimal;
use crate::function::{Function, Functions};
use crate::numbers::{Kind, Numbers};
use crate::partial::Group;
use crate::{Partial, Query, ratio};
use isotherm_plan::value::digits::{format, format_digits, quotient, stddev, variance};
use num_bigint::BigInt;

/// Result of an aggregate.
#[derive(Debug, Clone, PartialEq)]
pub struct AggregateResult {
    /// Rows that the condition accepted.
    pub rows: u64,
    /// Accepted rows that lack the number which a function needs: its field is missing or null, or has `try:` and another value.
    pub skipped: u64,
    /// The groups: `null` first, then by name. If rows are not grouped, a single one without a name.
    pub groups: Vec<GroupResult>,
}

/// Result of one group.
#[derive(Debug, Clone, PartialEq)]
pub struct GroupResult {
    /// `None` is the group `null`.
    pub name: Option<Vec<u8>>,
    /// Number of rows in the group.
    pub rows: u64,
    /// The same as [`AggregateResult::skipped`], for the rows of the group.
    pub skipped: u64,
    /// Result of each function.
    pub figures: Vec<(Function, Figure)>,
}

/// Result of one function.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Figure {
    /// There are no values.
    None,
    /// Decimal digits, exact unless the function is approximate. With an exponent where there would be many
    /// zeros.
    Number(String),
    /// `NaN`, `Infinity` or `-Infinity`.
    Special(&'static str),
}

/// A result whose groups are computed one by one, in order. All of them together would take several times the
/// memory of the partial.
pub struct Finishing {
    /// As in [`AggregateResult`].
    pub rows: u64,
    /// As in [`AggregateResult`].
    pub skipped: u64,
    functions: Functions,
    groups: std::vec::IntoIter<Group>,
}

impl Iterator for Finishing {
    type Item = GroupResult;

    fn next(&mut self) -> Option<GroupResult> {
        self.groups.next().map(|group| finish(&group, &self.functions))
    }
}

impl Partial {
    /// Computes the final result.
    pub fn finish(self, query: &Query) -> AggregateResult {
        let groups = self.finish_by_group(query);
        AggregateResult { rows: groups.rows, skipped: groups.skipped, groups: groups.collect() }
    }

    /// Computes the final result group by group.
    pub fn finish_by_group(mut self, query: &Query) -> Finishing {
        if !query.is_grouped() && self.groups() == 0 {
            let needs = crate::numbers::Needs::of(query);
            self.find(None, needs, 1).expect("room for one");
        }
        // Groups are large, and this moves each only once.
        self.groups.sort_by_cached_key(|group| group.name.clone());
        Finishing {
            rows: self.groups.iter().map(|g| g.rows).sum(),
            skipped: self.groups.iter().map(|g| g.skipped).sum(),
            functions: query.functions.clone(),
            groups: self.groups.into_iter(),
        }
    }
}

fn finish(group: &Group, functions: &Functions) -> GroupResult {
    let figure = |function| match (function, &group.numbers, &group.distinct) {
        (Function::Count, ..) => Figure::Number(group.rows.to_string()),
        (Function::Digest(_), ..) => Figure::Number(group.digest.to_string()),
        (Function::Distinct, _, Some(distinct)) => Figure::Number(distinct.estimate().to_string()),
        (_, Some(numbers), _) => number(function, numbers),
        _ => Figure::None,
    };
    GroupResult {
        name: group.name.clone(),
        rows: group.rows,
        skipped: group.skipped,
        figures: functions.iter().map(|f| (f, figure(f))).collect(),
    }
}

fn number(function: Function, numbers: &Numbers) -> Figure {
    if numbers.count == 0 {
        // An empty sum is 0.
        return if function == Function::Sum {
            Figure::Number("0".to_owned())
        } else {
            Figure::None
        };
    }
    if let Function::Quantile(millionths) = function {
        let quantile = numbers.quantiles.as_ref().and_then(|q| q.quantile(millionths));
        return quantile.map_or(Figure::None, float);
    }
    let n = BigInt::from(numbers.count);
    match &numbers.kind {
        Kind::Decimal { .. } => decimal(function, numbers, &n).map_or(Figure::None, Figure::Number),
        Kind::Float { sum, squares, min, max, infinite } => match function {
            Function::Min => float(*min),
            Function::Max => float(*max),
            Function::Stddev if numbers.count == 1 => Figure::None,
            Function::Sum | Function::Avg if *infinite != [0, 0] => match infinite {
                [_, 0] => float(f64::NEG_INFINITY),
                [0, _] => float(f64::INFINITY),
                _ => float(f64::NAN),
            },
            Function::Sum => float(sum.to_f64()),
            Function::Avg => {
                let (sum, exponent) = sum.exact();
                float(ratio::round(&sum, &n, exponent))
            }
            _ if *infinite != [0, 0] => float(f64::NAN),
            _ => {
                let Some(squares) = squares else { return Figure::None };
                // The squared sum has the same unit as the sum of squares.
                let ((sum, _), (squares, exponent)) = (sum.exact(), squares.exact());
                let (numerator, denominator) = variance(&n, &sum, squares);
                float(ratio::round_root(&numerator, &denominator, exponent))
            }
        },
    }
}

/// Result of a function of `n` decimals, at least one; `None` for the standard deviation of a single one.
fn decimal(function: Function, numbers: &Numbers, n: &BigInt) -> Option<String> {
    // The usual case needs no large integers, which allocate.
    match (function, &numbers.kind) {
        (Function::Min, Kind::Decimal { min: bound, wide: None, .. })
        | (Function::Max, Kind::Decimal { max: bound, wide: None, .. }) => {
            return Some(crate::Decimal(*bound).to_string());
        }
        (Function::Sum, Kind::Decimal { sum, wide: None, .. }) if let Some(sum) = sum.small() => {
            return Some(sum.to_string());
        }
        _ => {}
    }
    let bounds = || numbers.decimal_bounds().expect("there are numbers");
    let (sum, squares, exponent) = match function {
        Function::Min => return Some(shown(&bounds().0)),
        Function::Max => return Some(shown(&bounds().1)),
        _ => numbers.decimal_sums().expect("these are decimals"),
    };
    let (units, exponent) = match function {
        Function::Sum => (sum, exponent),
        Function::Avg => quotient(&sum, n, exponent),
        _ if numbers.count == 1 => return None,
        _ => stddev(n, &sum, squares?, exponent),
    };
    Some(format(&units, exponent))
}

fn shown(value: &BigDecimal) -> String {
    let digits: String = value.digits().iter().map(|digit| char::from(digit + b'0')).collect();
    format_digits(&digits, value.exponent(), value.is_negative())
}

fn float(value: f64) -> Figure {
    if value.is_nan() {
        Figure::Special("NaN")
    } else if value.is_infinite() {
        Figure::Special(if value > 0.0 { "Infinity" } else { "-Infinity" })
    } else if value != 0.0 && !(1e-7..1e21).contains(&value.abs()) {
        // The shortest digits that are parsed as the same double.
        Figure::Number(format!("{value:e}"))
    } else {
        Figure::Number(format!("{value}"))
    }
}
