//! Jepsen-style tests: clients run a workload on a cluster of real processes while a nemesis
//! injects faults. Every operation is recorded in a history, and a checker searches the history for
//! violations of the store's guarantees.
//!
//! ```text
//! workload ──ops──▶ target (client) ──▶ processes ◀──faults── nemesis
//!     └── invoke / ok / fail / info ──▶ history ──▶ checker ──▶ verdict
//! ```
//!
//! An operation ends `ok`, `fail` (certainly not applied) or `info` (unknown: every timeout, every
//! lost connection). All times come from one clock. At the end of a run every fault is undone, and
//! the final reads start when the cluster is ready again. A run with too few operations, with a longer
//! interruption than its faults explain, or whose checker could not decide, does not pass.

pub mod aftermath;
mod availability;
pub mod check;
mod cluster_batches;
pub mod cluster_target;
mod cluster_transactions;
pub mod counters;
mod disk_watch;
mod evidence;
pub mod history;
pub mod hot_reads;
mod kept_answers;
pub mod lives;
pub mod matrix;
mod model;
pub mod nemesis;
pub mod operation;
pub mod options;
pub mod patience;
mod plain_backup;
mod preparation;
pub mod probes;
mod redis;
pub mod report;
pub mod run;
mod runs;
pub mod sql_joins;
mod sql_totals;
pub mod stored_columns;
pub mod target;
pub mod transaction;
pub mod watches;
pub mod workload;

#[cfg(test)]
mod memory_target;
