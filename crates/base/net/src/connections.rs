//! Accepts connections, with a limit on their number.

use crate::lifetime::Lifetime;
use crate::metrics as names;
use crate::security::{Handshake, Security, security};
use crate::{AuditKind, Caller, Listener, Policy, Protocol, Role, Stream};
use isotherm_types::Backoff;
use socket2::{SockRef, TcpKeepalive};
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Sleep, sleep};
use tokio_util::either::Either;
use tonic::transport::server::Connected;

/// Pause between two attempts to accept a connection while there is no file descriptor or no memory for it.
/// The listener stays ready meanwhile, so a loop without a pause would use a whole core.
const PAUSE: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time limit of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Handshakes at a time. They do not count as connections, so that clients without a certificate cannot take the place
/// of others.
const HANDSHAKES_MAX: usize = 512;

/// Connections at a time whose client has neither a certificate nor shown a token yet, and the time that it has for it.
/// They do not count as connections either.
const UNKNOWN_MAX: usize = 1024;
const UNKNOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Connections of PostgreSQL clients beyond the limit. They last as long as unknown ones.
const SURPLUS_MAX: usize = 64;

/// Silence after which TCP probes the client of a session. Otherwise the sessions of a failed machine would count for ever.
const KEEPALIVE_AFTER: Duration = Duration::from_secs(120);

/// A connection. It counts towards a limit until it is dropped.
#[derive(Debug)]
pub struct Connection {
    stream: Stream,
    protocol: Protocol,
    caller: Caller,
    /// Version of the policy with which `caller` was found to be valid.
    checked: Option<u64>,
    /// Ends when the connection is closed because its client is unknown.
    timeout: Option<Pin<Box<Sleep>>>,
    lifetime: Option<Lifetime>,
    /// `None` once an unknown client is known: then its [`Caller`] counts.
    counted: Option<OwnedSemaphorePermit>,
    is_surplus: bool,
}

/// A source of connections.
pub trait Accept: Send {
    /// Waits for the next connection. Returns it with the address of the client.
    fn accept(&mut self) -> impl Future<Output = io::Result<(Stream, SocketAddr)>> + Send;
}

impl Accept for Listener {
    async fn accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
        match self {
            Self::Tcp(listener) => {
                let (stream, address) = listener.accept().await?;
                // If the connection is closed already, the next read returns that error.
                let _ = stream.set_nodelay(true);
                Ok((Either::Left(stream), address))
            }
            Self::Simulated(listener) => {
                let (stream, address) = listener.accept().await?;
                Ok((Either::Right(stream), address))
            }
        }
    }
}

/// Accepts a limited number of connections at a time. Further ones are closed immediately, so that their
/// clients try another process instead of waiting here.
#[derive(Debug)]
pub struct Connections<L = Listener> {
    listener: L,
    free: Arc<Semaphore>,
    free_unknown: Arc<Semaphore>,
    free_surplus: Arc<Semaphore>,
    protocol: Protocol,
    /// Handshakes in progress, so that a slow client does not delay the others.
    handshakes: JoinSet<Option<(Stream, Handshake, SocketAddr)>>,
    /// Handles that abort the `handshakes`, the oldest first.
    begun: VecDeque<AbortHandle>,
}

impl<L: Accept> Connections<L> {
    /// Accepts at most `connections_max` connections of `listener` at a time, for `protocol`.
    pub fn new(listener: L, connections_max: usize, protocol: Protocol) -> Self {
        let free = Arc::new(Semaphore::new(connections_max));
        let free_unknown = Arc::new(Semaphore::new(UNKNOWN_MAX));
        let surplus_max = if protocol == Protocol::Postgres { SURPLUS_MAX } else { 0 };
        // An alert sees the first increase of a counter only if it was 0 before.
        metrics::counter!(names::HANDSHAKES_FAILED).increment(0);
        Self {
            listener,
            free,
            free_unknown,
            free_surplus: Arc::new(Semaphore::new(surplus_max)),
            protocol,
            handshakes: JoinSet::new(),
            begun: VecDeque::new(),
        }
    }

    /// Waits for the next connection. Returns it with the address of the client. If this process has certificates,
    /// the client has shown one, too, or must show a token soon. Cancel-safe.
    pub async fn next(&mut self) -> (Connection, SocketAddr) {
        loop {
            let (stream, handshake, address) = tokio::select! {
                (stream, address) = accept(&mut self.listener, self.protocol) => match security() {
                    None => (stream, Handshake::default(), address),
                    Some(security) => {
                        self.begin_handshake(security, stream, address);
                        continue;
                    }
                },
                Some(done) = self.handshakes.join_next() => match done {
                    Ok(Some(secured)) => secured,
                    _ => continue,
                },
            };
            match self.admit(stream, handshake, address) {
                Some(connection) => return (connection, address),
                None => refused(),
            }
        }
    }

