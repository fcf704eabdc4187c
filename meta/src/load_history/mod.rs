//! The past of the cluster, for the heat map and the charts of the console. Pure data: no clock, no I/O.
//!
//! | module | what |
//! |---|---|
//! | `history` | columns of several widths and events, within a limit of memory |
//! | `load_column` | the load of all keys during one interval |
//! | `load_event` | a change that the scheduler made |
//! | `hot_prefix` | the keys inside of a range that cause much of its load |
//! | `activity_column` | the figures of the nodes during one interval |
//! | `cluster_event` | a failure, an election or an operation |

mod activity_column;
mod cluster_event;
#[cfg(test)]
mod fuzz_tests;
mod history;
mod hot_prefix;
mod load_column;
mod load_event;

pub(crate) use activity_column::ActivityColumn;
pub(crate) use cluster_event::{ClusterEvent, EventKind};
pub(crate) use history::{Column, Event, History, HistoryPage, tier_of};
pub(crate) use hot_prefix::{HotPrefix, hot_prefixes};
pub(crate) use load_column::{LoadColumn, SpanLoad};
pub(crate) use load_event::LoadEvent;

/// The load of all keys, and the changes of the scheduler.
pub(crate) type LoadHistory = History<LoadColumn, LoadEvent>;
/// The figures of the nodes, and all other events.
pub(crate) type ActivityHistory = History<ActivityColumn, ClusterEvent>;
