//! The clauses from `SELECT` to `QUALIFY`.

use super::tree::{Item, Select, Syntax, Term};
use crate::error::{Result, refuse_present, refuse_write, unsupported};
use sqlparser::ast::{
    self, Distinct, GroupByExpr, SelectFlavor, SelectItem, SelectItemQualifiedWildcardKind,
    WildcardAdditionalOptions,
};

impl<'a> Syntax<'a> {
    pub(super) fn select(&mut self, select: &'a ast::Select) -> Result<Select<'a>> {
        let ast::Select {
            select_token: _,
            optimizer_hints: _,
            distinct,
            select_modifiers,
            top,
            top_before_distinct: _,
            projection,
            exclude,
            into,
            from,
            lateral_views,
            prewhere,
            selection,
            connect_by,
            group_by,
            cluster_by,
            distribute_by,
            sort_by,
            having,
            named_window,
            qualify,
            window_before_qualify: _,
            value_table_mode,
            flavor,
        } = select;
        let (group_by, modifiers) = match group_by {
            GroupByExpr::All(modifiers) => (vec![Term::All], modifiers),
            GroupByExpr::Expressions(all, modifiers) => {
                (all.iter().map(Term::Expr).collect(), modifiers)
            }
        };
        if self.is_postgres && into.is_some() {
            return refuse_write();
        }
        refuse_present(&[
            (matches!(distinct, Some(Distinct::On(all)) if all.is_empty()), "an empty DISTINCT ON"),
            (select_modifiers.is_some(), "a modifier of SELECT"),
            (top.is_some(), "TOP, unlike LIMIT,"),
            (projection.is_empty(), "SELECT without a column"),
            (exclude.is_some(), "EXCLUDE"),
            (into.is_some(), "INTO"),
            (!lateral_views.is_empty(), "LATERAL VIEW"),
            (prewhere.is_some(), "PREWHERE"),
            (!connect_by.is_empty(), "CONNECT BY"),
            (!modifiers.is_empty(), "WITH after GROUP BY, unlike GROUP BY ROLLUP (…),"),
            (!cluster_by.is_empty(), "CLUSTER BY"),
            (!distribute_by.is_empty(), "DISTRIBUTE BY"),
            (!sort_by.is_empty(), "SORT BY"),
            (value_table_mode.is_some(), "SELECT AS"),
            (*flavor != SelectFlavor::Standard, "FROM before SELECT"),
        ])?;
        Ok(Select {
            is_distinct: *distinct == Some(Distinct::Distinct),
            distinct_on: match distinct {
                Some(Distinct::On(all)) => all,
                _ => &[],
            },
            from: self.tables_of(from)?,
            items: projection.iter().map(|item| self.item(item)).collect::<Result<_>>()?,
            condition: selection.as_ref(),
            group_by,
            having: having.as_ref(),
            windows: named_window,
            qualify: qualify.as_ref(),
            ..Select::default()
        })
    }

    fn item(&self, item: &'a SelectItem) -> Result<Item<'a>> {
        let plain = WildcardAdditionalOptions::default();
        match item {
            SelectItem::UnnamedExpr(expr) => Ok(Item::Expr(expr, None)),
            SelectItem::ExprWithAlias { expr, alias } => Ok(Item::Expr(expr, Some(alias))),
            SelectItem::Wildcard(options) if *options == plain => Ok(Item::Star(None)),
            SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(name),
                options,
            ) if *options == plain
                && let Ok(name) = self.without_schema(name) =>
            {
                Ok(Item::Star(Some(name)))
            }
            other => unsupported(other),
        }
    }
}
