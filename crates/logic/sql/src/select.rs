//! The clauses of a `SELECT` that are executed. All others are refused here.

use crate::error::{Result, refuse, refuse_present, unsupported};
use isotherm_plan::value::tuple::Direction;
use sqlparser::ast::{
    self, Distinct, Expr, GroupByExpr, Ident, LimitClause, ObjectNamePart, Offset, OrderBy,
    OrderByExpr, OrderByKind, OrderByOptions, OrderBySort, Query, SelectFlavor, SelectItem,
    SelectItemQualifiedWildcardKind, SetExpr, Setting, TableAlias, TableFactor, TableWithJoins,
    WildcardAdditionalOptions,
};

#[derive(Default)]
pub(crate) struct Select {
    pub is_distinct: bool,
    pub items: Vec<Item>,
    pub table: Option<Ident>,
    /// The name that may precede columns: the alias of the table, or else its name.
    pub qualifier: Option<String>,
    pub condition: Option<Expr>,
    pub group_by: Vec<Term>,
    pub having: Option<Expr>,
    pub order_by: Vec<(Term, Direction)>,
    pub limit: Option<Expr>,
    pub offset: Option<Expr>,
    /// What `SETTINGS empty_text` says.
    pub empty_is_value: Option<bool>,
}

pub(crate) enum Item {
    Star,
    Expr(Box<Expr>, Option<Ident>),
}

/// An entry of `GROUP BY` or `ORDER BY`.
pub(crate) enum Term {
    All,
    Expr(Box<Expr>),
}

impl Select {
    pub fn of(query: Query) -> Result<Self> {
        let Query {
            with,
            body,
            order_by,
            limit_clause,
            fetch,
            locks,
            for_clause,
            settings,
            format_clause,
            pipe_operators,
        } = query;
        refuse_present(&[
            (with.is_some(), "WITH"),
            (fetch.is_some(), "FETCH, unlike LIMIT,"),
            (!locks.is_empty(), "FOR UPDATE or FOR SHARE"),
            (for_clause.is_some(), "FOR"),
            (format_clause.is_some(), "FORMAT"),
            (!pipe_operators.is_empty(), "the pipe operator"),
        ])?;
        let (limit, offset) = match limit_clause {
            None => (None, None),
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            Some(LimitClause::LimitOffset { limit, offset, limit_by }) => {
                refuse_present(&[(!limit_by.is_empty(), "LIMIT BY")])?;
                (limit, offset.map(|Offset { value, rows: _ }| value))
            }
        };
        let body = match *body {
            SetExpr::Select(select) => Self::of_body(*select)?,
            SetExpr::SetOperation { op, .. } => return unsupported(op),
            other => return unsupported(other),
        };
        let empty_is_value = settings.as_deref().map(empty_is_value).transpose()?;
        Ok(Self {
            order_by: order_by.map_or(Ok(Vec::new()), order)?,
            limit,
            offset,
            empty_is_value,
            ..body
        })
    }

    fn of_body(select: ast::Select) -> Result<Self> {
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
                (all.into_iter().map(|expr| Term::Expr(expr.into())).collect(), modifiers)
            }
        };
        refuse_present(&[
            (matches!(distinct, Some(Distinct::On(_))), "DISTINCT ON"),
            (select_modifiers.is_some(), "a modifier of SELECT"),
            (top.is_some(), "TOP, unlike LIMIT,"),
            (projection.is_empty(), "SELECT without a column"),
            (exclude.is_some(), "EXCLUDE"),
            (into.is_some(), "INTO"),
            (from.len() > 1, "a JOIN of several tables"),
            (!lateral_views.is_empty(), "LATERAL VIEW"),
            (prewhere.is_some(), "PREWHERE"),
            (!connect_by.is_empty(), "CONNECT BY"),
            (!modifiers.is_empty(), "GROUP BY with ROLLUP, CUBE, TOTALS or GROUPING SETS"),
            (!cluster_by.is_empty(), "CLUSTER BY"),
            (!distribute_by.is_empty(), "DISTRIBUTE BY"),
            (!sort_by.is_empty(), "SORT BY"),
            (!named_window.is_empty(), "WINDOW"),
            (qualify.is_some(), "QUALIFY"),
            (value_table_mode.is_some(), "SELECT AS"),
            (flavor != SelectFlavor::Standard, "FROM before SELECT"),
        ])?;
        let (table, qualifier) = from.into_iter().next().map(table).transpose()?.unzip();
        let items = projection
            .into_iter()
            .map(|one| item(one, qualifier.as_deref()))
            .collect::<Result<_>>()?;
        let is_distinct = distinct == Some(Distinct::Distinct);
        Ok(Self {
            is_distinct,
            items,
            table,
            qualifier,
            condition: selection,
            group_by,
            having,
            ..Self::default()
        })
    }

    pub fn has_star(&self) -> bool {
        self.items.iter().any(|item| matches!(item, Item::Star))
    }
}

