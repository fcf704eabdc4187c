//! Writes by table, for every port and command (ADR 0079).
//!
//! A change of a row becomes a guard, a put or a delete, and a tally for each counter of its table. The transaction is marked with
//! the digest of the declarations, and leaders refuse it under any others.
//!
//! | module | what |
//! |---|---|
//! | `change` | changes of rows, and why they are refused |
//! | `lowering` | from changes to operations, and from rows to a refusal; no I/O |
//! | `bounds` | the limits of one group, and the cache of those that other tables give |
//! | `writer`, `insert` | sends one commit, or a batch of independent rows |
//! | `catalog` | reads and changes the declarations |
//! | `reconcile` | compares a counter with its table, which builds, checks and repairs it |
//! | `removal`, `unfinished` | deletes rows in parts, and completes statements that change declarations |

mod bounds;
mod catalog;
mod change;
mod insert;
mod lowering;
#[cfg(test)]
mod model_tests;
mod reconcile;
mod removal;
mod unfinished;
mod writer;

pub use catalog::{DefineError, Edits};
pub use change::{Commit, OldRow, Outcome, OverLimit, ReadGuard, Refusal, RowChange};
pub use insert::NewRow;
pub use isotherm_types::limits::TABLE_WRITE_ROWS_MAX as ROWS_MAX;
pub use reconcile::WrongGroups;
pub use writer::{GroupRows, TableWriter};
