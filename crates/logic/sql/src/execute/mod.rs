//! Runs the stages of a statement, one after another.

mod allowance;
mod bucket_join;
mod bucket_keys;
mod buckets;
mod cursor;
mod explain;
mod gather;
mod generated;
mod in_parts;
mod joins;
mod merge;
mod overflow;
mod pages;
mod report;
mod run;
mod spilled;
mod spool;
mod subqueries;
mod temp_files;
mod windows;
mod workspace;

pub use allowance::Allowance;
pub use cursor::Cursor;
pub use temp_files::{TempFile, TempFiles};
