//! SQL over the rows of one key prefix (ADR 0040). No I/O, no clock.
//!
//! 1. [`Statement::parse`] checks the text, and finds the span, which the caller authorizes.
//! 2. [`Statement::plan`] makes a [`Cursor`]; for `*` and `DESCRIBE` it needs a [`Sample`] of the rows.
//! 3. The cursor says which plan to run on which keys, takes the partial results, and returns rows and warnings.
//!
//! The parser accepts far more than is executed here. So its nodes are taken apart without `..`, and whatever is not used is
//! refused: a new clause in the library is then an error of the compiler, and never ignored.

mod checks;
mod cursor;
mod depth;
mod emit;
mod error;
mod first_format;
#[cfg(test)]
mod fuzz_tests;
mod graph;
mod lower;
mod parse;
mod planner;
mod remarks;
mod sample;
mod select;
mod span;
mod statement;
#[cfg(test)]
mod tests;
mod warning;

pub use cursor::Cursor;
pub use error::SqlError;
pub use lower::Context;
pub use parse::Mode;
pub use sample::Sample;
pub use statement::Statement;
pub use warning::Warning;
