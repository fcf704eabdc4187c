//! Calls of aggregates.

use super::deviations::Deviation;
use super::state::Lowering;
use crate::error::{Result, refuse, refuse_present};
use crate::graph::{Node, NodeId};
use crate::syntax::sort_key;
use isotherm_pgtypes::Scalar;
use isotherm_plan::expr::Op;
use isotherm_plan::sink::{Choice, Fraction, Function, Measure, Statistic};
use isotherm_plan::value::{Exact, Value};
use sqlparser::ast::{Expr, OrderByExpr};

/// The clauses of a call other than its name and its arguments.
#[derive(Clone, Copy)]
pub(super) struct Modifiers<'a> {
    pub is_distinct: bool,
    pub within_group: &'a [OrderByExpr],
    /// The `ORDER BY` between its parentheses.
    pub order: &'a [OrderByExpr],
    pub filter: Option<&'a Expr>,
}

impl Lowering {
    /// `None` if no aggregate has this name and takes these arguments.
    pub(super) fn aggregate(
        &mut self,
        name: &str,
        arguments: &[&Expr],
        modifiers: Modifiers<'_>,
    ) -> Result<Option<NodeId>> {
        if let Some(list) = self.list(name, arguments, modifiers)? {
            return Ok(Some(list));
        }
        let Modifiers { is_distinct, within_group, order, filter } = modifiers;
        refuse_present(&[(
            !order.is_empty(),
            "ORDER BY within a function other than string_agg and json_agg",
        )])?;
        let (arguments, descending) = match (name, arguments, within_group) {
            ("percentile_cont" | "percentile_disc", [fraction], [key]) => {
                sort_key(key, self.is_postgres())
                    .map(|(value, order)| (vec![value, *fraction], order.descending))?
            }
            ("percentile_cont" | "percentile_disc", ..) | (_, _, [_, ..]) => return Ok(None),
            _ => (arguments.to_vec(), false),
        };
        let of_all =
            |measure| Function::Statistic(Statistic { measure, is_distinct, keeper: None });
        let value = |this: &mut Self| this.aggregated(arguments.first().copied(), false, filter);
        let number = |this: &mut Self| this.aggregated(arguments.first().copied(), true, filter);
        // The arms that ignore `DISTINCT` are those whose result it cannot change.
        let (function, argument) = match (name, &arguments[..], is_distinct) {
            ("count", [] | [_], false) => (Function::Count, value(self)?),
            ("count", [_], true) => (Function::CountSet, value(self)?),
            ("sum", [_], false) => (Function::Sum, number(self)?),
            ("sum", [_], true) => (of_all(Measure::Sum), number(self)?),
            ("avg", [_], false) => {
                let id = number(self)?;
                let sides = [Function::Sum, Function::Count]
                    .map(|function| self.graph.add(Node::Aggregate(function, id)));
                return Ok(Some(self.graph.call(Op::Divide, &sides)));
            }
            ("avg", [_], true) => (of_all(Measure::Mean), number(self)?),
            ("min", [_], _) => (Function::MinTyped, value(self)?),
            ("max", [_], _) => (Function::MaxTyped, value(self)?),
            ("bool_and" | "every" | "bool_or", [_], _) => {
                let function =
                    if name == "bool_or" { Function::MaxTyped } else { Function::MinTyped };
                let id = value(self)?;
                let truth = self.graph.call(Op::And, &[id]);
                (function, self.graph.label_like(truth, id))
            }
            ("median", [_], false) => (Function::Median, number(self)?),
            ("median", [_], true) => (of_all(Measure::Continuous(Fraction::HALF)), number(self)?),
            ("stddev" | "stddev_samp", [_], false) => (Function::Stddev, number(self)?),
            ("stddev" | "stddev_samp", [_], true) => (of_all(Measure::Stddev), number(self)?),
            (_, [_], false) if let Some(deviation) = Deviation::named(name) => {
                return number(self).map(|id| Some(self.deviation(deviation, id)));
            }
            ("approx_count_distinct", [_], _) => (Function::ApproxCountDistinct, value(self)?),
            ("approx_quantile", [_, at], false) => {
                (Function::ApproxQuantile(self.millionths(at)?), number(self)?)
            }
            // All values have to be kept, so an estimate would save nothing.
            ("approx_quantile", [_, at], true) => {
                (of_all(Measure::Discrete(self.fraction(name, at, false)?)), number(self)?)
            }
            ("percentile_cont" | "quantile_cont", [_, at], _) => {
                (of_all(Measure::Continuous(self.fraction(name, at, descending)?)), number(self)?)
            }
            ("percentile_disc" | "quantile_disc" | "quantile", [_, at], _) => {
                (of_all(Measure::DiscreteTyped(self.fraction(name, at, descending)?)), value(self)?)
            }
            ("arg_min" | "argmin" | "min_by" | "arg_max" | "argmax" | "max_by", [_, by], _) => {
                let (value, by) = (value(self)?, self.aggregated(Some(by), false, filter)?);
                let choice =
                    Choice { is_min: name.contains("min"), is_typed: self.graph.is_field(by) };
                let pair = self.graph.add(Node::Call(Op::Pair, vec![by, value]));
                return Ok(Some(self.graph.add(Node::Aggregate(Function::Choice(choice), pair))));
            }
            _ => return Ok(None),
        };
        let argument = match (function, self.graph.node(argument), self.graph.scalar(argument)) {
            // An index can answer these, and it reads 007 as 7.
            (
                Function::Count | Function::MinTyped | Function::MaxTyped,
                Node::Field(..),
                Some(Scalar::Numeric),
            ) => {
                let number = self.graph.call(Op::ToNumber, &[argument]);
                self.graph.label_like(number, argument)
            }
            _ => argument,
        };
        let function = if self.graph.is_field(argument) { function } else { function.by_bytes() };
        Ok(Some(self.graph.add(Node::Aggregate(function, argument))))
    }

