//! From the syntax of expressions to the graph.

mod columns;
mod comparisons;
mod functions;
mod operators;
mod patterns;
mod state;
mod types;

pub use state::Context;
pub(crate) use state::{Alias, Lowering, Names};
