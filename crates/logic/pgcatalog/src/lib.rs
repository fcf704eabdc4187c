//! Answers statements about PostgreSQL's catalog: `pg_catalog` and `information_schema`. No I/O, no clock.
//!
//! Drivers change their statements with every release, so these are interpreted, and never matched by their text. The
//! interpreter sees only [`Facts`], and no row of a user's table.
//!
//! | module | what |
//! |---|---|
//! | `schema` | the relations, types and functions that exist |
//! | `objects`, `content`, `constraints` | OIDs and rows, from the facts |
//! | `bind` | resolves names and types and orders joins, without any facts; its result is a `tree` |
//! | `run` | evaluates the tree within a budget |
//!
//! Most hard expressions of drivers concern indexes, triggers and policies, whose relations are empty. So an unknown
//! function, operator or type fails only when a row reaches it.

mod bind;
mod cell;
mod concerns;
mod constraints;
mod content;
mod error;
mod facts;
#[cfg(test)]
mod fuzz_tests;
mod kind;
mod objects;
mod parse;
mod run;
mod schema;
mod statement;
#[cfg(test)]
mod tests;
mod tree;

pub use concerns::concerns;
pub use facts::{Backend, Effect, Facts, Outcome};
pub use statement::{describe, run};
