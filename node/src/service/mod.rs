//! The internal RPCs of a node. `isotherm_gateway` has the public ones.
//!
//! * `range`, `range_stream`: requests of clients that route, sent to the leader of a range;
//! * `transactions`: transactions, which `isotherm_txn` coordinates, and their steps;
//! * `routes`: descriptors, leaders and addresses of the ranges that this node hosts;
//! * `aggregate`: aggregates over the ranges that this node leads, which `isotherm_query` computes;
//! * `queries`: lists, cancels and logs the running queries;
//! * `replica`: membership changes, requested from the leader by the meta service;
//! * `merge`: the steps of merges, requested from the leader by the meta service;
//! * `survivor`: the copies of this node, and the ranges that a recovery makes of them;
//! * `backup`: pieces of backups, which this node copies;
//! * `request_times`: where the time of a request went, for clients that ask;
//! * `meta_backup`: what a recovery of the meta service reads and changes;
//! * `ready`: the state that all of them share;
//! * `convert`: conversion between messages and the types of the store.

mod aggregate;
mod backup;
mod convert;
mod erase;
#[cfg(test)]
mod fuzz_tests;
mod merge;
mod meta_backup;
mod queries;
mod range;
mod range_stream;
mod ready;
mod replica;
mod request_times;
mod routes;
#[cfg(test)]
mod size_tests;
mod survivor;
mod transactions;

pub use backup::PieceCopies;
pub use merge::MergeRpc;
pub use meta_backup::MetaBackupRpc;
pub use queries::{QueryRpc, log_slow_query};
pub use range::RangeRpc;
pub use ready::Ready;
pub use replica::ReplicaRpc;
pub use survivor::SurvivorRpc;
pub use transactions::Transactions;
