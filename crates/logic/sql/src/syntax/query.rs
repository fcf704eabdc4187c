//! `WITH`, `UNION`, `VALUES`, and the clauses that can follow any query.

use super::tree::{FromItem, Select, Syntax, TableRef, Term};
use crate::depth::{DEPTH_MAX, TOO_DEEP};
use crate::error::{
    Result, excerpt, refuse, refuse_as, refuse_feature, refuse_present, refuse_write, unsupported,
};
use isotherm_pgtypes::SqlState;
use isotherm_plan::value::tuple::Direction;
use sqlparser::ast::{
    self, Cte, Expr, LimitClause, Offset, OrderBy, OrderByExpr, OrderByKind, OrderByOptions,
    OrderBySort, Query, SetExpr, SetOperator, SetQuantifier, Setting, Values, With,
};
use std::rc::Rc;

impl<'a> Syntax<'a> {
    /// Reads a query, and adds the tables that it names.
    pub fn query(&mut self, query: &'a Query) -> Result<Rc<Select<'a>>> {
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
        if self.is_postgres && !locks.is_empty() {
            return refuse_as(
                SqlState::READ_ONLY_SQL_TRANSACTION,
                "a statement only reads, and locks no rows: leave out FOR UPDATE or FOR SHARE",
            );
        }
        refuse_present(&[
            (settings.is_some() && self.depth > 0, "SETTINGS before the end of the statement"),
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
                (limit.as_ref(), offset.as_ref().map(|Offset { value, rows: _ }| value))
            }
        };

        if let Some(settings) = settings {
            self.empty_is_null = !empty_is_value(settings)?;
        }
        let visible = self.common.len();
        self.depth += 1;
        with.iter().try_for_each(|with| self.with(with))?;
        let order_by =
            order_by.as_ref().map_or(Ok(Vec::new()), |own| order(own, self.is_postgres))?;
        let select = Select { order_by, limit, offset, ..self.body(body)? };
        let select = self.complete(select);
        self.depth -= 1;
        self.common.truncate(visible);
        select
    }

    fn complete(&mut self, mut select: Select<'a>) -> Result<Rc<Select<'a>>> {
        select.subqueries = self.subqueries(select.expressions())?;
        let select = Rc::new(select);
        self.selects.push(select.clone());
        Ok(select)
    }

    fn with(&mut self, With { with_token: _, recursive, cte_tables }: &'a With) -> Result<()> {
        if *recursive {
            return refuse_feature(
                "WITH RECURSIVE is not supported: use generate_series for a sequence, a window for a running total, or one join for each level",
            );
        }
        for (at, cte) in cte_tables.iter().enumerate() {
            // Whether a query is materialized changes no result.
            let Cte { alias, query, from, materialized: _, closing_paren_token: _ } = cte;
            refuse_present(&[(from.is_some(), "FROM before SELECT")])?;
            let name = &alias.name;
            if cte_tables[..at].iter().any(|cte| self.are_same(&cte.alias.name, name)) {
                return refuse_as(
                    SqlState("42712"),
                    format!("WITH has two queries called {}: rename one", excerpt(name)),
                );
            }
            let select = self.query(query)?;
            let table = if self.depth == 1 {
                TableRef::Common(select, name)
            } else {
                TableRef::Query(select)
            };
            self.common.push(FromItem::of(table).renamed(Some(alias))?);
        }
        Ok(())
    }

    fn body(&mut self, body: &'a SetExpr) -> Result<Select<'a>> {
        if self.depth > DEPTH_MAX {
            return refuse(TOO_DEEP);
        }
        match body {
            SetExpr::Select(select) => self.select(select),
            SetExpr::Query(query) => Ok(Select::all_of(TableRef::Query(self.query(query)?))),
            SetExpr::SetOperation { op: SetOperator::Union, set_quantifier, .. } => {
                self.union(body, *set_quantifier)
            }
            SetExpr::SetOperation { op, .. } => refuse_feature(format!(
                "{op} is not supported: write IN or NOT IN with a subquery, or a join"
            )),
            SetExpr::Values(Values { explicit_row: _, value_keyword: _, rows }) => {
                let rows = Vec::from_iter(rows.iter().map(|row| &row.content[..]));
                let subqueries = self.subqueries(rows.iter().copied().flatten().collect())?;
                Ok(Select::all_of(TableRef::Values(rows, subqueries)))
            }
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_) | SetExpr::Merge(_) => {
                refuse_write()
            }
            SetExpr::Table(_) => unsupported("TABLE, unlike SELECT * FROM,"),
        }
    }

    fn union(&mut self, mut first: &'a SetExpr, quantifier: SetQuantifier) -> Result<Select<'a>> {
        let is_distinct = matches!(quantifier, SetQuantifier::None | SetQuantifier::Distinct);
        refuse_present(&[(!is_distinct && quantifier != SetQuantifier::All, "UNION BY NAME")])?;
        // A long chain leans to the left, and would count as deep nesting.
        let mut later = Vec::new();
        while let SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } =
            first
            && [quantifier, SetQuantifier::All].contains(set_quantifier)
        {
            later.push(&**right);
            first = left;
        }
        self.depth += 1;
        let branches = [first].into_iter().chain(later.into_iter().rev());
        let branches = branches.map(|branch| self.body(branch).and_then(|own| self.complete(own)));
        let table = TableRef::UnionAll(branches.collect::<Result<_>>()?);
        self.depth -= 1;
        Ok(Select { is_distinct, ..Select::all_of(table) })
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

fn direction(
    OrderByOptions { sort, nulls_first }: &OrderByOptions,
    is_postgres: bool,
) -> Result<Direction> {
    refuse_present(&[(matches!(sort, Some(OrderBySort::Using(_))), "ORDER BY with USING")])?;
    let descending = *sort == Some(OrderBySort::Desc);
    Ok(Direction { descending, nulls_first: nulls_first.unwrap_or(is_postgres && descending) })
}

/// An entry of any `ORDER BY`.
pub(crate) fn sort_key(
    OrderByExpr { expr, options, with_fill }: &OrderByExpr,
    is_postgres: bool,
) -> Result<(&Expr, Direction)> {
    refuse_present(&[(with_fill.is_some(), "WITH FILL")])?;
    Ok((expr, direction(options, is_postgres)?))
}

fn order(
    OrderBy { kind, interpolate }: &OrderBy,
    is_postgres: bool,
) -> Result<Vec<(Term<'_>, Direction)>> {
    refuse_present(&[(interpolate.is_some(), "INTERPOLATE")])?;
    let term =
        |key| sort_key(key, is_postgres).map(|(expr, direction)| (Term::Expr(expr), direction));
    match kind {
        OrderByKind::All(options) => Ok(vec![(Term::All, direction(options, is_postgres)?)]),
        OrderByKind::Expressions(all) => all.iter().map(term).collect(),
    }
}
