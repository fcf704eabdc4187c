//! The network as the processes of a cluster see it.
//!
//! * [`Listener`]: a bound port;
//! * [`Connections`]: accepts a limited number of connections of a listener;
//! * [`Buffered`]: a connection with buffers, for the ports that have their own protocol;
//! * [`connect`]: connects to another process;
//! * [`secure`]: encrypts and authenticates all connections of this process;
//! * [`reload_certificates`]: makes it use new certificates at once;
//! * [`Credentials`]: lets outgoing connections use other certificates than those of the process;
//! * [`Policy`]: who may show a token instead of a certificate, and which certificates are refused;
//! * [`AuditKind`]: records who did what;
//! * [`Network`]: replaces TCP in a simulation, which runs whole processes inside of one.

mod audit;
mod buffered;
mod caller;
mod certificates;
mod connections;
mod credentials;
#[cfg(test)]
mod fuzz_tests;
mod grant;
mod inflow;
mod lifetime;
mod listener;
mod network;
mod peer;
mod plain_text;
mod policy;
mod protocol;
mod right;
mod security;
mod users;

use isotherm_types::metrics;

pub use audit::AuditKind;
pub use buffered::{Buffered, READ_BYTES, STEP_BYTES};
pub use caller::{Caller, Unidentified};
pub use certificates::CertificateError;
pub use connections::{Accept, Connection, Connections};
pub use credentials::Credentials;
pub use grant::Grant;
pub use inflow::Inflow;
pub use listener::Listener;
pub use network::{Boxed, ByteStream, Network, NetworkListener, replace_network, simulated};
pub use peer::{Peer, Role};
pub use plain_text::PostgresRequest;
pub use policy::Policy;
pub use protocol::Protocol;
pub use right::Right;
pub use security::{
    LOOKUP_TIMEOUT, check_certificates, connect, connect_within, connection_age, is_secured,
    own_identity, own_token, reload_certificates, renew_certificates, secure, serve_as,
    valid_until, valid_until_secs,
};
pub use users::{Token, TokenDigest, User};

/// The byte stream of a connection: TCP, or that of a simulated [`Network`].
pub type Stream = tokio_util::either::Either<tokio::net::TcpStream, Box<dyn ByteStream>>;
