//! Writes many rows with bounded memory.
//!
//! [`presplit()`] prepares the ranges. A thread reads rows into a [`row_queue`], and a task passes them to [`Lanes`].

mod lanes;
mod presplit;
pub mod row_queue;
mod send_timer;
mod throttle;

pub use lanes::{Lanes, Speed};
pub use presplit::{PresplitWarning, presplit};
pub use send_timer::SendTimer;
