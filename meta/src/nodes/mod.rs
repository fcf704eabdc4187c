//! The nodes of the cluster: registration, identity of senders, and what the operator wants of them.

mod decommission;
mod node_directory;
mod witnesses;

pub(crate) use node_directory::{NodeDirectory, NodeStart};
pub(crate) use witnesses::{Witnesses, with_gap};
