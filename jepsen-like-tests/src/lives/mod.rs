//! Simulated clusters that have passed all checks (`crates/simulation`).

mod record;
mod summary;

pub use record::Record;
pub use summary::{Counts, Summary};
