//! Final results of aggregates, as text.

use crate::function::{Function, Functions};
use crate::group::Group;
use crate::layout::Layout;
use crate::number::double;
use crate::{Partial, Query};
use isotherm_plan::sink::{Distinct, Groups};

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
    layout: Layout,
    groups: Groups,
    /// The numbers of the remaining groups.
    order: std::vec::IntoIter<u32>,
}

impl Iterator for Finishing {
    type Item = GroupResult;

    fn next(&mut self) -> Option<GroupResult> {
        let group =
            Group { groups: &self.groups, layout: &self.layout, number: self.order.next()? };
        Some(GroupResult {
            name: group.name().map(<[u8]>::to_vec),
            rows: group.rows(),
            skipped: group.skipped(),
            figures: self
                .functions
                .iter()
                .map(|f| (f, figure(f, group).unwrap_or(Figure::None)))
                .collect(),
        })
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
            self.find(None, query, &mut Vec::new()).expect("one group is allowed");
        }
        let mut names = Vec::from_iter(self.names().zip(0_u32..));
        names.sort_unstable_by_key(|(name, _)| *name);
        let order = Vec::from_iter(names.iter().map(|(_, group)| *group));
        let (rows, skipped) = (self.rows(), self.iter(query).map(Group::skipped).sum());
        Finishing {
            rows,
            skipped,
            functions: query.functions.clone(),
            layout: query.layout.clone(),
            groups: self.groups,
            order: order.into_iter(),
        }
    }
}

/// `None` if the group has too few numbers for the function.
fn figure(function: Function, group: Group<'_>) -> Option<Figure> {
    let count = group.numbers();
    let digits = match (function, group.floats()) {
        (Function::Count, _) => group.rows().to_string(),
        (Function::Digest(_), _) => group.digest().to_string(),
        (Function::Distinct, _) => group.distinct().map_or(0, Distinct::estimate).to_string(),
        (Function::Quantile(millionths), _) => {
            return group.quantiles()?.quantile(millionths).map(float);
        }
        (Function::Min | Function::Max, _) => {
            let bound = group.bound(usize::from(function == Function::Max))?;
            if group.layout.is_float {
                return Some(float(double(&bound)));
            }
            bound.to_string()
        }
        (Function::Sum, Some(floats)) => return Some(float(floats.quotient(1))),
        (Function::Avg, Some(floats)) => return Some(float(floats.quotient(count))),
        (Function::Stddev, Some(floats)) => return floats.stddev(count).map(float),
        (Function::Sum, None) => group.sum().to_string(),
        (Function::Avg, None) => group.sum().divided_by(&count.into())?.to_string(),
        (Function::Stddev, None) => group.moments()?.stddev()?.to_string(),
    };
    Some(Figure::Number(digits))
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
