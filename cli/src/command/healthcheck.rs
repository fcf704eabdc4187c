//! `healthcheck`: whether a process serves its clients, for container runtimes and load balancers.

use crate::failure::{Failure, UNHEALTHY, UNREACHABLE};
use crate::output;
use isotherm_net::{Protocol, connect};
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const TIMEOUT: Duration = Duration::from_secs(1);
/// The response is one sentence.
const RESPONSE_BYTES_MAX: u64 = 4096;

/// What the port for gRPC, or one with TLS, causes.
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
    let request = async {
        let mut socket = connect(address, Protocol::Http).await?;
        socket.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes()).await?;
        let mut response = Vec::new();
        socket.take(RESPONSE_BYTES_MAX).read_to_end(&mut response).await?;
        let response = String::from_utf8_lossy(&response);
        if !response.starts_with("HTTP/") {
            return Ok((false, NOT_HTTP.to_owned()));
        }
        let (head, text) = response.split_once("\r\n\r\n").unwrap_or((&response, ""));
        let is_ready = head.split(' ').nth(1) == Some("200");
        Ok((is_ready, text.to_owned()))
    };
    tokio::time::timeout(limit, request).await?
}
