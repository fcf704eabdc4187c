//! Simulated clusters that have passed all checks (`crates/testing/simulation`).

mod kind;
mod record;
mod summary;

pub use kind::{Kind, Plot};
pub use record::Record;
pub use summary::{Counts, Summary};
