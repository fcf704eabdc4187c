//! Calls of functions.

use super::aggregates::Modifiers;
use super::state::Lowering;
use crate::error::{Result, excerpt, refuse_as, refuse_present, unsupported};
use crate::graph::{Node, NodeId, Origin};
use isotherm_pgtypes::{Scalar, SqlState};
use isotherm_plan::batch::Field;
use isotherm_plan::expr::{Comparison, Extreme, Op, Texts};
use isotherm_plan::similar::suggestion;
use isotherm_plan::value::{Rounding, Time, Value};
use isotherm_types::Timestamp;
use sqlparser::ast::{
    self, DuplicateTreatment, Expr, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArgumentList, FunctionArguments, OrderByExpr, TrimWhereField,
};

/// How each function is called, for error messages.
pub(crate) const USAGE: &[&str] = &[
    "count(* | x | DISTINCT x)",
    "sum(x)",
    "avg(x)",
    "min(x)",
    "max(x)",
    "median(x)",
    "arg_min(x, by)",
    "arg_max(x, by)",
    "min_by(x, by)",
    "max_by(x, by)",
    "percentile_cont(fraction) WITHIN GROUP (ORDER BY x)",
    "percentile_disc(fraction) WITHIN GROUP (ORDER BY x)",
    "quantile_cont(x, fraction)",
    "quantile_disc(x, fraction)",
    "stddev(x)",
    "stddev_pop(x)",
    "variance(x)",
    "var_samp(x)",
    "var_pop(x)",
    "bool_and(condition)",
    "bool_or(condition)",
    "approx_count_distinct(x)",
    "approx_quantile(x, fraction)",
    "string_agg(text, separator [ORDER BY …])",
    "json_agg(x | table [ORDER BY …])",
    "json_build_object('name', x, …)",
    "grouping(key, …)",
    "coalesce(x, …)",
    "nullif(x, y)",
    "greatest(x, …)",
    "least(x, …)",
    "round(x [, places])",
    "floor(x)",
    "ceil(x)",
    "abs(x)",
    "sign(x)",
    "trunc(x [, places])",
    "mod(x, divisor)",
    "power(x, exponent)",
    "lower(text)",
    "upper(text)",
    "trim(text [, characters])",
    "ltrim(text [, characters])",
    "rtrim(text [, characters])",
    "btrim(text [, characters])",
    "length(text)",
    "array_length(array)",
    "substr(text, start [, length])",
    "split_part(text, separator, number)",
    "replace(text, part, new)",
    "starts_with(text, prefix)",
    "strpos(text, part)",
    "left(text, count)",
    "right(text, count)",
    "lpad(text, length [, filling])",
    "rpad(text, length [, filling])",
    "concat(x, …)",
    "concat_ws(separator, x, …)",
    "date(time)",
    "make_date(year, month, day)",
    "date_trunc('unit', time [, zone])",
    "time_bucket(width, time [, origin | offset | zone])",
    "date_bin(width, time, origin)",
    "date_diff('unit', start, end)",
    "timezone(zone, time)",
    "epoch(time | end - start)",
    "strftime(time, 'format')",
    "to_char(time, 'pattern')",
    "to_date(text, 'pattern')",
    "date_part('unit', time)",
    "extract(unit FROM time)",
    "to_timestamp(seconds) or to_timestamp(text, 'pattern')",
    "strptime(text, 'format')",
    "try_strptime(text, 'format')",
    "now()",
];

fn unknown<T>(name: &str) -> Result<T> {
    let names: Vec<&str> = USAGE.iter().filter_map(|usage| usage.split('(').next()).collect();
    refuse_as(
        SqlState::UNDEFINED_FUNCTION,
        match names.iter().position(|known| *known == name) {
            Some(at) => format!("the arguments of {name} are wrong: write {}", USAGE[at]),
            None => format!(
                "the function {} is not supported: {}",
                excerpt(name),
                suggestion(name, &names, |name| name)
                    .as_deref()
                    .unwrap_or("the SQL reference lists all functions")
            ),
        },
    )
}

