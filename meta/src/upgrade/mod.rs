//! Upgrades: the cluster version that every process supports, and the change of the version in use.
//!
//! A new cluster is founded at `ClusterVersion::OLDEST`, and an older one raises itself to that version (ADR 0064). Beyond
//! it, the version is raised in two cases only: before the bootstrap of a new cluster, and by `isotherm upgrade
//! finalize`. Both raise it to the newest version that all processes support. `finalize` is refused while a
//! process has not reported what it supports; the bootstrap then keeps the version.

mod inventory;
mod upgrader;

pub(crate) use inventory::{Process, ProcessKind, too_old};
pub(crate) use upgrader::Upgrader;
