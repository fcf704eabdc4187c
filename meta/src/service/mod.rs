//! The RPCs of the meta service, and the requests that it sends. The only module that knows the messages on
//! the wire.
//!
//! Responses contain errors with stable codes; a gRPC status means that the transport failed. A member that
//! does not lead responds to all requests but `Members` with `NOT_LEADER` and the id of the leader. All
//! requests have a deadline.

mod activity;
mod addresses;
mod admin;
mod can_stop;
mod catalog;
mod error;
mod first_within;
mod grpc;
mod health;
mod heartbeat;
mod hot;
mod load_history;
mod loads;
mod member_client;
mod membership;
mod meta_backup_client;
mod node_client;
mod older_copy;
mod operations;
mod protected_timestamps;
mod range_recovery;
mod ranges;
mod register;
mod response;
mod routes;
#[cfg(test)]
mod size_tests;
mod status;
mod tables;
mod timestamps;
mod upgrade;
mod waits;
mod zones;

pub use grpc::Service;
pub(crate) use health::GrpcPings;
pub(crate) use member_client::GrpcMembers;
pub(crate) use meta_backup_client::{MetaBackupClient, MetaBackupReport};
pub(crate) use node_client::GrpcNodes;
pub(crate) use routes::routes;
