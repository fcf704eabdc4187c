//! Decisions of the client: routing, retries with the same identity, and reported errors. The cluster is
//! scripted, so that a test can produce every response and every timeout; tests with real nodes are in the
//! testkit.

#![allow(clippy::unwrap_used)]

mod aggregates;
mod batches;
mod bulk;
mod clusters;
mod deadlines;
mod dropped_calls;
mod errors;
mod holds;
mod many_keys;
mod overload;
mod parts;
mod reads;
mod relays;
mod routing;
mod scans;
mod scripted;
mod shared_reads;
mod splits;
mod transactions;
mod unknown_outcomes;
mod writes;
