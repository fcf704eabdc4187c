//! Calls of functions and aggregates.

use super::state::Lowering;
use super::types::time_unit;
use crate::error::{Result, excerpt, refuse, refuse_present, unsupported};
use crate::graph::{Node, NodeId};
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Comparison, Op};
use isotherm_plan::sink::Function;
use isotherm_plan::value::{Exact, Interval, Rounding, Time, TimeFormat, TimeUnit, Value};
use sqlparser::ast::{
    self, DuplicateTreatment, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentList,
    FunctionArguments,
};

/// How each function is called, for error messages.
const USAGE: &[&str] = &[
    "count(* | x | DISTINCT x)",
    "sum(x)",
    "avg(x)",
    "min(x)",
    "max(x)",
    "median(x)",
    "stddev(x)",
    "approx_count_distinct(x)",
    "approx_quantile(x, fraction)",
    "coalesce(x, …)",
    "nullif(x, y)",
    "round(x [, places])",
    "floor(x)",
    "ceil(x)",
    "abs(x)",
    "lower(text)",
    "upper(text)",
    "length(text)",
    "array_length(array)",
    "substr(text, start [, length])",
    "split_part(text, separator, number)",
    "starts_with(text, prefix)",
    "date_trunc('unit', time)",
    "date_part('unit', time)",
    "extract(unit FROM time)",
    "to_timestamp(seconds)",
    "strptime(text, 'format')",
    "try_strptime(text, 'format')",
    "now()",
];

fn unknown<T>(name: &str) -> Result<T> {
    let names: Vec<&str> = USAGE.iter().filter_map(|usage| usage.split('(').next()).collect();
    refuse(match names.iter().position(|known| *known == name) {
        Some(at) => format!("the arguments of {name} are wrong: write {}", USAGE[at]),
        None => format!(
            "the function {} is not supported: there are {}",
            excerpt(name),
            names.join(", ")
        ),
    })
}

/// The arguments, of which `count(*)` has none, and whether they follow `DISTINCT`.
fn arguments<'a>(name: &str, arguments: &'a FunctionArguments) -> Result<(Vec<&'a Expr>, bool)> {
    let FunctionArgumentList { duplicate_treatment, args, clauses } = match arguments {
        FunctionArguments::None => return Ok((Vec::new(), false)),
        FunctionArguments::Subquery(_) => {
            return unsupported("a subquery without its own parentheses");
        }
        FunctionArguments::List(list) => list,
    };
    if let Some(clause) = clauses.first() {
        return unsupported(format_args!("{clause} within a function"));
    }
    let is_distinct = *duplicate_treatment == Some(DuplicateTreatment::Distinct);
    let expr = |argument: &'a FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        _ => unknown(name),
    };
    match (name, &args[..]) {
        ("count", [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]) => {
            Ok((Vec::new(), is_distinct))
        }
        _ if is_distinct && name != "count" => unsupported(format_args!("DISTINCT within {name}")),
        _ => Ok((args.iter().map(expr).collect::<Result<_>>()?, is_distinct)),
    }
}

impl Lowering {
    pub(super) fn function(&mut self, call: &ast::Function) -> Result<NodeId> {
        let ast::Function {
            name,
            uses_odbc_syntax: _,
            parameters,
            args,
            within_group,
            filter,
            null_treatment,
            over,
        } = call;
        refuse_present(&[
            (over.is_some(), "a window function (OVER)"),
            (!matches!(parameters, FunctionArguments::None), "a second list of arguments"),
            (!within_group.is_empty(), "WITHIN GROUP"),
            (null_treatment.is_some(), "IGNORE NULLS or RESPECT NULLS"),
        ])?;
        let name = name.to_string().to_lowercase();
        let (arguments, is_distinct) = arguments(&name, args)?;
        let function = match (name.as_str(), &arguments[..]) {
            ("count", [] | [_]) if !is_distinct => Function::Count,
            ("count", [_]) => Function::CountSet,
            ("sum" | "avg", [_]) => Function::Sum,
            ("min", [_]) => Function::Min,
            ("max", [_]) => Function::Max,
            ("median", [_]) => Function::Median,
            ("stddev" | "stddev_samp", [_]) => Function::Stddev,
            ("approx_count_distinct", [_]) => Function::ApproxCountDistinct,
            ("approx_quantile", [_, fraction]) => {
                Function::ApproxQuantile(self.millionths(fraction)?)
            }
            _ => {
                let result = self.scalar(&name, &arguments)?;
                return refuse_present(&[(filter.is_some(), "FILTER without an aggregate")])
                    .map(|()| result);
            }
        };
        let argument = self.aggregated(function, arguments.first().copied(), filter.as_deref())?;
        let function = match function {
            Function::Min if self.graph.is_field(argument) => Function::MinTyped,
            Function::Max if self.graph.is_field(argument) => Function::MaxTyped,
            other => other,
        };
        let result = self.graph.add(Node::Aggregate(function, argument));
        if name == "avg" {
            let count = self.graph.add(Node::Aggregate(Function::Count, argument));
            return Ok(self.graph.call(Op::Divide, &[result, count]));
        }
        Ok(result)
    }

