//! From the syntax of queries to stages.
//!
//! A subquery that only selects, filters and joins is merged into the query that reads it, so that the leaders still aggregate. Any
//! other becomes a stage.

mod before_windows;
mod binder;
mod clauses;
mod distinct_on;
mod from;
mod generated;
mod output_names;
mod rollup;
mod spans;
mod union;
mod windows;

pub(crate) use binder::Binder;
pub(crate) use output_names::output_name;
pub(crate) use spans::spans;
