//! The accumulators of plans that the functions of a query need.

use crate::{Function, Functions};
use isotherm_plan::sink::Function as State;

/// The position of the count of a group's rows, which every query has.
pub(crate) const ROWS: usize = 0;

/// The function of each accumulator of a group, and the positions of those that not every query has.
#[derive(Debug, Clone, Default)]
pub(crate) struct Layout {
    pub states: Vec<State>,
    /// The count of the rows without a number. A query has it if any of its functions needs numbers.
    pub skipped: Option<usize>,
    /// A sum of decimals, their moments if it `has_squares`, or those of doubles if it `is_float`. Bounds and quantiles need none.
    pub sums: Option<usize>,
    /// The minimum and the maximum. Doubles are given to them as [ordinals](crate::number::ordinal).
    pub bounds: [Option<usize>; 2],
    pub quantiles: Option<usize>,
    pub distinct: Option<usize>,
    pub digest: Option<usize>,
    /// The number of first bytes of each key that the digest leaves out.
    pub digest_skips: usize,
    pub has_squares: bool,
    pub is_float: bool,
}

impl Layout {
    pub fn new(functions: &Functions, is_float: bool) -> Self {
        let mut states = vec![State::Count];
        let mut add = |is_needed: bool, state| {
            is_needed.then(|| {
                states.push(state);
                states.len() - 1
            })
        };
        let has = |function| functions.any(|own| own == function);
        let (has_numbers, has_squares) =
            (functions.any(Function::is_numeric), has(Function::Stddev));
        let has_sums = has(Function::Sum) || has(Function::Avg) || has_squares;
        let has_quantiles = functions.any(|own| matches!(own, Function::Quantile(_)));
        let digest_skips = functions.iter().find_map(|own| match own {
            Function::Digest(skips) => Some(skips as usize),
            _ => None,
        });
        Self {
            skipped: add(has_numbers, State::Count),
            sums: add(has_sums, if has_squares { State::Stddev } else { State::Sum }),
            bounds: [add(has(Function::Min), State::Min), add(has(Function::Max), State::Max)],
            // One sketch gives all quantiles.
            quantiles: add(has_quantiles, State::ApproxQuantile(0)),
            distinct: add(has(Function::Distinct), State::ApproxCountDistinct),
            digest: add(digest_skips.is_some(), State::Sum),
            digest_skips: digest_skips.unwrap_or(0),
            has_squares,
            is_float,
            states,
        }
    }

    pub fn has_numbers(&self) -> bool {
        self.skipped.is_some()
    }

    /// The accumulators that take each decimal, with their functions.
    pub fn of_decimals(&self) -> impl Iterator<Item = (usize, State)> {
        let [min, max] = self.bounds;
        [self.sums, min, max, self.quantiles].into_iter().flatten().map(|at| (at, self.states[at]))
    }
}