    /// What an aggregate gets of each row.
    fn aggregated(
        &mut self,
        function: Function,
        argument: Option<&Expr>,
        filter: Option<&Expr>,
    ) -> Result<NodeId> {
        let (aliases, any_row) =
            (std::mem::take(&mut self.aliases), self.graph.literal(Value::Bool(true)));
        let mut id = argument.map_or(Ok(any_row), |argument| self.expr(argument))?;
        if let Function::Sum | Function::Median | Function::Stddev | Function::ApproxQuantile(_) =
            function
        {
            id = self.graph.call(Op::ToNumber, &[id]);
        }
        let mut label = argument.map_or_else(|| "*".to_owned(), ToString::to_string);
        if let Some(filter) = filter {
            let cases = [self.expr(filter)?, id, self.graph.literal(Value::Null)];
            id = self.graph.call(Op::Case, &cases);
            label = format!("{label} FILTER (WHERE {filter})");
        }
        self.aliases = aliases;
        refuse_present(&[
            (self.names.relations.is_empty(), "an aggregate without FROM"),
            (self.graph.has_aggregate(id), "an aggregate within an aggregate"),
        ])?;
        Ok(self.label(id, label))
    }

    fn millionths(&mut self, fraction: &Expr) -> Result<u32> {
        let fraction = self.constant(fraction, "the fraction of approx_quantile")?.to_number();
        match fraction.and_then(|fraction| fraction.times(&Exact::new(1_000_000, 0)).to_i64()) {
            Some(millionths @ 0..=1_000_000) => Ok(millionths as u32),
            _ => refuse(
                "the fraction of approx_quantile is between 0 and 1, with at most six places",
            ),
        }
    }

    pub(super) fn whole(&mut self, number: &Expr, rounding: Rounding) -> Result<NodeId> {
        let arguments = [self.expr(number)?, self.graph.literal(0)];
        Ok(self.graph.call(Op::Round(rounding), &arguments))
    }

    fn unit(&mut self, name: &Expr) -> Result<TimeUnit> {
        time_unit(&String::from_utf8_lossy(
            &self.constant(name, "the unit, such as 'month',")?.to_text().unwrap_or_default(),
        ))
    }

    fn parsed_time(&mut self, text: &Expr, format: &Expr) -> Result<NodeId> {
        let format = self.constant(format, "the format of strptime")?;
        TimeFormat::new(&format.to_text().unwrap_or_default()).or_else(refuse)?;
        let arguments = [self.text(text)?, self.graph.literal(format)];
        Ok(self.graph.call(Op::ParseTime, &arguments))
    }

    /// Null without a warning where the node is invalid.
    pub(super) fn quietly(&mut self, id: NodeId) -> NodeId {
        let cases = [self.graph.call(Op::IsNull, &[id]), self.graph.literal(Value::Null), id];
        self.graph.call(Op::Case, &cases)
    }

    fn now(&mut self) -> NodeId {
        let now = Time::of_micros(self.context.at.physical_ms() as i64 * 1000);
        self.graph.literal(now.map_or(Value::Invalid, Value::Time))
    }

    fn scalar(&mut self, name: &str, arguments: &[&Expr]) -> Result<NodeId> {
        let (op, arguments) = match (name, arguments) {
            ("coalesce", [_, ..]) | ("ifnull", [_, _]) => {
                return self.apply(Op::Coalesce, arguments);
            }
            ("round", [_, _]) => return self.apply(Op::Round(Rounding::Nearest), arguments),
            ("round", [number]) => return self.whole(number, Rounding::Nearest),
            ("ceiling", [number]) => return self.whole(number, Rounding::Ceiling),
            ("nullif", [value, other]) => {
                let sides = [self.expr(value)?, self.expr(other)?];
                // `nullif(x, '')` is a harmless habit, so it is not refused as `x = ''` is.
                let is_equal = if self.graph.constant(sides[1]) == Some(&Value::text("")) {
                    self.graph.call(Op::Compare(Comparison::Equal), &sides)
                } else {
                    self.equal(sides)?
                };
                let is_equal = [is_equal, self.graph.literal(Value::Bool(false))];
                (
                    Op::Case,
                    vec![
                        self.graph.call(Op::Coalesce, &is_equal),
                        self.graph.literal(Value::Null),
                        sides[0],
                    ],
                )
            }
            ("abs", [number]) => (Op::Abs, vec![self.expr(number)?]),
            ("lower", [text]) => (Op::Lower, vec![self.text(text)?]),
            ("upper", [text]) => (Op::Upper, vec![self.text(text)?]),
            ("length", [text]) => {
                let id = self.expr(text)?;
                let can_be_array = self.graph.is_field(id)
                    && !matches!(self.graph.node(id), Node::Field(_, Field::Value));
                (
                    if can_be_array { Op::LengthChecked } else { Op::Length },
                    vec![self.graph.as_text(id)],
                )
            }
            ("array_length" | "json_array_length", [array]) => {
                (Op::ArrayLength, vec![self.text(array)?])
            }
            ("strptime", [text, format]) => return self.parsed_time(text, format),
            ("try_strptime", [text, format]) => {
                return self.parsed_time(text, format).map(|time| self.quietly(time));
            }
            ("split_part", [text, separator, number]) => {
                (Op::SplitPart, vec![self.text(text)?, self.text(separator)?, self.expr(number)?])
            }
            ("starts_with", [text, prefix]) => {
                (Op::StartsWith, vec![self.text(text)?, self.text(prefix)?])
            }
            ("date_trunc", [unit, time]) => match self.unit(unit)? {
                unit if Interval::default().plus(1, unit).is_some() => {
                    (Op::Truncate(unit), vec![self.expr(time)?])
                }
                _ => return unsupported(format_args!("date_trunc to {unit}")),
            },
            ("date_part", [unit, time]) => (Op::Extract(self.unit(unit)?), vec![self.expr(time)?]),
            ("to_timestamp", [seconds]) => (Op::FromEpoch, vec![self.expr(seconds)?]),
            ("now" | "current_timestamp", []) => return Ok(self.now()),
            ("current_date", []) => (Op::CastDate, vec![self.now()]),
            _ => return unknown(name),
        };
        Ok(self.graph.call(op, &arguments))
    }
}
