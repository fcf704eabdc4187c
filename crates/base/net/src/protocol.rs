//! What is spoken on a connection.

/// What is spoken on a connection. Both sides must agree on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    /// gRPC over HTTP/2.
    Grpc,
    /// HTTP/1.1, for health checks and metrics.
    Http,
    /// RESP. Its clients name no protocol in the handshake, which is accepted. They resend commands whose replies are
    /// lost, so reads and writes continue after a revocation: the server must ask
    /// [`is_revoked`](crate::Connection::is_revoked) and [`is_outdated`](crate::Connection::is_outdated) between commands.
    Redis,
}

impl Protocol {
    /// Its name in the handshake (RFC 7301).
    pub(crate) fn name(self) -> Vec<u8> {
        match self {
            Self::Grpc => b"h2".to_vec(),
            Self::Http => b"http/1.1".to_vec(),
            Self::Redis => b"redis".to_vec(),
        }
    }
}