/// The arguments, of which `count(*)` has none, whether they follow `DISTINCT`, and the `ORDER BY` after them.
fn arguments<'a>(
    name: &str,
    arguments: &'a FunctionArguments,
) -> Result<(Vec<&'a Expr>, bool, &'a [OrderByExpr])> {
    let FunctionArgumentList { duplicate_treatment, args, clauses } = match arguments {
        FunctionArguments::None => return Ok((Vec::new(), false, &[])),
        FunctionArguments::Subquery(_) => {
            return unsupported("a subquery without its own parentheses");
        }
        FunctionArguments::List(list) => list,
    };
    let order = match &clauses[..] {
        [] => &[][..],
        [FunctionArgumentClause::OrderBy(order)] => order,
        [.., clause] => return unsupported(format_args!("{clause} within a function")),
    };
    let is_distinct = *duplicate_treatment == Some(DuplicateTreatment::Distinct);
    let expr = |argument: &'a FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Ok(expr),
        _ => unknown(name),
    };
    match (name, &args[..]) {
        ("count", [FunctionArg::Unnamed(FunctionArgExpr::Wildcard)]) => {
            Ok((Vec::new(), is_distinct, order))
        }
        _ => Ok((args.iter().map(expr).collect::<Result<_>>()?, is_distinct, order)),
    }
}

/// The arguments of a call of the function of this `name`, if it has no further clause.
pub(super) fn plain_arguments<'a>(expr: &'a Expr, name: &str) -> Option<Vec<&'a Expr>> {
    match expr {
        Expr::Nested(inner) => plain_arguments(inner, name),
        Expr::Function(ast::Function {
            name: own,
            uses_odbc_syntax: _,
            parameters: FunctionArguments::None,
            args,
            within_group,
            filter: None,
            null_treatment: None,
            over: None,
        }) if within_group.is_empty() && own.to_string().eq_ignore_ascii_case(name) => {
            let (all, is_distinct, order) = arguments(name, args).ok()?;
            (!is_distinct && order.is_empty()).then_some(all)
        }
        _ => None,
    }
}

