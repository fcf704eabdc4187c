//! The nodes of the cluster: registration, identity of senders, and what the operator wants of them.

mod decommission;
mod high_water_check;
mod node_directory;

pub(crate) use high_water_check::{HighWaterCheck, with_gap};
pub(crate) use node_directory::{NodeDirectory, NodeStart};
