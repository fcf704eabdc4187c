//! The RPCs of a node.
//!
//! * `range`, `range_stream`: requests of clients that route, sent to the leader of a range;
//! * `routes`: descriptors, leaders and addresses of the ranges that this node hosts;
//! * `aggregate`: aggregates over the ranges that this node leads, which `isotherm_query` computes;
//! * `replica`: membership changes, requested from the leader by the meta service;
//! * `merge`: the steps of merges, requested from the leader by the meta service;
//! * `backup`: pieces of backups, which this node copies;
//! * `kv`, `kv_convert`, `groups`, `indexes`: `isotherm.v1`, in which any node accepts any key and routes it;
//! * `rights`: which data the sender of a request may use;
//! * `refusal`: errors of `isotherm.v1` with their details;
//! * `responses`: response streams that are bounded in bytes, and end when the client does not read;
//! * `request_times`: where the time of a request went, for clients that ask;
//! * `request_memory`: the memory budget of requests and responses;
//! * `ready`: the state that all of them share;
//! * `convert`: conversion between messages and the types of the store.

mod aggregate;
mod backup;
mod convert;
#[cfg(test)]
mod fuzz_tests;
mod groups;
mod indexes;
mod kv;
mod kv_convert;
mod merge;
mod range;
mod range_stream;
mod ready;
mod refusal;
mod replica;
mod request_memory;
mod request_times;
mod responses;
mod rights;
mod routes;
#[cfg(test)]
mod size_tests;

pub use backup::PieceCopies;
pub use indexes::IndexGateway;
pub use kv::KvGateway;
pub use merge::MergeRpc;
pub use range::RangeRpc;
pub use ready::Ready;
pub use replica::ReplicaRpc;
pub use request_memory::RequestMemory;
