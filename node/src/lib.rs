//! The data node: hosts at most one replica of each range and serves the public API.
//!
//! | module | what |
//! |---|---|
//! | `run` | start, run and shutdown of the process |
//! | `registration` | the identity of the node and the incarnation of this start, with or without the meta service |
//! | `log_check` | the position of the log, by which the meta service detects lost log entries |
//! | `oracle` | timestamps: requests are batched, never prefetched |
//! | `step_sender` | the way from the coordinator of transactions to the ranges |
//! | `grouped_writes` | the small writes and steps that came together, by range |
//! | `wire_errors` | the errors of the store as messages |
//! | `expiry_notice` | tells the meta service that rows have deadlines |
//! | `heartbeat` | reports to the meta service, and what it returns |
//! | `catalog` | the copy of the users, tokens and indexes of the cluster |
//! | `meta_members` | the stored members of the meta service |
//! | `reports` | the ranges in a heartbeat: those that changed |
//! | `loads` | CPU load of the node and of its ranges |
//! | `request_meter`, `request_rates`, `activity` | rates, latencies, failures and waits, for heartbeats |
//! | `meta_backup` | what the node keeps for a recovery of the meta service |
//! | `disk`, `disk_usage` | the free-space watermarks, and the size of the data directory |
//! | `damage` | damaged data directories |
//! | `redis` | the Redis port, and what its front end needs from the node |
//! | `postgres` | the same for the PostgreSQL port |
//! | `port`, `channels` | what both have in common |
//! | `service` | the RPCs: range services for clients that route, `isotherm.v1` for all others |

mod activity;
mod catalog;
mod channels;
mod config;
mod damage;
mod disk;
mod disk_growth;
mod disk_usage;
mod error;
mod exclusions;
mod expiry_notice;
mod grouped_writes;
mod heartbeat;
mod high_water;
mod loads;
mod log_check;
mod message_budget;
mod meta_backup;
mod meta_members;
mod meta_votes;
mod metrics;
mod oracle;
mod policy;
mod port;
mod postgres;
mod redis;
mod registration;
mod reports;
mod request_meter;
mod request_rates;
mod run;
mod sent_step;
mod service;
mod step_sender;
mod wire_errors;

pub use config::{NodeConfig, NodeTuning};
pub use error::NodeError;
pub use run::run;
