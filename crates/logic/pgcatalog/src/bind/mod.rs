//! From a syntax tree to a [tree](crate::tree) with types.

mod call;
mod expr;
mod from;
mod join_order;
mod label;
mod operators;
mod query;
mod select;
mod state;

pub(crate) use query::bind;
