//! The meta service of Isotherm: one Raft group that holds the partition map, the node registry,
//! the timestamp oracle, the id allocator and the cluster's settings.
//!
//! Each module imports only those above it:
//!
//! | module | what |
//! |---|---|
//! | `load_history` | load, activity and events over time; pure data |
//! | `state` | the replicated state and the commands that change it |
//! | `settings` | cluster settings: validation of changes, values in use |
//! | `member` | one member of the group: the agreed state, the leader, proposals |
//! | `oracle` | the timestamp oracle: windows, physical clock, quorum rounds |
//! | `clock_watch` | the wall clocks of all members |
//! | `registry` | what nodes report to the leader; in memory only |
//! | `membership` | changes of the members |
//! | `history` | the safe point, and timestamps that are protected for long reads and backups |
//! | `node_logs` | how far the logs of nodes are synced |
//! | `zones` | whether the loss of a zone is survived |
//! | `nodes` | registration and intent of nodes |
//! | `upgrade` | the cluster version |
//! | `health` | which nodes and members are slow or partly cut off, by their reports |
//! | `steps` | changes of ranges that their leaders execute |
//! | `operations` | planning and execution of moves and merges |
//! | `recording` | records those histories |
//! | `scheduling` | execution of the decisions of `crates/logic/scheduler`, and their journal |
//! | `problems` | problems of the cluster for operators |
//! | `events` | finds failures, elections and operations for the history |
//! | `diagnosis` | what takes most of the time of requests now |
//! | `warnings` | what they should know about a healthy cluster |
//! | `replica_progress` | how far the ranges are from the configured number of replicas |
//! | `stop_reservations` | the processes that were told that they may stop |
//! | `can_stop` | whether a process may stop now |
//! | `parts` | all of these together |
//! | `service` | the RPCs; the only module that knows the messages on the wire |
//! | `process` | start and shutdown of a member, and the tasks of the leader |
//! | `inspect` | the replicated state in the directory of a member that has ended |
//! | `recovery` | a new generation of the service, from a surviving member or from the nodes |
//!
//! Only the leader serves requests; the other members respond with the id of the leader.

mod bootstrap;
mod can_stop;
mod clock_watch;
mod config;
mod diagnosis;
mod error;
mod events;
mod health;
mod history;
pub mod inspect;
mod load_history;
mod member;
mod membership;
mod node_logs;
mod nodes;
mod operations;
mod oracle;
mod outlook;
mod parts;
mod problems;
mod process;
mod recording;
pub mod recovery;
mod registry;
mod replica_progress;
mod request_error;
mod scheduling;
mod service;
mod settings;
mod state;
mod steps;
mod stop_reservations;
#[cfg(test)]
mod tests;
mod upgrade;
mod warnings;
mod zones;

use isotherm_types::metrics;

pub use config::{BootstrapConfig, MetaConfig};
pub use error::MetaError;
pub use oracle::WAITS_FOR_CLOCK;
pub use process::{ConsoleRoutes, run, successors_of_removed};
