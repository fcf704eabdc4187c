//! Columns in a life: a reader makes the nodes cache and store them, and they must equal the rows.
//!
//! The nodes do most of the comparing, which needs no messages: each chunk that a total reads, each answer of a kept
//! total, and samples of the others.

mod coverage;
mod panels;
mod reader;

pub use coverage::{ColumnCoverage, check_and_count};
pub use reader::{compare, during};
