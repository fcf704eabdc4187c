//! Random lives of a table with a dashboard, and the rules for building.

mod dashboard;
mod leader;
mod policy;
mod rows;
