//! Runs the statements that write (ADR 0080).
//!
//! A statement fills a [`Draft`](draft::Draft) with the changes of its rows, each guarded by the version that it has read. The
//! draft is committed by itself, or added to a [`Block`]. A statement in parts makes one draft after the other.

mod block;
mod block_end;
mod call;
mod copy;
mod draft;
mod list;
mod options;
mod parts;
mod prepared;
mod statement;

pub use block::{Block, Isolation, Savepoint};
pub use copy::CopyIn;
pub use options::{IN_PARTS_SETTING, Progress, WriteOptions, Written};
pub use prepared::PreparedWrite;
