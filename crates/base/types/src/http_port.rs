//! The default address of the HTTP server of a process, which other processes and tests derive as well.

use std::net::SocketAddr;

/// Distance from the gRPC port of a process to its default HTTP port.
pub const HTTP_PORT_OFFSET: u16 = 1000;

/// Default HTTP address of a process that listens for gRPC on `listen`. With gRPC port 0 (any free port) the
/// HTTP port is 0, too.
pub fn default_http_address(listen: SocketAddr) -> SocketAddr {
    match listen.port() {
        0 => listen,
        port => SocketAddr::new(listen.ip(), port.saturating_add(HTTP_PORT_OFFSET)),
    }
}
