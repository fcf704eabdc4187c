//! Writes and removes many rows with bounded memory.
//!
//! [`presplit()`] prepares the ranges. A thread reads rows into a [`row_queue`], and a task passes them to a [`BulkWriter`].

mod counted_rows;
mod delete_span;
mod presplit;
pub mod row_queue;
mod send_timer;
mod writer;

pub use delete_span::{DeleteError, DeleteOutcome, delete_span};
pub use presplit::{PresplitWarning, presplit};
pub use send_timer::SendTimer;
pub use writer::{BulkWriter, Speed};
