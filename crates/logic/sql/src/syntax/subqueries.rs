//! Finds the subqueries in expressions. One that is not found here is refused when its expression is lowered, so it is never
//! read.

use super::tree::{Subquery, SubqueryUse, Syntax};
use crate::error::Result;
use sqlparser::ast::{
    BinaryOperator, Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentClause,
    FunctionArguments, InTarget, WindowType,
};

/// The parts of a condition that `AND` connects.
pub(crate) fn conjuncts(condition: &Expr) -> Vec<&Expr> {
    let (mut open, mut all) = (vec![condition], Vec::new());
    while let Some(expr) = open.pop() {
        match expr {
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                open.extend([&**right, left])
            }
            Expr::Nested(inner)
                if matches!(
                    **inner,
                    Expr::Nested(_) | Expr::BinaryOp { op: BinaryOperator::And, .. }
                ) =>
            {
                open.push(inner)
            }
            other => all.push(other),
        }
    }
    all
}

impl<'a> Syntax<'a> {
    pub(super) fn subqueries(&mut self, mut open: Vec<&'a Expr>) -> Result<Vec<Subquery<'a>>> {
        let mut found = Vec::new();
        open.reverse();
        while let Some(expr) = open.pop() {
            if let Expr::AnyOp { left, right, .. } | Expr::AllOp { left, right, .. } = expr
                && let Expr::Subquery(query) = &**right
            {
                open.push(left);
                found.push(Subquery { query, usage: SubqueryUse::In, select: self.query(query)? });
                continue;
            }
            open.extend(operands(expr).into_iter().rev());
            let (query, usage) = match expr {
                Expr::Subquery(query) => (query, SubqueryUse::Value),
                Expr::In { target: InTarget::Subquery(query), .. } => (query, SubqueryUse::In),
                Expr::Exists { subquery, .. } => (subquery, SubqueryUse::Exists),
                _ => continue,
            };
            found.push(Subquery { query, usage, select: self.query(query)? });
        }
        Ok(found)
    }
}

fn operands(expr: &Expr) -> Vec<&Expr> {
    match expr {
        Expr::In { expr, target: InTarget::List(list), .. } => {
            [&**expr].into_iter().chain(list).collect()
        }
        Expr::IsFalse(expr)
        | Expr::IsNotFalse(expr)
        | Expr::IsTrue(expr)
        | Expr::IsNotTrue(expr)
        | Expr::IsNull(expr)
        | Expr::IsNotNull(expr)
        | Expr::Nested(expr)
        | Expr::In { expr, .. }
        | Expr::UnaryOp { expr, .. }
        | Expr::Cast { expr, .. }
        | Expr::Collate { expr, .. }
        | Expr::Extract { expr, .. }
        | Expr::Ceil { expr, .. }
        | Expr::Floor { expr, .. } => vec![expr],
        Expr::IsDistinctFrom(left, right)
        | Expr::IsNotDistinctFrom(left, right)
        | Expr::Position { expr: left, r#in: right }
        | Expr::BinaryOp { left, right, .. }
        | Expr::AnyOp { left, right, .. }
        | Expr::AllOp { left, right, .. }
        | Expr::Like { expr: left, pattern: right, .. }
        | Expr::ILike { expr: left, pattern: right, .. }
        | Expr::AtTimeZone { timestamp: left, time_zone: right } => vec![left, right],
        Expr::Between { expr, low, high, .. } => vec![expr, low, high],
        Expr::Tuple(all) => all.iter().collect(),
        Expr::Rollup(levels) => levels.iter().flatten().collect(),
        Expr::Array(list) => list.elem.iter().collect(),
        Expr::Interval(interval) => vec![&interval.value],
        Expr::Substring { expr, substring_from, substring_for, .. } => {
            [expr].into_iter().chain(substring_from).chain(substring_for).map(Box::as_ref).collect()
        }
        Expr::Trim { expr, trim_what, trim_characters, .. } => [&**expr]
            .into_iter()
            .chain(trim_what.as_deref())
            .chain(trim_characters.iter().flatten())
            .collect(),
        Expr::Case { operand, conditions, else_result, .. } => {
            let branches = conditions.iter().flat_map(|when| [&when.condition, &when.result]);
            operand.as_deref().into_iter().chain(branches).chain(else_result.as_deref()).collect()
        }
        Expr::Function(call) => arguments(call),
        _ => Vec::new(),
    }
}

fn arguments(call: &Function) -> Vec<&Expr> {
    let mut all = Vec::new();
    if let FunctionArguments::List(list) = &call.args {
        all.extend(list.args.iter().filter_map(|argument| match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
            _ => None,
        }));
        for clause in &list.clauses {
            if let FunctionArgumentClause::OrderBy(keys) = clause {
                all.extend(keys.iter().map(|key| &key.expr));
            }
        }
    }
    all.extend(call.within_group.iter().map(|key| &key.expr).chain(call.filter.as_deref()));
    if let Some(WindowType::WindowSpec(window)) = &call.over {
        all.extend(window.partition_by.iter().chain(window.order_by.iter().map(|key| &key.expr)));
    }
    all
}
