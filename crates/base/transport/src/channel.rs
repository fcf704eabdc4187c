//! gRPC channels with the settings that all of our connections share.

use crate::TransportError;
use crate::error::innermost;
use crate::recipient::{Recipient, is_misdirected};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use hyper_util::rt::TokioIo;
use isotherm_net::{Credentials, LOOKUP_TIMEOUT, Protocol, Stream, simulated};
use parking_lot::Mutex;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{self, Uri};
use tonic::metadata::MetadataValue;
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{self, Endpoint};
use tonic::{Request, Status};
use tower::service_fn;

/// Limit on opening a TCP connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// Further time for the TLS handshake. It needs the processors of both sides, and repeating it adds to their load.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Flow-control windows: larger than the data in flight on a fast link, so that only our own bounded queues
/// slow senders down.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 4 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;
/// A host that disappears without closing its connections is detected after interval + timeout.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// Least time between two lookups of an address that leads to the wrong process.
const RENEW_AFTER: Duration = Duration::from_secs(1);

/// Connects again after a failure, but keeps a connection that works, even to the wrong process.
type Connection = InterceptedService<transport::Channel, ShowToken>;

/// Sends requests to one address, with the token of its credentials if they have one. Its clones share one connection. If
/// that leads to another process than a request was for, the address is looked up again for the following ones.
#[derive(Debug, Clone)]
pub struct Channel {
    shared: Arc<Shared>,
    /// The connection that was last found ready, and its number.
    ready: (Connection, u64),
    recipient: Option<Recipient>,
}

#[derive(Debug)]
struct Shared {
    address: String,
    credentials: Credentials,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    connection: Connection,
    number: u64,
    since: Instant,
}

impl Channel {
    fn new(address: &str, credentials: &Credentials, connection: Connection) -> Self {
        let ready = (connection.clone(), 0);
        let current = Mutex::new(Current { connection, number: 0, since: Instant::now() });
        let shared =
            Shared { address: address.to_owned(), credentials: credentials.clone(), current };
        Self { shared: Arc::new(shared), ready, recipient: None }
    }

    /// The same channel, whose requests every process but `recipient` refuses.
    #[must_use]
    pub fn to(self, recipient: Recipient) -> Self {
        Self { recipient: Some(recipient), ..self }
    }

    /// Looks the address up again for the following requests. Running ones keep their connection.
    pub(crate) fn renew(&self) {
        self.shared.renew();
    }
}

impl Shared {
    fn renew(&self) {
        let mut current = self.current.lock();
        if current.since.elapsed() >= RENEW_AFTER
            && let Ok(connection) = lazy_connection(&self.address, &self.credentials)
        {
            *current = Current { connection, number: current.number + 1, since: Instant::now() };
        }
    }
}

impl Service<http::Request<Body>> for Channel {
    type Response = <Connection as Service<http::Request<Body>>>::Response;
    type Error = transport::Error;
    type Future = BoxFuture<'static, Result<Self::Response, Self::Error>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        {
            let current = self.shared.current.lock();
            if current.number != self.ready.1 {
                self.ready = (current.connection.clone(), current.number);
            }
        }
        Service::<http::Request<Body>>::poll_ready(&mut self.ready.0, cx)
    }

    fn call(&mut self, mut request: http::Request<Body>) -> Self::Future {
        if let Some(recipient) = self.recipient {
            recipient.name_in(request.headers_mut());
        }
        let shared = self.shared.clone();
        let check = move |response: &Self::Response| {
            if is_misdirected(response.headers()) {
                shared.renew();
            }
        };
        self.ready.0.call(request).inspect_ok(check).boxed()
    }
}

/// Adds the token of a channel to each request.
#[derive(Debug, Clone)]
pub struct ShowToken(Credentials);

impl ShowToken {
    /// A channel that begins without TLS never shows a token: the process can get one while a plain connection is open.
    fn new(credentials: &Credentials, has_tls: bool) -> Self {
        Self(if has_tls { credentials.clone() } else { Credentials::plain() })
    }
}

impl Interceptor for ShowToken {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = self.0.token() {
            let token = MetadataValue::try_from(token.as_bytes());
            let mut token = token.map_err(|e| Status::internal(e.to_string()))?;
            // Keeps it out of logs and of the tables of compressed headers.
            token.set_sensitive(true);
            request.metadata_mut().insert("authorization", token);
        }
        Ok(request)
    }
}

