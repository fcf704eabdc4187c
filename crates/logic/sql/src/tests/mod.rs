//! Statements over tables in memory.

mod cases;
mod cursors;
mod names;
mod nesting;
mod patterns;
mod refusals;
mod results;
mod show_tables;
pub(crate) mod table;
mod windows;
