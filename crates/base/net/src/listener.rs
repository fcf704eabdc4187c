//! A bound port.

use crate::network::{NetworkListener, simulated};
use std::io;
use std::net::SocketAddr;
use tokio::net::{TcpListener, TcpSocket};

/// Number of connections that may wait until they are accepted.
const BACKLOG: u32 = 1024;

/// A bound port.
#[derive(Debug)]
pub enum Listener {
    /// A port of this machine.
    Tcp(TcpListener),
    /// A port in a simulated network.
    Simulated(Box<dyn NetworkListener>),
}

impl Listener {
    /// Binds `address`. Fails if another process listens on it.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        if let Some(network) = simulated() {
            return network.bind(address).map(Self::Simulated);
        }
        let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
        // Allows a port with former connections in TIME_WAIT, but not one that another process listens on.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        socket.listen(BACKLOG).map(Self::Tcp)
    }

    /// The bound address.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        match self {
            Self::Tcp(listener) => listener.local_addr(),
            Self::Simulated(listener) => Ok(listener.local_addr()),
        }
    }
}
