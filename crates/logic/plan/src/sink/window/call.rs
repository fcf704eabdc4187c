//! What a call with `OVER` asks for.

use crate::sink::function::Function;
use crate::value::tuple::Direction;
use crate::value::{Exact, Interval};
use std::num::NonZeroU64;

/// A function of a row and its partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[allow(missing_docs)]
pub enum WindowFunction {
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumeDist,
    Ntile(NonZeroU64),
    /// The first argument in the row at this offset. Beyond the partition it is the second argument, or else null.
    Lead(i64),
    NthValue(NonZeroU64),
    LastValue,
    Aggregate(Function),
}

/// The first or the last row of a frame, as seen from the current row.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Edge {
    /// The edge of the partition.
    Unbounded,
    /// This number of rows later.
    Rows(i64),
    /// This number of groups of peers later.
    Groups(i64),
    /// Where the one sort key, which is a number or null, is larger by this.
    Number(Exact),
    /// The same for a timestamp.
    Time {
        /// What is added to the key.
        by: Interval,
        /// Tells at which end the edge lies if the sum is out of range.
        precedes: bool,
    },
}

/// A call without its operands. Those are its arguments, the keys of its partitions, and its sort keys, in this order.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Window {
    /// What is computed.
    pub function: WindowFunction,
    /// Number of expressions in `PARTITION BY`.
    pub partition_keys: usize,
    /// One for each sort key.
    pub directions: Vec<Direction>,
    /// Ranks and [`WindowFunction::Lead`] ignore it.
    pub frame: [Edge; 2],
}

impl Window {
    /// The three kinds of its operands.
    pub fn split<'a, T>(&self, operands: &'a [T]) -> [&'a [T]; 3] {
        let (others, order) = operands.split_at(operands.len() - self.directions.len());
        let (arguments, partition) = others.split_at(others.len() - self.partition_keys);
        [arguments, partition, order]
    }
}

impl WindowFunction {
    /// `None` if windows do not have this aggregate.
    pub fn of_aggregate(function: Function) -> Option<Self> {
        use Function as F;
        let keeps_values = matches!(
            function,
            F::CountSet
                | F::Median
                | F::Statistic(_)
                | F::ApproxCountDistinct
                | F::ApproxQuantile(_)
        );
        (keeps_values || has_small_state(function)).then_some(Self::Aggregate(function))
    }

    /// Whether its results are values of its arguments.
    pub fn passes_values_on(self) -> bool {
        match self {
            Self::Aggregate(function) => function.sorts(),
            _ => matches!(self, Self::Lead(_) | Self::NthValue(_) | Self::LastValue),
        }
    }
}

/// Whether its state is cheap enough to be copied for each row.
pub(super) fn has_small_state(function: Function) -> bool {
    use Function as F;
    matches!(function, F::Count | F::Sum | F::Stddev | F::Min | F::Max | F::MinTyped | F::MaxTyped)
}
