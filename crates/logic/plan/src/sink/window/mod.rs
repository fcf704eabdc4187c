//! Window functions. They run on the coordinator over computed rows, so nothing here is ever sent.

mod call;
mod functions;
mod meter;
mod partition;
mod sliding;
mod sorted;
mod stage;

pub use call::{Edge, Window, WindowFunction};
pub use stage::{Computed, Windows};
