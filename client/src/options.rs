//! Configuration of a client.

use std::time::Duration;

/// Options of [`crate::Client::connect`].
#[derive(Debug, Clone)]
pub struct ClientOptions {
    /// Addresses of the members of the meta service, `host:port`. Addresses of nodes work too: a node names the members, and lets
    /// the client read single keys while they are down, except those with a deadline or an unfinished transaction.
    pub meta: Vec<String>,
    /// Time limit of an operation, including retries.
    pub timeout: Duration,
    /// Time limit of a single attempt.
    pub attempt_timeout: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            meta: vec!["127.0.0.1:7400".to_owned()],
            timeout: Duration::from_secs(10),
            attempt_timeout: Duration::from_secs(3),
        }
    }
}
