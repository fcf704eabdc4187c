//! Expressions, and their evaluation for a batch.

pub(crate) mod ambiguities;
mod arithmetic;
mod comparisons;
mod evaluation;
mod extreme;
mod extreme_loops;
mod joined;
mod key_loops;
pub mod key_shape;
mod loops;
mod op;
mod pattern;
mod positions;
mod program;
mod review;
mod set;
#[cfg(test)]
mod tests;
mod text;
mod time_loops;
mod time_op;
mod time_op_loops;
pub(crate) mod vector;

pub use ambiguities::is_placeholder;
pub use comparisons::compare_column;
pub use evaluation::{Evaluation, Input};
pub use extreme::{Extreme, Texts};
pub use joined::Dictionary;
pub(crate) use joined::{NO_ROW, Partners};
pub use op::{Comparison, Op};
pub use pattern::Pattern;
pub(crate) use positions::positions;
pub use program::{Expr, ExprId, External, ExternalFunction, Program};
pub use review::{Checks, TextOrder};
pub(crate) use review::{Review, Role};
pub use set::Set;
pub use time_op::TimeOp;
pub use vector::{Integers, Stored, Vector, Wide};
