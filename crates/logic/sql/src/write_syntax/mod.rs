//! The syntax of `INSERT`, `UPDATE` and `DELETE`, and the query that each implies.

mod clauses;
mod source;

pub(crate) use clauses::{
    Action, Change, Conflict, Rows, Write, is_default, names_of, positions, targets,
};
pub(crate) use source::{Source, declared};
