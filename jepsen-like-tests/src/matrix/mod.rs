//! The matrix: one run for every workload under every fault. It takes longer than an hour, so its results are kept
//! in a file, each with the commit that it is from. Each session runs the cells that are missing.

mod cell;
mod commit;
mod pairs;
mod results;
mod session;
mod table;

pub use commit::tested_commit;
pub use session::{SessionOptions, run_session};
