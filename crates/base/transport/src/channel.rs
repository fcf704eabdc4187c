//! gRPC channels with the settings that all of our connections share.

use crate::TransportError;
use crate::error::innermost;
use hyper_util::rt::TokioIo;
use isotherm_net::{Credentials, LOOKUP_TIMEOUT, Protocol, Stream, simulated};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;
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

/// Sends requests to one address, with the token of its credentials if they have one.
pub type Channel = InterceptedService<transport::Channel, ShowToken>;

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
    let has_tls = credentials.is_secured();
    let endpoint = endpoint(address, has_tls)?;
    let channel = match needs_connector(address, has_tls) {
        true => endpoint.connect_with_connector_lazy(connector(credentials.clone())),
        false => endpoint.connect_lazy(),
    };
    Ok(Channel::new(channel, ShowToken::new(credentials, has_tls)))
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
    connected.map(|channel| Channel::new(channel, ShowToken::new(credentials, has_tls))).map_err(
        |e| {
            let why = innermost(&e).unwrap_or_else(|| e.to_string());
            TransportError::Unreachable(format!("{address}: {why}"))
        },
    )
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
