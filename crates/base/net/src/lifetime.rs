//! When a secured connection ends because a certificate of its handshake is outdated.
//!
//! A gRPC server asks every client to use a new connection after `--connection-age`, which lets running calls finish.
//! Streams can last for ever, however. So a connection is closed within twice this age after the certificates of this
//! process were replaced, or after that of the client has expired. Connections with current certificates are never closed.

use crate::certificates::Certificates;
use crate::metrics as names;
use rustls::pki_types::CertificateDer;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The certificates are checked this many times in the age of a connection.
const CHECKS_PER_AGE: u32 = 10;

/// The certificates that a connection began with.
#[derive(Debug)]
pub(crate) struct Lifetime {
    /// The certificates of this process. They are dropped when they are replaced.
    own: Weak<Certificates>,
    /// The chain of the client; empty if it has shown none.
    client: Vec<CertificateDer<'static>>,
    age: Duration,
    /// When both were last found to be current.
    checked: Instant,
    ends: Option<Instant>,
}

impl Lifetime {
    pub fn new(
        own: &Arc<Certificates>,
        client: Vec<CertificateDer<'static>>,
        age: Duration,
    ) -> Self {
        Self { own: Arc::downgrade(own), client, age, checked: Instant::now(), ends: None }
    }

    /// Whether the connection has to be closed.
    pub fn is_over(&mut self) -> bool {
        let now = Instant::now();
        if self.ends.is_none() && now >= self.checked + self.age / CHECKS_PER_AGE {
            if self.own.upgrade().is_some_and(|own| own.accepts(&self.client)) {
                self.checked = now;
            } else {
                metrics::counter!(names::CONNECTIONS_OUTDATED).increment(1);
                // At different times, so that a process does not lose all of its connections at once.
                self.ends = Some(self.checked + self.age.mul_f64(1.3 + 0.6 * fastrand::f64()));
            }
        }
        self.ends.is_some_and(|ends| now >= ends)
    }
}
