//! Stored chunks: data that is derived from the rows of a span, and that may be dropped at any time (ADR 0053).
//!
//! A chunk is a file that never changes, and a *header* in `agg` that names it. The batch that writes a row of its span also
//! writes a copy of that row to `agg`: its *patch*.
//!
//! **In every snapshot of the engine, a chunk with its patches equals the `live` rows of its span.** The rule uses no log index,
//! range or clock, so it holds through crashes, splits and merges. Only an ingest or a drop of files suspends it, for a span that
//! serves no reads meanwhile, and that is deleted again after a crash.
//!
//! | file | what |
//! |---|---|
//! | `file.rs` | sections with checksums, whose content the engine does not know |
//! | `chunk.rs` | a header, and what is known of its patches |
//! | `directory.rs` | the chunks and the running build in memory, which decide what a write has to copy |
//! | `store.rs` | changes the directory and the engine together |
//! | `build.rs` | adds chunks |
//! | `damage.rs` | keeps a damaged file of `agg` from stopping the engine |

mod build;
mod chunk;
mod damage;
mod directory;
mod file;
#[cfg(test)]
mod fuzz_tests;
mod store;

pub use build::ChunkBuild;
pub use chunk::{PatchCount, StoredChunk};
pub(super) use damage::PatchDamage;
pub use file::ChunkFile;
pub use store::{ChunkStore, ChunkUsage, DropReason};