impl Lowering {
    pub(super) fn function(&mut self, call: &ast::Function) -> Result<NodeId> {
        if let Some(id) = self.window(call)? {
            return Ok(id);
        }
        let ast::Function {
            name,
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
            (null_treatment.is_some(), "IGNORE NULLS or RESPECT NULLS"),
        ])?;
        let name = name.to_string().to_lowercase();
        let (arguments, is_distinct, order) = arguments(&name, args)?;
        let modifiers = Modifiers { is_distinct, within_group, order, filter: filter.as_deref() };
        if let Some(result) = self.aggregate(&name, &arguments, modifiers)? {
            return Ok(result);
        }
        let result = self.scalar(&name, &arguments)?;
        refuse_present(&[
            (filter.is_some(), "FILTER without an aggregate"),
            (is_distinct, "DISTINCT without an aggregate"),
            (!within_group.is_empty(), "WITHIN GROUP without a percentile"),
        ])?;
        Ok(result)
    }

    /// `TRIM`, whose characters can stand before `FROM` or after a comma.
    pub(super) fn trim(
        &mut self,
        side: Option<&TrimWhereField>,
        text: &Expr,
        before: Option<&Expr>,
        after: Option<&[Expr]>,
    ) -> Result<NodeId> {
        let name = match side {
            Some(TrimWhereField::Leading) => "ltrim",
            Some(TrimWhereField::Trailing) => "rtrim",
            Some(TrimWhereField::Both) | None => "trim",
        };
        let arguments = [text].into_iter().chain(before).chain(after.unwrap_or_default());
        self.scalar(name, &Vec::from_iter(arguments))
    }

    /// Lowers `least` or `greatest`. They compare texts as `<` does.
    fn extreme(&mut self, is_least: bool, arguments: &[&Expr]) -> Result<NodeId> {
        let mut all: Vec<NodeId> =
            arguments.iter().map(|one| self.expr(one)).collect::<Result<_>>()?;
        self.unify(&mut all)?;
        let has = |origin| all.iter().any(|id| self.graph.origin(*id) == origin);
        let texts = match (
            has(Origin::Bytes),
            has(Origin::Field) || all.iter().any(|id| self.graph.is_time(*id)),
        ) {
            (true, _) => Texts::Bytes,
            (false, true) => Texts::Typed,
            (false, false) => Texts::Checked,
        };
        Ok(self.graph.call(Op::Extreme(Extreme { is_least, texts }), &all))
    }

    /// Lowers `GROUPING`, which has a bit for each key. The last key has the lowest bit.
    fn grouping(&mut self, keys: &[&Expr]) -> Result<NodeId> {
        refuse_present(&[(keys.len() >= i32::BITS as usize, "GROUPING of more than 31 keys")])?;
        let mut bits = self.graph.literal(0);
        for key in keys {
            let key = self.labelled(key)?;
            let sides =
                [self.graph.call(Op::Add, &[bits, bits]), self.graph.add(Node::Grouping(key))];
            bits = self.graph.call(Op::Add, &sides);
        }
        Ok(bits)
    }

    pub(super) fn whole(&mut self, number: &Expr, rounding: Rounding) -> Result<NodeId> {
        self.expr_as(number, Scalar::Float8).map(|id| self.rounded(id, rounding))
    }

    /// Wraps a node so that its invalid values become null, and cause no error.
    pub(super) fn quietly(&mut self, id: NodeId) -> NodeId {
        // For a bare field, `IsNull` would test the stored cells.
        let tested = match self.graph.node(id) {
            Node::Field(..) => self.graph.call(Op::Coalesce, &[id]),
            _ => id,
        };
        let cases = [self.graph.call(Op::IsNull, &[tested]), self.graph.literal(Value::Null), id];
        self.graph.call(Op::Case, &cases)
    }

    pub(super) fn time_of(&mut self, at: Timestamp) -> NodeId {
        self.has_stand_ins.update(|before| before || self.awaits_now);
        let now = Time::of_micros(at.physical_ms() as i64 * 1000);
        self.graph.literal(now.map_or(Value::Invalid, Value::Time))
    }

    fn scalar(&mut self, name: &str, arguments: &[&Expr]) -> Result<NodeId> {
        if let Some(id) = self.time_function(name, arguments)? {
            return Ok(id);
        }
        if let Some(id) = self.postgres_function(name, arguments)? {
            return Ok(id);
        }
        if let Some(id) = self.composed_function(name, arguments)? {
            return Ok(id);
        }
        let (op, arguments) = match (name, arguments) {
            ("coalesce", [_, ..]) | ("ifnull", [_, _]) => {
                return self.apply(Op::Coalesce, arguments);
            }
            ("round", [number, places]) => return self.round(number, places),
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
                        self.first_present(&is_equal),
                        self.graph.literal(Value::Null),
                        self.first_operand(sides)?,
                    ],
                )
            }
            ("greatest" | "least", [_, ..]) => return self.extreme(name == "least", arguments),
            ("trim" | "btrim" | "ltrim" | "rtrim", [_] | [_, _]) => (
                Op::Trim { start: name != "rtrim", end: name != "ltrim" },
                arguments.iter().map(|text| self.text(text)).collect::<Result<_>>()?,
            ),
            ("abs", [number]) => return self.apply(Op::Abs, &[number]),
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
            ("split_part", [text, separator, number]) => {
                (Op::SplitPart, vec![self.text(text)?, self.text(separator)?, self.expr(number)?])
            }
            ("replace", [_, _, _]) => {
                (Op::Replace, arguments.iter().map(|text| self.text(text)).collect::<Result<_>>()?)
            }
            ("json_build_object", _) if arguments.len().is_multiple_of(2) => {
                return self.built_object(arguments.as_chunks().0);
            }
            ("grouping", [_, ..]) => return self.grouping(arguments),
            ("starts_with", [text, prefix]) => {
                (Op::StartsWith, vec![self.text(text)?, self.text(prefix)?])
            }
            ("to_timestamp", [seconds]) => (Op::FromEpoch, vec![self.expr(seconds)?]),
            ("now" | "current_timestamp", []) => return Ok(self.time_of(self.context.at)),
            ("date", [time]) => (Op::CastDate, vec![self.expr(time)?]),
            ("make_date", [_, _, _]) => return self.date_of(arguments),
            ("current_date", []) => (Op::CastDate, vec![self.time_of(self.context.at)]),
            _ => return unknown(name),
        };
        Ok(self.graph.call(op, &arguments))
    }
}
