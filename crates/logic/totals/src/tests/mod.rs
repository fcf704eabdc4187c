//! Random lives of a table with a dashboard, and the rules for building.

mod copies;
mod dashboard;
mod fuzz_tests;
mod leader;
mod policy;
mod rows;
