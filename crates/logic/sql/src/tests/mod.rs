//! Statements over tables in memory.

mod cases;
mod cursors;
pub(crate) mod described;
mod files;
mod growth;
mod join_keys;
mod misfits;
mod names;
mod nesting;
mod odd_rows;
mod patterns;
mod refusals;
mod results;
mod show_tables;
mod sizes;
mod spills;
mod steps;
pub(crate) mod table;
mod typed_plans;
mod windows;
mod zones;
