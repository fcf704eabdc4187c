//! SQL over the rows of key prefixes (ADR 0040, ADR 0054). No I/O of its own, no clock.
//!
//! 1. [`Statement::parse`] checks the text, and finds the spans, which the caller authorizes.
//! 2. [`Statement::plan`] makes a [`Cursor`]; for `*`, `DESCRIBE` and ambiguous names it needs a [`Sample`] of the rows.
//! 3. The cursor says which plan to run on which keys, takes the partial results, and returns rows.
//! 4. [`Cursor::check`] fails if a name or a value makes those rows wrong. The caller passes on no row before that.
//!
//! The parser accepts far more than is executed here. So its nodes are taken apart without `..`, and whatever is not used is
//! refused: a new clause in the library is then an error of the compiler, and never ignored.

mod ambiguity;
mod bind;
mod checks;
mod clock;
mod condition;
pub mod ddl;
mod declared;
pub mod depth;
mod diagnostics;
mod dialect;
pub mod dml;
mod emit;
mod error;
mod execute;
#[cfg(test)]
mod fuzz_tests;
mod graph;
mod identities;
mod kinds;
mod layout;
mod lower;
mod node;
mod number_text;
mod parse;
mod planner;
mod redact;
mod respell;
mod result_types;
mod sample;
mod span;
mod span_set;
mod stages;
mod statement;
mod steps;
mod syntax;
mod table_name;
mod table_search;
#[cfg(test)]
mod tests;
mod typing;
mod unknown;
mod warning;
mod write_syntax;
mod zones;

pub use declared::declared_columns;
pub use error::SqlError;
pub use execute::{Allowance, Cursor, TempFile, TempFiles};
pub use lower::{Context, Postgres};
pub use parse::Mode;
pub use redact::without_constants;
pub use sample::{Sample, Samples};
pub use statement::{Planning, Statement, check_parameters};
pub use steps::{Checkpoint, StepCounter};
pub use table_search::TableSearch;
pub use unknown::Undeclared;
pub use warning::Warning;
