//! Runs the stages of a statement, one after another.

mod allowance;
mod cursor;
mod explain;
mod gather;
mod generated;
mod in_parts;
mod joins;
mod report;
mod run;
mod subqueries;
mod windows;
mod workspace;

pub use allowance::Allowance;
pub use cursor::Cursor;
