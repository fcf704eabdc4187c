//! Connects the Redis front end to this node. A node without a Redis port still runs the scripts that others forward.

mod front_end;
mod host;
mod port;
mod rpc;
mod tallies;

pub use front_end::FrontEnd;
pub use port::serve;
pub use rpc::service;
