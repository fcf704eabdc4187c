//! The place where a simulation replaces TCP.

use std::fmt::Debug;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use tokio::io::{AsyncRead, AsyncWrite};

static SIMULATED: OnceLock<Arc<dyn Network>> = OnceLock::new();

/// A boxed future.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// One end of a connection in a simulated network.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin + Debug {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + Debug> ByteStream for T {}

/// A bound port in a simulated network.
pub trait NetworkListener: Send + Debug {
    /// Waits for the next connection. Returns it with the address of the client. Cancel-safe.
    fn accept(&mut self) -> Boxed<'_, io::Result<(Box<dyn ByteStream>, SocketAddr)>>;
    /// The bound address.
    fn local_addr(&self) -> SocketAddr;
}

/// A simulated network.
pub trait Network: Send + Sync {
    /// Binds a port for the process that is running.
    fn bind(&self, address: SocketAddr) -> io::Result<Box<dyn NetworkListener>>;
    /// Connects the process that is running to `address` (`host:port`).
    fn connect(&self, address: &str) -> Boxed<'static, io::Result<Box<dyn ByteStream>>>;
}

/// Replaces TCP by `network`, for the whole process and for good. Returns whether this is the first call;
/// later ones change nothing.
pub fn replace_network(network: Arc<dyn Network>) -> bool {
    SIMULATED.set(network).is_ok()
}

/// The simulated network, if this process is a simulation.
pub fn simulated() -> Option<&'static Arc<dyn Network>> {
    SIMULATED.get()
}
