//! Simulated clusters that have passed all checks (`crates/testing/simulation`).

mod record;
mod summary;

pub use record::Record;
pub use summary::{Counts, Summary};
