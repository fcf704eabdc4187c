//! `healthcheck`: whether a process serves its clients, for container runtimes and load balancers.

use crate::failure::{Failure, UNHEALTHY, UNREACHABLE};
use crate::output;
use axum::body::{Body, to_bytes};
use hyper::Request;
use hyper::client::conn::http1::handshake;
use hyper_util::rt::TokioIo;
use isotherm_net::{Protocol, connect};
use std::io;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(1);
/// The response is one sentence.
const RESPONSE_BYTES_MAX: usize = 64 << 10;

/// The error for a response from the port for gRPC, or from a port with TLS.
pub const NOT_HTTP: &str = "the response is not HTTP: name the HTTP port, which is 1000 above that for gRPC, and give \
                            --certs if the process has certificates";

pub async fn run(address: &str) -> Result<(), Failure> {
    match readiness(address).await {
        Ok((true, text)) => output::line(text.trim()),
        Ok((false, why)) => Err(Failure::new(UNHEALTHY, why.trim())),
        Err(error) => Err(Failure::new(UNREACHABLE, format!("{address}: {error}"))),
    }
}

/// Whether the process whose HTTP server listens at `address` is ready, and its own words.
pub async fn readiness(address: &str) -> io::Result<(bool, String)> {
    check(address, "/ready", TIMEOUT).await
}

/// Whether the check at `path` of the HTTP server at `address` succeeds, and the text of the response.
pub async fn check(address: &str, path: &str, limit: Duration) -> io::Result<(bool, String)> {
    let request = Request::get(path).header("connection", "close").body(Body::empty());
    let request = request.map_err(io::Error::other)?;
    let exchange = async {
        let socket = connect(address, Protocol::Http).await?;
        let (mut sender, connection) =
            handshake(TokioIo::new(socket)).await.map_err(io::Error::other)?;
        let response = async move {
            let response = match sender.send_request(request).await {
                Ok(response) => response,
                Err(error) if let Some(cause) = socket_failure(&error) => return Err(cause),
                Err(_) => return Ok((false, NOT_HTTP.to_owned())),
            };
            let is_ready = response.status().is_success();
            let text = to_bytes(Body::new(response.into_body()), RESPONSE_BYTES_MAX).await;
            Ok((is_ready, String::from_utf8_lossy(&text.map_err(io::Error::other)?).into_owned()))
        };
        // The connection reports its failures through the response.
        tokio::join!(response, connection).0
    };
    tokio::time::timeout(limit, exchange).await?
}

/// The cause of `error`, unless that lies in the bytes which the server has sent.
fn socket_failure(error: &hyper::Error) -> Option<io::Error> {
    let cause: &io::Error = std::error::Error::source(error)?.downcast_ref()?;
    Some(io::Error::new(cause.kind(), cause.to_string()))
}
