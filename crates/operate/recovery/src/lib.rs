//! Recovers a cluster from the loss of quorums.

pub mod ranges;
