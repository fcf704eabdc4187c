//! Statements over tables in memory.

mod refusals;
mod results;
pub(crate) mod table;
