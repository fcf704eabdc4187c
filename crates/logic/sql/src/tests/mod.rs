//! Statements over tables in memory.

mod cases;
mod cursors;
mod names;
mod nesting;
mod patterns;
mod refusals;
mod results;
pub(crate) mod table;
mod windows;
