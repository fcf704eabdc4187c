//! From the syntax of expressions to the graph.

mod aggregates;
mod columns;
mod comparisons;
mod functions;
mod operators;
mod patterns;
mod scope;
mod state;
mod subqueries;
mod types;

pub(crate) use scope::is_called;
pub use state::Context;
pub(crate) use state::{Alias, Lowering, Relation};
