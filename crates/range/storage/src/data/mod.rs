//! The data engine: the state machines of all ranges on a node in one key space.
//!
//! | column family | key → value |
//! |---|---|
//! | `live` | enc(user key) → newest version, or its tombstone (`row.rs`) |
//! | `history` | enc(user key) ‖ inverted start ts → older versions with their end |
//! | `local` | per-range rows: descriptor, applied state, number of rows, deduplication ([`crate::LocalKey`]) |
//! | `lock` | enc(user key) ‖ suffix → intents and records of transactions |
//! | `agg` | headers of stored chunks, and enc(user key) → patch (`chunks/`) |
//!
//! The WAL is disabled, and flushes are atomic over all column families: after a crash the engine has
//! exactly the state of the last flush, and each range replays its log from the applied state in it.
//!
//! A read of key `k` at `T` returns the `live` row if its ts ≤ T; else the `history` row of `k` with the
//! largest start ≤ T, if its end is above T; else nothing. Every key with history has a live row (a value
//! or a tombstone) for as long as that history may be read. Compactions drop rows that no read can need any
//! more (`collector.rs`). A value with a deadline is visible only at timestamps below it.

mod batch;
mod changes;
#[cfg(test)]
mod changes_tests;
#[cfg(test)]
mod chunk_damage_tests;
#[cfg(test)]
mod chunk_tests;
mod chunk_view;
mod chunks;
mod collector;
mod compaction_space;
#[cfg(test)]
mod compaction_tests;
#[cfg(test)]
mod compression_tests;
mod cursor;
mod damage;
mod database;
mod deleted_runs;
#[cfg(test)]
mod deleted_runs_tests;
mod engine;
#[cfg(test)]
mod expiry_tests;
mod export;
#[cfg(test)]
mod fuzz_tests;
mod garbage;
mod level_0;
mod live_rows;
#[cfg(test)]
mod lock_tests;
mod overlay;
mod raw_snapshot;
mod read_only;
mod rewrite;
mod row;
mod row_buffer;
#[cfg(test)]
mod row_buffer_tests;
mod row_count;
mod row_memory;
mod row_tally;
mod scan;
mod snapshot;
mod step_hook;
mod step_progress;
mod suspects;
mod tables;
#[cfg(test)]
mod tables_tests;
#[cfg(test)]
mod tests;
mod unflushed;
mod versions;
mod visit;
mod write_stall;

pub use batch::DataBatch;
pub use changes::{Change, ChangeWindow, Changes};
pub use chunk_view::ChunkView;
pub use chunks::{
    ChunkBuild, ChunkFile, ChunkStore, ChunkUsage, DropReason, PatchCount, StoredChunk,
};
pub use collector::Family;
pub use compaction_space::{CompactionSizer, SizedCompaction};
pub use damage::{Extent, Loss};
pub use engine::{COMPACTION_BYTES_MAX, DataEngine, DataOptions, VerifyPosition};
pub use export::{SnapshotCf, SnapshotExport, SnapshotFile};
pub use garbage::Garbage;
pub use overlay::{DeadlineChange, InMemory, Overlay};
pub use read_only::{ReadOnlyData, StoredRow};
pub use row::Row;
pub use row_buffer::RowBuffer;
pub use row_count::RowCount;
pub use row_tally::RowTally;
pub use scan::{MvccScan, Scanned};
pub use snapshot::{Checksum, DataSnapshot, LockRow};
pub use step_hook::StepHook;
pub use step_progress::StepEvent;
pub use suspects::TableNumber;
pub use visit::Visited;
