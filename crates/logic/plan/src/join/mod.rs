//! Hash joins with small tables, which travel in the plan.

mod classes;
mod hashes;
mod index;
mod probe;
mod table;

pub use hashes::class_hashes;
pub use index::Index;
pub(crate) use probe::Probe;
pub use table::{Join, JoinKey, JoinKind};
