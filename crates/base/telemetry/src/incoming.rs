//! Connections for axum, with a limit on their number.

use axum::serve::Listener;
use isotherm_net::{Connection, Connections, Listener as Port, Protocol};
use std::io;
use std::net::SocketAddr;

/// The connections of an HTTP server.
pub struct Incoming(Connections);

impl Incoming {
    /// At most `connections_max` connections of `port` at a time.
    pub fn new(port: Port, connections_max: usize) -> Self {
        Self(Connections::new(port, connections_max, Protocol::Http))
    }
}

impl Listener for Incoming {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        self.0.next().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