fn empty_is_value(settings: &[Setting]) -> Result<bool> {
    if let [Setting { key, value: Expr::Value(value) }] = settings
        && key.value.eq_ignore_ascii_case("empty_text")
        && let ast::Value::SingleQuotedString(text) = &value.value
        && matches!(text.as_str(), "value" | "null")
    {
        return Ok(text == "value");
    }
    refuse(
        "there is one setting: write SETTINGS empty_text = 'value' or SETTINGS empty_text = 'null'",
    )
}

fn table(TableWithJoins { relation, joins }: TableWithJoins) -> Result<(Ident, String)> {
    let TableFactor::Table {
        name,
        alias,
        args,
        with_hints,
        version,
        with_ordinality,
        partitions,
        json_path,
        sample,
        index_directives,
        inheritance,
    } = relation
    else {
        return unsupported(format_args!("FROM {relation}"));
    };
    refuse_present(&[
        (!joins.is_empty(), "JOIN"),
        (args.is_some(), "a function in FROM"),
        (!with_hints.is_empty() || !index_directives.is_empty(), "a hint for a table"),
        (version.is_some(), "AS OF"),
        (with_ordinality, "WITH ORDINALITY"),
        (!partitions.is_empty(), "PARTITION"),
        (json_path.is_some(), "a path in FROM"),
        (sample.is_some(), "TABLESAMPLE"),
        (inheritance.is_some(), "inheritance of tables"),
    ])?;
    let [ObjectNamePart::Identifier(table)] = &name.0[..] else {
        return refuse(
            r#"there are no schemas: a table is a prefix of keys, as in FROM orders or FROM "shop/orders/""#,
        );
    };
    let qualifier = match alias {
        None => table.value.clone(),
        Some(TableAlias { explicit: _, name, columns, at: None }) if columns.is_empty() => {
            name.value
        }
        Some(_) => return unsupported("renaming columns in FROM"),
    };
    Ok((table.clone(), qualifier))
}

fn item(item: SelectItem, qualifier: Option<&str>) -> Result<Item> {
    let is_table = |name: &ast::ObjectName| match (&name.0[..], qualifier) {
        ([ObjectNamePart::Identifier(name)], Some(qualifier)) => {
            name.value.eq_ignore_ascii_case(qualifier)
        }
        _ => false,
    };
    let plain = WildcardAdditionalOptions::default();
    match item {
        SelectItem::UnnamedExpr(expr) => Ok(Item::Expr(expr.into(), None)),
        SelectItem::ExprWithAlias { expr, alias } => Ok(Item::Expr(expr.into(), Some(alias))),
        SelectItem::Wildcard(options) if options == plain => Ok(Item::Star),
        SelectItem::QualifiedWildcard(
            SelectItemQualifiedWildcardKind::ObjectName(name),
            options,
        ) if options == plain && is_table(&name) => Ok(Item::Star),
        other => unsupported(other),
    }
}

fn order(OrderBy { kind, interpolate }: OrderBy) -> Result<Vec<(Term, Direction)>> {
    refuse_present(&[(interpolate.is_some(), "INTERPOLATE")])?;
    let direction = |OrderByOptions { sort, nulls_first }| match sort {
        Some(OrderBySort::Using(_)) => unsupported("ORDER BY with USING"),
        _ => Ok(Direction {
            descending: sort == Some(OrderBySort::Desc),
            nulls_first: nulls_first == Some(true),
        }),
    };
    let term = |OrderByExpr { expr, options, with_fill }| {
        refuse_present(&[(with_fill.is_some(), "WITH FILL")])?;
        Ok((Term::Expr(expr.into()), direction(options)?))
    };
    match kind {
        OrderByKind::All(options) => Ok(vec![(Term::All, direction(options)?)]),
        OrderByKind::Expressions(all) => all.into_iter().map(term).collect(),
    }
}
