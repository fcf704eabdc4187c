//! Reads the replicas in the data directory of a node that has ended. Nothing is changed.
//!
//! Everything that is returned is bounded: long values are cut, and of an entry with many operations only the
//! first ones are kept. What cannot be decoded is reported instead of ending the inspection, because damaged
//! directories are what it is for.

mod entry;
mod lock;
mod node_files;
mod preview;
mod replica;

pub use entry::{EntryId, StoredEntry, StoredOp};
pub use lock::StoredLock;
pub use node_files::{NodeFiles, StoredValue};
pub use preview::Preview;
pub use replica::{StoredReplica, StoredVote};
