//! Limits of the executor.

pub use isotherm_types::limits::{PARTIAL_BYTES_MAX, PIECES_BYTES_MAX};
use std::time::Duration;

/// Most queries that read rows at the same time. As many can read indexes.
pub const ACTIVE_MAX: usize = 16;
/// Most queries that wait to be read; more are refused as busy.
pub const WAITING_MAX: usize = 256;
/// Most brief slices at a time. While all permits are taken, they read cached columns or the rows that an index lacks.
pub const BRIEF_SLICES_MAX: usize = 4;
/// A query gets brief slices until it has had this time on the threads.
pub const BRIEF_TIME: Duration = Duration::from_millis(100);
/// The suggested pause before a retry when too many queries wait.
pub const BUSY_PAUSE: Duration = Duration::from_millis(200);

/// An encoded plan up to this size never waits for memory, …
pub const SMALL_PLAN_BYTES: usize = 8 << 10;
/// … and one up to this size not for that of larger ones.
pub const LARGE_PLAN_BYTES: usize = 128 << 10;
/// The memory that a plan counts until it is decoded, as a multiple of its encoded size.
pub const DECODED_FACTOR: usize = 32;
/// Time limit for getting the memory of a plan. The caller gets no keep-alive message meanwhile.
pub const PLAN_WAIT_MAX: Duration = Duration::from_secs(1);

/// Number of parts that are read from indexes at the same time. Each mostly waits for a check of the leadership.
pub const INDEX_READS: usize = 512;
/// Most groups of all parts that are read from indexes at the same time.
pub const INDEX_GROUPS: usize = 40_000;
/// Time limit for the range of a slice, but not for the pacer or the work. It is reached when the range has no quorum, for example.
pub const SLICE_TIMEOUT: Duration = Duration::from_secs(5);
/// A span with more bytes on disk is read by several threads.
pub const PARALLEL_BYTES: u64 = 8 << 20;

/// Most [work](isotherm_plan::Usage::work) on the rows that are evaluated at once: some tens of milliseconds.
pub const STRIDE_WORK_MAX: usize = 32 << 20;
/// Their values and their new groups may always take this much memory, …
pub const STRIDE_FREE_BYTES: usize = 2 << 20;
/// … and up to this much while the node has it.
pub const STRIDE_BYTES_MAX: usize = 16 << 20;
/// A single row that needs more waits this long for earlier results to leave the node.
pub const OVERSIZED_WAIT_MAX: Duration = Duration::from_secs(2);

/// A partial result is sent at least this often, …
pub const SEND_EVERY: Duration = Duration::from_millis(500);
/// … when its groups take this much memory, …
pub const PIECE_BYTES: usize = 4 << 20;
/// … or up to this much while the node has as much again to spare, because many groups would be sent again and again, …
pub const LARGE_PIECE_BYTES: usize = 32 << 20;
/// … when its spans take this much of a message, …
pub const PIECE_SPANS_BYTES: usize = 8 << 10;
/// … and at this size while the memory of the node is short. Smaller pieces cost time, because groups are created again.
pub const SMALL_PIECE_BYTES: usize = 128 << 10;
/// Most that one slice adds to a piece. With the pieces that it is merged with, it must stay within the limit of a result.
pub const GROWTH_BYTES_MAX: usize = 8 << 20;
/// A piece of [`PIECE_BYTES`] or more can wait this long, while small ones are sent instead.
pub const LARGE_SEND_EVERY: Duration = Duration::from_secs(4);
/// A plan's pieces with many groups are merged up to this size, because those of several threads have mostly the same groups.
pub const LARGE_MERGED_BYTES: usize = 16 << 20;
/// Most pieces that wait to be sent; reading stops at this limit.
pub const PIECES_WAITING_MAX: usize = 4;

/// Pieces that are complete within this time are sent together, up to [`PIECES_BYTES_MAX`].
pub const GATHER: Duration = Duration::from_millis(20);
/// Partial results with more bytes are not merged on the async threads.
pub const INLINE_BYTES_MAX: usize = 512 << 10;