    /// At the limit the oldest handshake is ended. Otherwise idle connections could keep all clients out.
    fn begin_handshake(
        &mut self,
        security: &'static Security,
        stream: Stream,
        address: SocketAddr,
    ) {
        self.begun.retain(|handshake| !handshake.is_finished());
        if self.begun.len() >= HANDSHAKES_MAX
            && let Some(oldest) = self.begun.pop_front()
        {
            oldest.abort();
            refused();
        }
        self.begun.push_back(self.handshakes.spawn(handshake(
            security,
            stream,
            address,
            self.protocol,
        )));
    }

    /// `None`: there are too many connections.
    fn admit(
        &self,
        stream: Stream,
        Handshake { peer, lifetime }: Handshake,
        address: SocketAddr,
    ) -> Option<Connection> {
        let is_known = peer.is_some() || security().is_none();
        let free = if is_known { &self.free } else { &self.free_unknown };
        let permit = free.clone().try_acquire_owned();
        let is_surplus = permit.is_err();
        let counted = Some(permit.or_else(|_| self.free_surplus.clone().try_acquire_owned()).ok()?);
        if !is_surplus && peer.as_ref().is_some_and(|peer| peer.role < Role::Node) {
            AuditKind::Login.record(peer.as_ref(), Some(address), &[("by", "certificate")]);
        }
        let caller = match is_known {
            true => Caller::new(address, peer),
            false => Caller::unknown(address, self.free.clone()),
        };
        let timeout = (is_surplus || !is_known).then(|| Box::pin(sleep(UNKNOWN_TIMEOUT)));
        let protocol = self.protocol;
        Some(Connection {
            stream,
            protocol,
            caller,
            checked: None,
            timeout,
            lifetime,
            counted,
            is_surplus,
        })
    }
}

/// Counts a connection that is closed because there are too many.
fn refused() {
    metrics::counter!(names::CONNECTIONS_REFUSED).increment(1);
}

/// Waits for a connection. Cancel-safe.
async fn accept(listener: &mut impl Accept, protocol: Protocol) -> (Stream, SocketAddr) {
    let mut backoff = Backoff::new(PAUSE, PAUSE_MAX);
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                if let (true, Either::Left(tcp)) = (protocol.has_sessions(), &stream) {
                    let keepalive = TcpKeepalive::new().with_time(KEEPALIVE_AFTER);
                    // If the connection is closed already, the next read returns that error.
                    let _ = SockRef::from(tcp).set_tcp_keepalive(&keepalive);
                }
                return (stream, address);
            }
            // The client closed the connection before it was accepted.
            Err(error) if concerns_one_connection(&error) => {}
            Err(error) => {
                if backoff.is_first() {
                    tracing::warn!(%error, "cannot accept connections, retrying");
                }
                tokio::time::sleep(backoff.next_pause()).await;
            }
        }
    }
}

/// Secures a connection. `None`: the certificate of the client is not valid, or it did not respond.
async fn handshake(
    security: &Security,
    stream: Stream,
    address: SocketAddr,
    protocol: Protocol,
) -> Option<(Stream, Handshake, SocketAddr)> {
    let accepted = tokio::time::timeout(HANDSHAKE_TIMEOUT, security.accept(stream, protocol)).await;
    let why = match accepted {
        Ok(Ok((stream, shown))) => return Some((stream, shown, address)),
        Ok(Err(error)) => error.to_string(),
        Err(_) => "the client does not respond".to_owned(),
    };
    metrics::counter!(names::HANDSHAKES_FAILED).increment(1);
    AuditKind::Refusal.record(None, Some(address), &[("why", &why)]);
    tracing::debug!(client = %address, why, "connection refused");
    None
}

impl Connections {
    /// The local address of the listener.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

fn concerns_one_connection(error: &io::Error) -> bool {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset, Interrupted};
    matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset | Interrupted)
}

impl Connection {
    /// The client.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// Whether it is beyond the limit, and was accepted only so that its client can cancel a statement or learn why it
    /// is refused. It breaks after a few seconds.
    pub fn is_surplus(&self) -> bool {
        self.is_surplus
    }

    /// Fails if the client has not said in time who it is, and once its certificate or token is not valid any more.
    fn check_caller(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if let Some(timeout) = &mut self.timeout {
            if !self.is_surplus && self.caller.is_known() {
                (self.timeout, self.counted) = (None, None);
            } else if timeout.as_mut().poll(cx).is_ready() {
                return Err(io::ErrorKind::TimedOut.into());
            }
        }
        if self.protocol.has_sessions() {
            return Ok(());
        }
        if self.is_outdated() {
            return Err(io::Error::new(io::ErrorKind::ConnectionAborted, "outdated certificates"));
        }
        if self.is_revoked() {
            return Err(io::Error::new(io::ErrorKind::PermissionDenied, "revoked"));
        }
        Ok(())
    }