    fn fraction(&mut self, name: &str, fraction: &Expr, descending: bool) -> Result<Fraction> {
        if let Expr::Array(_) = fraction {
            return refuse(format!("{name} takes no list: call it once for each fraction"));
        }
        let what = format!("the fraction of {name}");
        let number = self.constant_as(fraction, &what, Scalar::Float8, "1")?.to_number();
        match number.and_then(|number| Fraction::new(&number, descending)) {
            Some(fraction) => Ok(fraction),
            None => refuse(format!("{what} is between 0 and 1, with at most 18 places")),
        }
    }

    /// Lowers the argument of an aggregate. It is null for the rows that `filter` rejects.
    fn aggregated(
        &mut self,
        argument: Option<&Expr>,
        is_number: bool,
        filter: Option<&Expr>,
    ) -> Result<NodeId> {
        let label = argument.map_or_else(|| "*".to_owned(), ToString::to_string);
        self.for_each_row(label, filter, |this| {
            let any_row = this.graph.literal(Value::Bool(true));
            let id = argument.map_or(Ok(any_row), |argument| this.expr(argument))?;
            Ok(if is_number { this.graph.call(Op::ToNumber, &[id]) } else { id })
        })
    }

    /// Calls `lower` with the names that the argument of an aggregate can use.
    pub(super) fn for_each_row(
        &mut self,
        mut label: String,
        filter: Option<&Expr>,
        lower: impl FnOnce(&mut Self) -> Result<NodeId>,
    ) -> Result<NodeId> {
        let aliases = std::mem::take(&mut self.aliases);
        if self.is_windowed() {
            self.aliases.clone_from(&aliases);
        }
        let mut id = lower(self)?;
        if let Some(filter) = filter {
            let cases = [self.expr(filter)?, id, self.graph.literal(Value::Null)];
            id = self.graph.call(Op::Case, &cases);
            label = format!("{label} FILTER (WHERE {filter})");
        }
        self.aliases = aliases;
        refuse_present(&[
            (self.names.relations.is_empty() && !self.is_postgres(), "an aggregate without FROM"),
            (
                self.graph.has_aggregate(id) && !self.is_windowed(),
                "an aggregate within an aggregate",
            ),
        ])?;
        Ok(self.label(id, label))
    }

    fn millionths(&mut self, fraction: &Expr) -> Result<u32> {
        let fraction = self
            .constant_as(fraction, "the fraction of approx_quantile", Scalar::Float8, "1")?
            .to_number();
        match fraction.and_then(|fraction| fraction.times(&Exact::new(1_000_000, 0)).to_i64()) {
            Some(millionths @ 0..=1_000_000) => Ok(millionths as u32),
            _ => refuse(
                "the fraction of approx_quantile is between 0 and 1, with at most six places",
            ),
        }
    }
}
