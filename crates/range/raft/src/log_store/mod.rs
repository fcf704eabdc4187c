//! The Raft log of one replica, stored in the node's shared log engine.
//!
//! The engine writes the logs of all groups with one thread and one sync per batch. This module is the part
//! of one consensus instance: openraft's traits ([`LogStore`], [`LogReader`]), the newest entries in memory,
//! and the index up to which the log is durable ([`LogView::flushed`]).
//!
//! To ensure correctness:
//! * an entry is readable when `append` returns, and reported as flushed only after its sync;
//! * the engine executes the submitted writes in order, so a vote, an append, a truncation and another append
//!   of one replica reach the disk in that order; a write is submitted and applied to the state in memory
//!   under one lock;
//! * an append with a provisional entry, and every write after it, is submitted only when that entry is confirmed (`held.rs`);
//! * entries are contiguous: an append that does not follow the last entry is refused;
//! * every call of a replaced instance is refused: its generation is old, or the log was closed
//!   ([`LogView::close`]), after which it submits no more writes.

mod held;
mod open;
mod reader;
mod sizes;
mod state;
mod storage;
mod tail;
mod view;

pub(crate) use open::StoredState;
pub use open::{is_damage, lacks};
pub use reader::{LogReader, READ_BYTES_MAX};
pub use state::tails_bytes;
pub use storage::LogStore;
pub use view::LogView;
