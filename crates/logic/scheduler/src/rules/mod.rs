//! The rules, one per file, in the order in which they run.
//!
//! A rule acts only on free ranges ([`crate::round::SchedulingRound::is_free`]), so for the same range an
//! earlier rule takes precedence. The documentation of each rule says what it does, what it must not do,
//! and why. `gather_extent`, `gather_plan`, `gather_site`, `possible_transfer`, `split_keys`, `split_targets` and `swap` are
//! parts of rules.

pub(crate) mod count;
pub(crate) mod disk;
pub(crate) mod evacuate;
pub(crate) mod gather;
mod gather_extent;
mod gather_plan;
mod gather_site;
pub(crate) mod leader_load;
pub(crate) mod merge;
pub(crate) mod placement;
mod possible_transfer;
pub(crate) mod repair;
pub(crate) mod replica_load;
pub(crate) mod split;
pub(crate) mod split_keys;
mod split_targets;
pub(crate) mod surplus;
pub(crate) mod swap;
pub(crate) mod trial;
pub(crate) mod warm_merge;
