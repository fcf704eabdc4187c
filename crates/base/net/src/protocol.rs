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
    /// PostgreSQL's protocol. Its clients ask for TLS in plain text, or begin with the handshake. As for Redis, the server
    /// must ask for revocations, so that it can tell the client. It must also refuse a login on a connection that
    /// [`is_surplus`](crate::Connection::is_surplus).
    Postgres,
}

impl Protocol {
    /// Whether a connection is a session, which its server neither pings nor closes for being idle.
    pub(crate) fn has_sessions(self) -> bool {
        matches!(self, Self::Redis | Self::Postgres)
    }

    /// Its name in the handshake (RFC 7301).
    pub(crate) fn name(self) -> Vec<u8> {
        match self {
            Self::Grpc => b"h2".to_vec(),
            Self::Http => b"http/1.1".to_vec(),
            Self::Redis => b"redis".to_vec(),
            Self::Postgres => b"postgresql".to_vec(),
        }
    }
}
