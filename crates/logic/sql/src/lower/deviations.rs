//! Variances and the standard deviation of a population. They are computed from a count and two exact sums, which older nodes know too.

use super::state::Lowering;
use crate::graph::{Node, NodeId};
use crate::kinds;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::sink::Function;
use isotherm_plan::value::Value;

/// A measure of how far numbers lie from their mean.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Deviation {
    SampleVariance,
    Variance,
    Standard,
}

impl Deviation {
    pub fn named(name: &str) -> Option<Self> {
        Some(match name {
            "variance" | "var_samp" => Self::SampleVariance,
            "var_pop" => Self::Variance,
            "stddev_pop" => Self::Standard,
            _ => return None,
        })
    }
}

impl Lowering {
    /// Computes a deviation of the values of `number`. It is null without values, and for a sample also with only one.
    pub(super) fn deviation(&mut self, deviation: Deviation, number: NodeId) -> NodeId {
        let graph = &mut self.graph;
        let square = graph.call(Op::Multiply, &[number, number]);
        let square = graph.label_like(square, number);
        let [count, sum, squares] =
            [(Function::Count, number), (Function::Sum, number), (Function::Sum, square)]
                .map(|(function, argument)| graph.add(Node::Aggregate(function, argument)));
        let sides =
            [graph.call(Op::Multiply, &[count, squares]), graph.call(Op::Multiply, &[sum, sum])];
        let spread = graph.call(Op::Subtract, &sides);
        let lost = graph.literal(u64::from(deviation == Deviation::SampleVariance));
        let freedom = graph.call(Op::Subtract, &[count, lost]);
        let sides = match deviation {
            Deviation::Standard => [graph.call(Op::Root, &[spread]), count],
            _ => [spread, graph.call(Op::Multiply, &[count, freedom])],
        };
        let cases = [
            graph.call(Op::Compare(Comparison::Greater), &[count, lost]),
            graph.call(Op::Divide, &sides),
            graph.literal(Value::Null),
        ];
        let (id, kind) = (graph.call(Op::Case, &cases), kinds::fractional(graph.type_of(number)));
        graph.with_type(id, kind)
    }
}
