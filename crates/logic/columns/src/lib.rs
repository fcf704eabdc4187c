//! Parsed columns: a second source of batches for the evaluator (ADR 0041, ADR 0053). No I/O, no clock.
//!
//! A scan leaves *chunks*: the newest rows of an interval of keys, as columns. Apply copies each later change into the *tail* of
//! its chunk, and parses nothing. A read hides the rows that the tail has replaced by its timestamp, and adds their new versions
//! as a second batch. Reads also merge long tails into their chunks. A chunk that is written but not read is dropped.
//!
//! A chunk on disk, with the *patches* of the rows that were written since, is a quicker way to read a snapshot than a scan.
//!
//! | file | what |
//! |---|---|
//! | `rows.rs`, `segment.rs` | rows before and after parsing |
//! | `tail.rs`, `delta.rs`, `chunk.rs` | changes before and after parsing, and what a chunk shows at a timestamp |
//! | `cache.rs` | the chunks of a replica; all that apply calls |
//! | `read.rs`, `fill.rs` | reads a span from memory, from chunks on disk, and from stored rows |
//! | `format.rs`, `disk.rs`, `load.rs`, `image.rs` | chunks on disk: their bytes, how they are read, and how they are made |
//! | `skip.rs`, `bounds.rs`, `summary.rs` | skips chunks by the bounds of their columns, in memory and on disk |
//! | `search.rs`, `filter.rs` | scans a table in key order, past the keys of other tables and the chunks that a filter rules out |
//! | `demand.rs` | the spans and fields that are worth storing |
//! | `check.rs` | compares a chunk with the stored rows |
//! | `budget.rs`, `usage.rs` | the memory of a node, and which columns deserve it |

mod bounds;
mod budget;
mod cache;
mod check;
mod chunk;
mod delta;
mod demand;
#[cfg(test)]
mod demand_tests;
mod disk;
#[cfg(test)]
mod disk_tests;
mod fill;
mod filter;
mod format;
#[cfg(test)]
mod format_tests;
#[cfg(test)]
mod fuzz_tests;
mod image;
#[cfg(test)]
mod keys_tests;
mod load;
mod miss;
mod read;
mod rows;
mod search;
#[cfg(test)]
mod search_tests;
mod segment;
mod skip;
#[cfg(test)]
mod skip_tests;
mod source;
mod summary;
mod tail;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod usage;

pub use budget::CacheBudget;
pub use cache::{ColumnCache, ReadTicket};
pub use check::equals_rows;
pub use chunk::Chunk;
pub use demand::Want;
pub use image::{Image, lacks_fields};
pub use miss::Miss;
pub use read::{Read, ReadOutcome};
pub use search::Search;
pub use source::{Consumer, DiskChunk, Memo, RowSnapshot, RowVersion, SnapshotRow};
