//! The clauses of a query that are executed. All others are refused here.

mod from;
mod query;
mod select;
mod subqueries;
mod tree;

pub(crate) use query::sort_key;
pub(crate) use subqueries::conjuncts;
pub(crate) use tree::{FromItem, Item, Select, Subquery, SubqueryUse, Syntax, TableRef, Term};
