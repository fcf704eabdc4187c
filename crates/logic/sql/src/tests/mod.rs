//! Statements over tables in memory.

mod patterns;
mod refusals;
mod results;
pub(crate) mod table;
