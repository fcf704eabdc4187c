//! Parsed columns in memory: a second source of batches for the evaluator (ADR 0041). No I/O, no clock.
//!
//! A scan leaves *chunks*: the newest rows of an interval of keys, as columns. Apply copies each later change into the *tail* of
//! its chunk, and parses nothing. A read hides the rows that the tail has replaced by its timestamp, and adds their new versions
//! as a second batch. Reads also merge long tails into their chunks. A chunk that is written but not read is dropped.
//!
//! | file | what |
//! |---|---|
//! | `rows.rs`, `segment.rs` | rows before and after parsing |
//! | `tail.rs`, `delta.rs`, `chunk.rs` | changes before and after parsing, and what a chunk shows at a timestamp |
//! | `cache.rs` | the chunks of a replica; all that apply calls |
//! | `read.rs`, `fill.rs` | reads a span from chunks, and from stored rows that become chunks |
//! | `check.rs` | compares a chunk with the stored rows |
//! | `budget.rs`, `usage.rs` | the memory of a node, and which columns deserve it |

mod budget;
mod cache;
mod check;
mod chunk;
mod delta;
mod fill;
#[cfg(test)]
mod keys_tests;
mod miss;
mod read;
mod rows;
mod segment;
mod source;
mod tail;
#[cfg(test)]
mod tests;
mod usage;

pub use budget::Budget;
pub use cache::{ColumnCache, Ticket};
pub use chunk::Chunk;
pub use miss::Miss;
pub use read::{Outcome, Read};
pub use source::{Consumer, StoredRow, StoredRows, Version};
