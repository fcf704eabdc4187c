//! Calls with `OVER`.

use super::frames::Over;
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse, refuse_as, refuse_feature, refuse_present};
use crate::graph::{Node, NodeId};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::sink::window::{Window, WindowFunction};
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments,
    NullTreatment, WindowType,
};
use std::collections::HashMap;
use std::num::NonZeroU64;

/// How the functions that need `OVER` are called.
pub(crate) const USAGE: &[&str] = &[
    "row_number()",
    "rank()",
    "dense_rank()",
    "percent_rank()",
    "cume_dist()",
    "ntile(count)",
    "lag(x [, offset [, default]])",
    "lead(x [, offset [, default]])",
    "first_value(x)",
    "last_value(x)",
    "nth_value(x, number)",
];

/// The aggregates that take `OVER`.
const AGGREGATES: &[&str] = &[
    "count",
    "sum",
    "avg",
    "min",
    "max",
    "median",
    "quantile_cont",
    "quantile_disc",
    "stddev",
    "stddev_samp",
    "stddev_pop",
    "variance",
    "var_samp",
    "var_pop",
    "approx_count_distinct",
    "approx_quantile",
];

fn names() -> impl Iterator<Item = &'static str> {
    USAGE.iter().filter_map(|usage| usage.split('(').next())
}

/// The arguments of a call. `None` if its parentheses contain anything but expressions.
fn plain_arguments(arguments: &FunctionArguments) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses }) =
        arguments
    else {
        return None;
    };
    let each = args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    if clauses.is_empty() { each.collect() } else { None }
}

impl Lowering {
    /// Whether the current call is an aggregate with `OVER`, whose arguments can use aliases and the aggregates of groups.
    pub(super) fn is_windowed(&self) -> bool {
        self.names.window_depth == Some(self.depth)
    }

    /// Lowers a call with `OVER`. `None` if the call is to be lowered as an ordinary one.
    pub(super) fn window(&mut self, call: &Function) -> Result<Option<NodeId>> {
        let name = call.name.to_string().to_lowercase();
        let usage = names().position(|own| own == name).map(|at| USAGE[at]);
        match (&call.over, usage) {
            (None, None) => Ok(None),
            (None, Some(usage)) => {
                refuse(format!("{name} needs a window: write {usage} OVER (ORDER BY …)"))
            }
            _ if self.is_windowed() => Ok(None),
            _ if self.names.window_depth.is_some() => refuse_as(
                SqlState("42P20"),
                "a window function cannot be within another: compute the inner one in a subquery",
            ),
            (_, None) if !AGGREGATES.contains(&name.as_str()) => refuse_feature(format!(
                "{} is not supported with OVER: there are {}",
                excerpt(name),
                Vec::from_iter(names().chain(AGGREGATES.iter().copied())).join(", ")
            )),
            (Some(over), _) => {
                // A window means the same in `ORDER BY` as among the columns.
                let prefers_aliases = std::mem::take(&mut self.names.prefers_aliases);
                self.names.window_depth = Some(self.depth);
                let id = match usage {
                    Some(usage) => self.window_function(call, (&name, usage), over),
                    None => self.window_aggregate(call, over),
                };
                (self.names.prefers_aliases, self.names.window_depth) = (prefers_aliases, None);
                id.map(Some)
            }
        }
    }

    fn window_aggregate(&mut self, call: &Function, over: &WindowType) -> Result<NodeId> {
        let (whole, over, mut replaced) = (self.function(call)?, self.over(over)?, HashMap::new());
        // `avg` consists of two aggregates.
        for id in self.graph.find(&[whole], |id| matches!(self.graph.node(id), Node::Aggregate(..)))
        {
            let node = self.graph.node(id).clone();
            if let Node::Aggregate(function, ..) = node
                && let Some(function) = WindowFunction::of_aggregate(function)
            {
                replaced.insert(id, self.window_node(call, function, node.arguments(), &over));
            } else {
                return refuse_feature(format!(
                    "{} is not supported: compute the aggregate with GROUP BY in a subquery, and join that",
                    excerpt(call)
                ));
            }
        }
        Ok(self.graph.rewrite(whole, &mut replaced))
    }

    fn window_function(
        &mut self,
        call: &Function,
        (name, usage): (&str, &str),
        over: &WindowType,
    ) -> Result<NodeId> {
        use WindowFunction as F;
        let Function {
            name: _,
            uses_odbc_syntax: _,
            parameters,
            args,
            within_group,
            filter,
            null_treatment,
            over: _,
        } = call;
        refuse_present(&[
            (!matches!(parameters, FunctionArguments::None), "a second list of arguments"),
            (!within_group.is_empty(), "WITHIN GROUP"),
            (filter.is_some(), "FILTER without an aggregate"),
        ])?;
        if *null_treatment == Some(NullTreatment::IgnoreNulls) {
            return refuse_feature(
                "IGNORE NULLS is not supported: leave those rows out with WHERE",
            );
        }
        let (function, arguments) = match (name, plain_arguments(args).as_deref()) {
            ("row_number", Some([])) => (F::RowNumber, Vec::new()),
            ("rank", Some([])) => (F::Rank, Vec::new()),
            ("dense_rank", Some([])) => (F::DenseRank, Vec::new()),
            ("percent_rank", Some([])) => (F::PercentRank, Vec::new()),
            ("cume_dist", Some([])) => (F::CumeDist, Vec::new()),
            ("ntile", Some([count])) => {
                (F::Ntile(self.positive_count(count, "the count of ntile")?), Vec::new())
            }
            ("lag" | "lead", Some([value, rest @ ..])) if rest.len() <= 2 => {
                let what = format!("the offset of {name}");
                let by = rest
                    .first()
                    .map_or(Ok(1), |offset| self.count_as(offset, &what, Scalar::Int4))?
                    as i64;
                let arguments = [value].into_iter().chain(rest.get(1)).copied().collect();
                (F::Lead(if name == "lag" { -by } else { by }), arguments)
            }
            ("first_value", Some([value])) => (F::NthValue(NonZeroU64::MIN), vec![*value]),
            ("last_value", Some([value])) => (F::LastValue, vec![*value]),
            ("nth_value", Some([value, nth])) => {
                (F::NthValue(self.positive_count(nth, "the number of nth_value")?), vec![*value])
            }
            _ => {
                return refuse_as(
                    SqlState::UNDEFINED_FUNCTION,
                    format!("the arguments of {name} are wrong: write {usage}"),
                );
            }
        };
        let mut arguments: Vec<NodeId> =
            arguments.into_iter().map(|expr| self.labelled(expr)).collect::<Result<_>>()?;
        self.unify(&mut arguments)?;
        self.over(over).map(|over| self.window_node(call, function, &arguments, &over))
    }

    fn positive_count(&mut self, expr: &Expr, what: &str) -> Result<NonZeroU64> {
        let number = self.constant_as(expr, what, Scalar::Int4, "1")?.to_number();
        match number.and_then(|number| NonZeroU64::new(number.to_i64()?.try_into().ok()?)) {
            Some(count) => Ok(count),
            None => {
                refuse(format!("{what} must be a whole number from 1 on, but is {}", excerpt(expr)))
            }
        }
    }

    fn window_node(
        &mut self,
        call: &Function,
        function: WindowFunction,
        arguments: &[NodeId],
        over: &Over,
    ) -> NodeId {
        let Over { partition, order, directions, frame } = over.clone();
        let window = Window { function, partition_keys: partition.len(), directions, frame };
        let id =
            self.graph.add(Node::Window(window.into(), [arguments, &partition, &order].concat()));
        self.label(id, call)
    }
}
