//! Declared tables (ADR 0059). A declaration is a view of stored rows: a [`KeyPattern`] selects them, and each [`Column`] has a type.
//! No I/O.
//!
//! The meta service stores each [`Table`] as a setting, and SQL finds it among the [`Tables`]. Errors are sentences for the user.

mod column;
mod fields;
mod pattern;
mod suggestion;
mod table;
#[cfg(test)]
mod tests;

pub use column::{Column, ColumnType, nested_path};
pub use fields::Fields;
pub use pattern::{KeyPattern, with_doubled_braces};
pub use suggestion::{Suggester, Suggestion};
pub use table::{Misfit, Part, Table, Tables};
