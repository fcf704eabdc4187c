//! `INSERT`, `UPDATE` and `DELETE` (ADR 0080). They are in PostgreSQL's dialect, and change one declared table.
//!
//! 1. [`WritePlan::new`] checks the text, and infers the types of its parameters.
//! 2. The plan names [`Candidate`]s, the rows that it may change. Either it [knows them](WritePlan::candidates), or they
//!    are the result of its *source*: an ordinary [`Statement`](crate::Statement) that is made of the same text.
//! 3. The caller reads the stored row of each candidate, and the plan says what [becomes of it](WritePlan::effect).

mod effects;
#[cfg(test)]
mod fuzz_tests;
mod pieces;
mod plan;
mod planning;
mod row_program;
mod scope;
#[cfg(test)]
mod tests;
mod text;

pub use effects::{Candidate, Effect, Found};
pub use pieces::{WRITE_BYTES_MAX, WRITE_PARAMETERS_MAX};
pub use plan::{Verb, WritePlan};
pub use row_program::Arguments;
pub use scope::Rights;
pub use text::{StatementKind, split_statements};
