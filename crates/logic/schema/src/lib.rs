//! Declared tables (ADR 0059). A [`KeyPattern`] selects the rows of a table, and each [`Column`] has a type. No I/O, no clock.
//!
//! The meta service stores each [`Declaration`] as a setting, and the other processes find its [`Table`] among the [`Tables`].
//! A leader calls [`Tables::check`] for every put. A writer makes a [`Row`] with [`Column::assign`], and stores what
//! [`Table::encode`] returns. Errors are sentences for the user.

mod assign;
mod check;
mod column;
mod column_type;
mod counted;
mod counter;
mod declaration;
mod fields;
mod grouping;
mod pattern;
mod predicate;
mod record;
mod row;
#[cfg(test)]
mod row_tests;
mod suggestion;
mod table;
mod tables;
#[cfg(test)]
mod tests;
mod violation;

pub use check::{Misfit, Part};
pub use column::{Column, ColumnDefault, nested_path};
pub use column_type::ColumnType;
pub use counter::{Bound, Counter, CounterState, Limit, Measure};
pub use declaration::{Declaration, TableState, statement_digest};
pub use fields::Fields;
pub use grouping::{GroupBound, GroupKeys, GroupLimit, Grouping};
pub use pattern::{KeyPattern, with_doubled_braces};
pub use predicate::{Check, Predicate};
pub use row::{Encoded, Row};
pub use suggestion::{Suggester, Suggestion};
pub use table::Table;
pub use tables::Tables;
pub use violation::Violation;