/// Checks that other processes can connect to `address`: it has a port, and a host that is not the wildcard
/// address. The error names the problem.
pub fn check_reachable(address: &str) -> Result<(), &'static str> {
    let Some((host, port)) = address.rsplit_once(':') else { return Err("it has no port") };
    match port.parse::<u16>() {
        Err(_) => return Err("its port is not a number up to 65535"),
        Ok(0) => return Err("port 0 cannot be connected to"),
        Ok(_) => {}
    }
    let bare = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    if bare.is_empty() {
        return Err("it has no host");
    }
    match bare.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err("the wildcard address cannot be connected to"),
        _ => Ok(()),
    }
}

fn endpoint(address: &str, has_tls: bool) -> Result<Endpoint, TransportError> {
    let bad = |why: String| TransportError::Address { address: address.to_owned(), why };
    if !address.contains(':') {
        return Err(bad("it has no port; write host:port".to_owned()));
    }
    let endpoint =
        Endpoint::from_shared(format!("http://{address}")).map_err(|e| bad(e.to_string()))?;
    let handshake = if has_tls { HANDSHAKE_TIMEOUT } else { Duration::ZERO };
    let lookup = if needs_lookup(address) { LOOKUP_TIMEOUT } else { Duration::ZERO };
    Ok(endpoint
        .tcp_nodelay(true)
        .connect_timeout(lookup + CONNECT_TIMEOUT + handshake)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .keep_alive_while_idle(true))
}

/// Opens the connections of a channel.
fn connector(
    credentials: Credentials,
) -> impl Service<Uri, Response = TokioIo<Stream>, Error = io::Error, Future: Send> + Send + 'static
{
    service_fn(move |to: Uri| {
        let credentials = credentials.clone();
        async move {
            let address = to.authority().map_or("", |authority| authority.as_str());
            credentials
                .connect_within(address, Protocol::Grpc, CONNECT_TIMEOUT)
                .await
                .map(TokioIo::new)
        }
    })
}

fn needs_lookup(address: &str) -> bool {
    simulated().is_none() && address.parse::<SocketAddr>().is_err()
}

/// Whether connections are more than plain TCP to an IP address.
fn needs_connector(address: &str, has_tls: bool) -> bool {
    simulated().is_some() || has_tls || needs_lookup(address)
}

/// A channel to `address` (`host:port`). Connects at the first use, and again after a failure.
pub fn channel(address: &str) -> Result<Channel, TransportError> {
    channel_as(address, &Credentials::process())
}

/// As [`channel()`], with these `credentials`.
pub fn channel_as(address: &str, credentials: &Credentials) -> Result<Channel, TransportError> {
    Ok(Channel::new(address, credentials, lazy_connection(address, credentials)?))
}

fn lazy_connection(address: &str, credentials: &Credentials) -> Result<Connection, TransportError> {
    let has_tls = credentials.is_secured();
    let endpoint = endpoint(address, has_tls)?;
    let channel = match needs_connector(address, has_tls) {
        true => endpoint.connect_with_connector_lazy(connector(credentials.clone())),
        false => endpoint.connect_lazy(),
    };
    Ok(Connection::new(channel, ShowToken::new(credentials, has_tls)))
}

/// A connected channel to `address`. After an error nothing was sent.
pub async fn connect(address: &str) -> Result<Channel, TransportError> {
    connect_as(address, &Credentials::process()).await
}

/// As [`connect`], with these `credentials`.
pub async fn connect_as(
    address: &str,
    credentials: &Credentials,
) -> Result<Channel, TransportError> {
    let has_tls = credentials.is_secured();
    let endpoint = endpoint(address, has_tls)?;
    let connected = match needs_connector(address, has_tls) {
        true => endpoint.connect_with_connector(connector(credentials.clone())).await,
        false => endpoint.connect().await,
    };
    let connected = connected.map_err(|e| {
        let why = innermost(&e).unwrap_or_else(|| e.to_string());
        TransportError::Unreachable(format!("{address}: {why}"))
    })?;
    let connection = Connection::new(connected, ShowToken::new(credentials, has_tls));
    Ok(Channel::new(address, credentials, connection))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn handshake_may_take_longer_than_the_limit_for_tcp() {
        let silent = service_fn(|_: Uri| std::future::pending::<io::Result<TokioIo<Stream>>>());
        let endpoint = endpoint("127.0.0.1:1", true).expect("a valid address");
        let connecting = endpoint.connect_with_connector(silent);
        let ended = tokio::time::timeout(CONNECT_TIMEOUT.mul_f64(1.2), connecting).await;
        assert!(ended.is_err(), "the handshake was abandoned");
    }
}
