//! The Redis ports of a cluster as the target of a workload.

mod connection;
mod ports;
mod tally;
mod target;

pub(crate) use ports::Ports;
