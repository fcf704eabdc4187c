//! Evaluates a [tree](crate::tree).

mod budget;
mod cast;
mod eval;
mod general;
mod join;
mod machine;
mod patterns;
mod query;
mod select;
mod system;

pub(crate) use budget::Budget;
pub(crate) use query::execute;
