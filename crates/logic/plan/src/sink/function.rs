//! Aggregate functions, as plans name them.

use super::occurrences::{Measure, Statistic};
use super::winners::Choice;
use crate::expr::{Expr, ExprId, Op, Program};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;

/// An aggregate function. All leave out nulls. Plans contain the position of a variant, so new ones go to the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum Function {
    Count,
    Sum,
    /// Of the group's numbers if it has any; its other values are then invalid.
    Min,
    Max,
    /// Of a sample.
    Stddev,
    CountDistinct,
    Median,
    ApproxCountDistinct,
    /// In millionths.
    ApproxQuantile(u32),
    /// Like `Min`, but values are compared by their [ordinals](crate::value::Value::ordinal) first.
    MinTyped,
    MaxTyped,
    /// Like `CountDistinct`, with a smaller and quicker state.
    CountSet,
    /// Of an [`Op::Pair`]: the second value of the row that has the best first one.
    Choice(Choice),
    Statistic(Statistic),
    /// The state of a [`Sink::Firsts`](crate::Sink::Firsts), which takes rows and no values.
    FirstRow,
}

impl Function {
    /// The same function without the reading of texts as numbers or times, and without the check of spellings.
    pub fn untyped(self) -> Self {
        match self {
            Self::MinTyped => Self::Min,
            Self::MaxTyped => Self::Max,
            Self::CountSet => Self::CountDistinct,
            other => other,
        }
    }

    /// The same function, which orders texts by their bytes.
    pub fn by_bytes(self) -> Self {
        match self {
            Self::MinTyped | Self::MaxTyped => self.untyped(),
            Self::Choice(choice) => Self::Choice(Choice { is_typed: false, ..choice }),
            Self::Statistic(own @ Statistic { measure: Measure::DiscreteTyped(at), .. }) => {
                Self::Statistic(Statistic { measure: Measure::Discrete(at), ..own })
            }
            other => other,
        }
    }

    /// Whether it puts values of any type in order, and returns one unchanged.
    pub fn sorts(self) -> bool {
        matches!(
            self.by_bytes(),
            Self::Min
                | Self::Max
                | Self::Choice(_)
                | Self::Statistic(Statistic { measure: Measure::Discrete(_), .. })
        )
    }

    /// The position of the aggregate whose state gives its result, if that is another.
    pub(crate) fn keeper(self) -> Option<usize> {
        if let Self::Statistic(own) = self { own.keeper.map(usize::from) } else { None }
    }

    /// Whether it returns the least or the greatest value.
    pub fn is_extreme(self) -> bool {
        matches!(self.untyped(), Self::Min | Self::Max)
    }

    pub(super) fn is_min(self) -> bool {
        self.untyped() == Self::Min
    }
}

/// A function of an expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[allow(missing_docs)]
pub struct Aggregate {
    pub function: Function,
    pub argument: ExprId,
}

impl From<Aggregate> for Function {
    fn from(aggregate: Aggregate) -> Self {
        aggregate.function
    }
}

impl Aggregate {
    /// Lets several percentiles of one expression keep its values once.
    pub fn share_values(all: &mut [Self]) {
        let medians = (0..=u16::MAX).zip(&*all).filter(|(_, one)| one.function == Function::Median);
        let mut keepers: HashMap<_, _> = medians.map(|(at, one)| (one.argument, at)).collect();
        for (at, one) in (0..=u16::MAX).zip(all) {
            if let Function::Statistic(own) = &mut one.function {
                own.keeper =
                    Some(*keepers.entry(one.argument).or_insert(at)).filter(|keeper| *keeper != at);
            }
        }
    }

    /// Its argument, or the two parts of that, so that a fold never has to make the pair. Only the first can be sorted.
    pub(crate) fn operands<'a>(&'a self, program: &'a Program) -> &'a [ExprId] {
        match (self.function, program.0.get(self.argument)) {
            (Function::Choice(_), Some(Expr::Call(Op::Pair, pair))) => pair,
            _ => std::slice::from_ref(&self.argument),
        }
    }
}
