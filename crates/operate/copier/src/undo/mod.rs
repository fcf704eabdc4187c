//! Takes back the changes of a span between two timestamps, from the history that the cluster keeps.
//!
//! A coalesced watch names each changed key once, with its rows at both timestamps. [`Undo::preview`] only counts them, and
//! [`Undo::run`] reads them again and writes, so the memory does not depend on their number. It is not atomic: each batch
//! is a transaction, whose guards keep what others have written since.

mod batches;
mod error;
mod history;
mod run;
mod step;
mod tally;
mod undone;
mod write;

pub use error::UndoError;
pub use history::KeptHistory;
pub use run::Undo;
pub use tally::{CountedKeys, UndoTally};
pub use undone::Undone;
