//! Expressions, and their evaluation for a batch.

mod evaluation;
mod loops;
mod op;
mod pattern;
mod program;
#[cfg(test)]
mod tests;
mod text;
mod vector;

pub use evaluation::{Evaluation, Input};
pub use loops::compare_column;
pub use op::{Comparison, Op};
pub use pattern::Pattern;
pub use program::{Expr, ExprId, External, ExternalFunction, Program};
pub use vector::{Integers, Vector};
