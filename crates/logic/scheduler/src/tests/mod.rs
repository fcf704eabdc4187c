//! One test per situation: a cluster, and the exact text of the decisions that it leads to.

mod balance;
mod damage;
mod dashboard;
mod gains;
mod gathering;
mod health;
mod memory;
mod merges;
mod moving_ends;
mod replica_count;
mod runs;
mod splits;
mod transactions;
mod views;
mod world;
