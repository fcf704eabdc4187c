//! Connections between the processes of a cluster.
//!
//! * [`Peers`]: the client side of one long-lived link to each other process, which multiplexes the calls and
//!   streams of all Raft groups (`isotherm.internal.v1.RaftService`);
//! * [`raft_server`], [`FrameHandler`]: the server side of links;
//! * [`channel()`]: a gRPC channel with the settings that all of our connections share;
//! * [`Recipient`]: the process that a request is for, which no other accepts;
//! * [`MetaLink`]: requests to the meta service's leader, for nodes and clients;
//! * [`bind`], [`serve`]: a gRPC server with the same settings.
//!
//! * [`queue()`]: a queue with a limit in bytes;
//! * [`gather()`]: batches the items of a queue into messages of limited size;
//! * [`StreamingCall`]: encodes the messages of a long-lived stream without keeping a buffer;
//! * `coalesced_writes.rs`: waits for other responses before a server writes to a connection;
//! * [`Dispatch`]: passes each request of a server to its service;
//! * `rights.rs`: which certificates may call which methods;
//! * [`health_service`]: `grpc.health.v1`, which reports the readiness of the process;
//! * [`process_service`]: the administration of one process.
//!
//! This crate does not decode payloads.

mod accept;
#[cfg(test)]
mod backpressure_tests;
mod channel;
mod coalesced_writes;
mod dispatch;
mod error;
mod faults;
mod frame;
mod gather;
mod generation;
mod health;
mod incarnations;
mod link;
mod meta_link;
mod options;
mod peers;
mod principal;
mod process;
mod queue;
mod recipient;
mod request_body;
mod rights;
mod server;
mod session;
#[cfg(test)]
mod tests;
mod yielding_reads;

use isotherm_types::metrics;

pub use accept::{FrameHandler, raft_server};
pub use channel::{Channel, channel, channel_as, check_reachable, connect, connect_as};
pub use dispatch::Dispatch;
pub use error::{TransportError, status_text};
pub use gather::{gather, gather_with_pauses};
pub use generation::{Generation, NameGeneration, check_named_generation, is_superseded};
pub use health::health_service;
pub use incarnations::{Incarnations, exclusion_of};
pub use isotherm_net::Listener;
pub use isotherm_proto::internal::Header;
pub use meta_link::{DOUBTFUL_CLOCK, MetaClient, MetaLink, NameCluster};
pub use options::PeersOptions;
pub use peers::Peers;
pub use principal::Principal;
pub use process::process_service;
pub use queue::{QueueClosed, QueueError, QueueReceiver, QueueSender, queue};
pub use recipient::Recipient;
pub use request_body::StreamingCall;
pub use server::{bind, serve};
pub use session::{StreamReceiver, StreamSender};
