//! The names that PostgreSQL gives to columns without an alias. Programs read a result by them.

use crate::lower::named;
use sqlparser::ast::{AccessExpr, DataType, Expr, Query, TrimWhereField};
use std::collections::HashMap;

/// The name of the first column of each subquery.
pub(super) type SubqueryNames = HashMap<*const Query, String>;

pub(crate) fn output_name(expr: &Expr, subqueries: &SubqueryNames) -> String {
    own_name(expr, subqueries).unwrap_or_else(|| name_of_form(expr))
}

/// The name of a column or a function. A cast or the `ELSE` of a `CASE` passes on the name of its operand.
fn own_name(expr: &Expr, subqueries: &SubqueryNames) -> Option<String> {
    let name: &str = match expr {
        Expr::Nested(inner)
        | Expr::Collate { expr: inner, .. }
        | Expr::Cast { expr: inner, .. }
        | Expr::Case { else_result: Some(inner), .. } => return own_name(inner, subqueries),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let last = access_chain.iter().rev().find_map(|access| match access {
                AccessExpr::Dot(name) => Some(name),
                AccessExpr::Subscript(_) => None,
            });
            return own_name(last.unwrap_or(root), subqueries);
        }
        Expr::Identifier(name) => &name.value,
        Expr::CompoundIdentifier(path) => &path.last()?.value,
        Expr::Function(call) => &call.name.0.last()?.as_ident()?.value,
        Expr::Subquery(query) => subqueries.get(&std::ptr::from_ref(&**query))?,
        Expr::Exists { negated: false, .. } => "exists",
        Expr::Array(_) => "array",
        Expr::AtTimeZone { .. } => "timezone",
        Expr::Extract { .. } => "extract",
        Expr::Ceil { .. } => "ceil",
        Expr::Floor { .. } => "floor",
        Expr::Position { .. } => "position",
        Expr::Substring { shorthand: true, .. } => "substr",
        Expr::Substring { .. } => "substring",
        Expr::Trim { trim_where: Some(TrimWhereField::Leading), .. } => "ltrim",
        Expr::Trim { trim_where: Some(TrimWhereField::Trailing), .. } => "rtrim",
        Expr::Trim { .. } => "btrim",
        _ => return None,
    };
    Some(name.to_owned())
}

fn name_of_form(expr: &Expr) -> String {
    match expr {
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => name_of_form(inner),
        Expr::Cast { data_type, .. } => name_of_type(data_type),
        Expr::TypedString(literal) => name_of_type(&literal.data_type),
        Expr::Interval(_) => "interval".to_owned(),
        Expr::Case { .. } => "case".to_owned(),
        _ => "?column?".to_owned(),
    }
}

fn name_of_type(written: &DataType) -> String {
    named(written)
        .map_or_else(|_| written.to_string().to_lowercase(), |own| own.0.name().to_owned())
}
