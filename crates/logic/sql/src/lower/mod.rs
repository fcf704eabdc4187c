//! From the syntax of expressions to the graph.

mod age;
mod aggregates;
mod assignment;
mod casts;
mod coercions;
mod columns;
mod comparisons;
mod declared;
mod deviations;
mod differences;
mod exact_names;
mod frames;
mod functions;
mod intervals;
mod lists;
mod members;
mod numbers;
mod operators;
mod parameters;
mod patterns;
mod postgres_functions;
mod row_comparisons;
mod scope;
mod state;
mod subqueries;
mod time_formats;
mod times;
mod types;
mod windows;
mod zoned;

pub(crate) use casts::named;
pub(crate) use scope::is_called;
pub(crate) use state::{Alias, Lowering, NOW, Relation};
pub use state::{Context, Postgres};
#[cfg(test)]
pub(crate) use {functions::USAGE, windows::USAGE as WINDOW_USAGE};
