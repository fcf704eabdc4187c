//! The replicated state of a range: the commands in its log, and what applying them does.
//!
//! | module | what |
//! |---|---|
//! | `sizes` | the largest size of each stored record |
//! | `state` | the applied state of a replica, and the rules by which entries change it |
//! | `locks` | the intents and records of transactions, and what may join the queue of a key |
//! | `txn` | exports the steps of transactions, which are operations |
//! | `command` | the log entries of a range and their results |
//! | `ops` | exports the operations on rows from `isotherm_values` |
//!
//! Imports run one way, from the top of this table to the bottom.
//!
//! Everything here is synchronous, and uses no clock, task or network. `isotherm_rangestore` proposes the commands,
//! and passes the committed ones to [`state::ReplicaState::apply`].

pub mod command;
#[cfg(test)]
mod fuzz_tests;
pub mod locks;
pub mod sizes;
pub mod state;
#[cfg(test)]
mod tests;
pub mod txn;

pub use isotherm_values::ops;