    /// Whether the connection must end because a certificate of its handshake was replaced or has expired.
    pub fn is_outdated(&mut self) -> bool {
        self.lifetime.as_mut().is_some_and(Lifetime::is_over)
    }

    /// Whether the connection must end because its client was revoked or has other rights now. If so, that is recorded.
    pub fn is_revoked(&mut self) -> bool {
        let version = Some(Policy::version());
        if self.checked != version {
            if let Some(peer) = self.caller.outdated() {
                let why = "the client was revoked or has other rights now";
                self.caller.audit(AuditKind::Refusal, Some(&peer), &[("why", why)]);
                tracing::warn!(name = %peer.name, why, "connection closed");
                return true;
            }
            self.checked = version;
        }
        false
    }
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        connection.check_caller(cx)?;
        Pin::new(&mut connection.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let connection = self.get_mut();
        // Also here, because a server may write for long without reading.
        connection.check_caller(cx)?;
        Pin::new(&mut connection.stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let connection = self.get_mut();
        connection.check_caller(cx)?;
        Pin::new(&mut connection.stream).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let connection = self.get_mut();
        connection.check_caller(cx)?;
        Pin::new(&mut connection.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::Peer;
    use std::net::Ipv4Addr;
    use std::time::Instant;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;

    const LOCAL: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

    /// A listener that fails this many times for lack of file descriptors.
    struct WithoutDescriptors(u32, Listener);

    impl Accept for WithoutDescriptors {
        async fn accept(&mut self) -> io::Result<(Stream, SocketAddr)> {
            if self.0 == 0 {
                return Accept::accept(&mut self.1).await;
            }
            self.0 -= 1;
            const EMFILE: i32 = 24;
            Err(io::Error::from_raw_os_error(EMFILE))
        }
    }

    /// A client waits to be accepted all the time, so a loop without pauses would use a whole core.
    #[tokio::test]
    async fn accept_pauses_while_there_are_no_file_descriptors() {
        let listener = Listener::bind(LOCAL).unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(b"x").await.unwrap();
        let started = Instant::now();
        let mut connections = Connections::new(WithoutDescriptors(3, listener), 1, Protocol::Http);
        let (mut served, _) = connections.next().await;
        assert!(started.elapsed() >= PAUSE * 7, "three attempts within {:?}", started.elapsed());
        assert_eq!(served.read_u8().await.unwrap(), b'x');
    }

    #[tokio::test]
    async fn connections_with_a_revoked_certificate_end() {
        let listener = Listener::bind(LOCAL).unwrap();
        let address = listener.local_addr().unwrap();
        let mut connections = Connections::new(listener, 3, Protocol::Http);
        let mut pairs = Vec::new();
        for (role, name) in [(Role::Admin, "lost"), (Role::Client, "kept"), (Role::Node, "lost")] {
            let mut client = TcpStream::connect(address).await.unwrap();
            client.write_all(b"xyz").await.unwrap();
            let (mut served, _) = connections.next().await;
            served.caller =
                Caller::new(address, Some(Peer { role, name: name.into(), grants: None }));
            assert_eq!(served.read_u8().await.unwrap(), b'x');
            pairs.push((client, served));
        }
        Policy::parse(&[(Policy::REVOKED.to_owned(), "lost".to_owned())].into()).install();
        for ((_client, served), is_valid) in pairs.iter_mut().zip([false, true, true]) {
            assert_eq!(served.read_u8().await.is_ok(), is_valid, "{served:?}");
        }
        // A Redis server still sends the replies to what it has executed.
        let (_, revoked) = &mut pairs[0];
        revoked.protocol = Protocol::Redis;
        revoked.write_all(b"reply").await.unwrap();
        assert!(revoked.is_revoked());
        revoked.protocol = Protocol::Http;
        Policy::default().install();
        assert_eq!(pairs[0].1.read_u8().await.unwrap(), b'y');
    }

    #[tokio::test]
    async fn connections_beyond_the_limit_are_closed_until_one_ends() {
        let listener = Listener::bind(LOCAL).unwrap();
        let address = listener.local_addr().unwrap();
        let mut connections = Connections::new(listener, 1, Protocol::Http);
        let mut first = TcpStream::connect(address).await.unwrap();
        let (mut served, _) = connections.next().await;
        let mut second = TcpStream::connect(address).await.unwrap();
        let mut third = TcpStream::connect(address).await.unwrap();
        let next = tokio::spawn(async move { connections.next().await.0 });
        // Closed by the server without any data.
        assert_eq!(second.read(&mut [0]).await.unwrap_or(0), 0);
        assert_eq!(third.read(&mut [0]).await.unwrap_or(0), 0);
        first.write_all(b"x").await.unwrap();
        assert_eq!(served.read_u8().await.unwrap(), b'x');
        drop(served);
        let mut fourth = TcpStream::connect(address).await.unwrap();
        fourth.write_all(b"y").await.unwrap();
        assert_eq!(next.await.unwrap().read_u8().await.unwrap(), b'y');
    }
}
