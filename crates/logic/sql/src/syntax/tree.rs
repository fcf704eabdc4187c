//! A query as a tree of `SELECT`s. Its expressions stay those of the parser.

use isotherm_plan::value::tuple::Direction;
use isotherm_types::Key;
use sqlparser::ast::{Expr, Ident, NamedWindowDefinition, Query};
use std::rc::Rc;

/// The state that all queries of a statement share.
#[derive(Default)]
pub(crate) struct Syntax<'a> {
    /// Each mention of a stored table.
    pub tables: Vec<&'a Ident>,
    /// Every `SELECT` of the statement, since each can name a stored table.
    pub selects: Vec<Rc<Select<'a>>>,
    /// Set by `SETTINGS empty_text = 'null'`.
    pub empty_is_null: bool,
    pub(super) is_postgres: bool,
    pub(super) namespace: Key,
    /// The queries of `WITH` that can be named here, innermost last.
    pub(super) common: Vec<FromItem<'a>>,
    /// Number of enclosing queries.
    pub(super) depth: usize,
}

/// A `SELECT`. Any other query, such as a `UNION`, is represented as the table of a `SELECT *`.
#[derive(Default)]
pub(crate) struct Select<'a> {
    pub is_distinct: bool,
    pub distinct_on: &'a [Expr],
    pub items: Vec<Item<'a>>,
    pub from: Vec<FromItem<'a>>,
    pub condition: Option<&'a Expr>,
    pub group_by: Vec<Term<'a>>,
    pub having: Option<&'a Expr>,
    pub windows: &'a [NamedWindowDefinition],
    pub qualify: Option<&'a Expr>,
    pub order_by: Vec<(Term<'a>, Direction)>,
    pub limit: Option<&'a Expr>,
    pub offset: Option<&'a Expr>,
    /// The subqueries within the expressions above.
    pub subqueries: Vec<Subquery<'a>>,
}

pub(crate) enum Item<'a> {
    /// The `*` of one table, or of all tables.
    Star(Option<&'a Ident>),
    Expr(&'a Expr, Option<&'a Ident>),
}

/// An entry of `GROUP BY` or `ORDER BY`.
pub(crate) enum Term<'a> {
    All,
    Expr(&'a Expr),
}

/// A table, and how it is joined with those before it.
#[derive(Clone)]
pub(crate) struct FromItem<'a> {
    pub table: TableRef<'a>,
    /// The name that may precede columns: the alias of the table, or else its name.
    pub name: Option<&'a Ident>,
    pub has_alias: bool,
    /// New names for its first columns.
    pub columns: Vec<&'a Ident>,
    pub is_left: bool,
    /// Whether the table follows `JOIN`, and not a comma.
    pub is_joined: bool,
    pub on: Option<&'a Expr>,
    pub using: Vec<&'a Ident>,
}

#[derive(Clone)]
pub(crate) enum TableRef<'a> {
    /// A position in [`Syntax::tables`].
    Stored(usize),
    Query(Rc<Select<'a>>),
    /// A query of the outermost `WITH`, with its name. It sees no table of the query that uses it.
    Common(Rc<Select<'a>>, &'a Ident),
    UnionAll(Vec<Rc<Select<'a>>>),
    Values(Vec<&'a [Expr]>, Vec<Subquery<'a>>),
    Series(Vec<&'a Expr>, Vec<Subquery<'a>>),
}

/// A query within an expression.
#[derive(Clone)]
pub(crate) struct Subquery<'a> {
    pub query: &'a Query,
    pub usage: SubqueryUse,
    pub select: Rc<Select<'a>>,
}

/// How an expression uses a subquery.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SubqueryUse {
    Value,
    In,
    Exists,
}

impl Syntax<'_> {
    pub fn new(is_postgres: bool, namespace: Key) -> Self {
        Self { is_postgres, namespace, ..Self::default() }
    }

    /// Whether two names are the same. In PostgreSQL's dialect, names without quotes are in lower case already.
    pub(super) fn are_same(&self, a: &Ident, b: &Ident) -> bool {
        a.value == b.value || (!self.is_postgres && a.value.eq_ignore_ascii_case(&b.value))
    }
}

impl<'a> FromItem<'a> {
    pub(super) fn of(table: TableRef<'a>) -> Self {
        let (name, has_alias, columns, is_left, on, using) = Default::default();
        Self { table, name, has_alias, columns, is_left, is_joined: false, on, using }
    }
}

impl<'a> Select<'a> {
    pub(super) fn all_of(table: TableRef<'a>) -> Self {
        Self { items: vec![Item::Star(None)], from: vec![FromItem::of(table)], ..Self::default() }
    }

    /// The expressions that can read the tables or the result of this `SELECT`.
    pub(super) fn expressions(&self) -> Vec<&'a Expr> {
        let mut all = Vec::from_iter(self.distinct_on);
        for item in &self.items {
            all.extend(if let Item::Expr(expr, _) = item { Some(*expr) } else { None });
        }
        all.extend(self.from.iter().filter_map(|item| item.on).chain(self.qualify));
        all.extend([self.condition, self.having, self.limit, self.offset].into_iter().flatten());
        for term in self.group_by.iter().chain(self.order_by.iter().map(|(term, _)| term)) {
            all.extend(if let Term::Expr(expr) = term { Some(*expr) } else { None });
        }
        all
    }
}
