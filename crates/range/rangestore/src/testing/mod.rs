//! A cluster of several stores in one process, with real disks and a simulated network that can be cut.
//!
//! For the tests of this crate only. Other tests cover processes, signals and power loss.
#![allow(clippy::unwrap_used)]

mod cluster;
mod crash_copy;
mod merges;
mod moves;
mod steps;

pub use cluster::{Cluster, ORACLE_START_MS, put, value};
pub use merges::Merge;
pub use steps::{attempt, prepare, step_reply};
