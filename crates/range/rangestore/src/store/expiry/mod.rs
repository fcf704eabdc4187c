//! Background work for rows with deadlines.
//!
//! | file | what |
//! |---|---|
//! | `sweeper.rs` | has leaders delete expired rows |
//! | `refiller.rs` | reads the deadlines that are not in memory, before they are due |
//! | `memory.rs` | divides the node's memory for deadlines |
//! | `time_estimate.rs` | the oracle's time without a request |

mod memory;
mod refiller;
mod sweeper;
#[cfg(test)]
mod tests;
mod time_estimate;

pub use refiller::Refiller;
pub use sweeper::Sweeper;
