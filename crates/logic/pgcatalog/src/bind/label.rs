//! The names of columns that have no alias.

use super::state::{Binder, qualified};
use crate::tree::Node;
use sqlparser::ast::{AccessExpr, Expr, TrimWhereField};

pub(super) fn trim_name(side: Option<TrimWhereField>) -> &'static str {
    match side {
        Some(TrimWhereField::Leading) => "ltrim",
        Some(TrimWhereField::Trailing) => "rtrim",
        _ => "btrim",
    }
}

impl Binder {
    /// What PostgreSQL calls the column of an expression that was just bound as `node`.
    pub fn label(&self, mut expr: &Expr, node: &Node) -> String {
        // The outermost cast or `CASE` gives its name, unless something within has a better one.
        let mut weak = None;
        let strong = loop {
            expr = match expr {
                Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => inner,
                Expr::Cast { expr, .. } => {
                    weak.get_or_insert(node.kind.name());
                    expr
                }
                Expr::Case { else_result, .. } => {
                    weak.get_or_insert("case");
                    let Some(result) = else_result else { break None };
                    result
                }
                Expr::CompoundFieldAccess { root, access_chain } => {
                    let mut fields = access_chain.iter().filter_map(|access| {
                        if let AccessExpr::Dot(field) = access { Some(field) } else { None }
                    });
                    fields.next_back().unwrap_or(root)
                }
                Expr::Identifier(name) => break Some(&name.value[..]),
                Expr::CompoundIdentifier(parts) => break parts.last().map(|name| &name.value[..]),
                Expr::Function(function) => {
                    break qualified(&function.name).ok().map(|name| name.1);
                }
                Expr::Subquery(_) => {
                    break self
                        .queries
                        .last()
                        .and_then(|query| Some(&query.columns.first()?.0[..]));
                }
                Expr::TypedString(_) => break weak.or(Some(node.kind.name())),
                Expr::Exists { negated: false, .. } => break Some("exists"),
                Expr::Array(_) => break Some("array"),
                Expr::Position { .. } => break Some("position"),
                Expr::Substring { shorthand, .. } => {
                    break Some(if *shorthand { "substr" } else { "substring" });
                }
                Expr::Trim { trim_where, .. } => break Some(trim_name(*trim_where)),
                _ => break None,
            };
        };
        strong.or(weak).unwrap_or("?column?").to_owned()
    }
}
