//! The client of a connection: the holder of its certificate, or the users whose tokens its requests contain.

use crate::{AuditKind, Inflow, Peer, Policy, Role, TokenDigest, is_secured};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The client of a connection.
#[derive(Debug, Clone)]
pub struct Caller {
    address: SocketAddr,
    /// The holder of its certificate.
    certificate: Option<Peer>,
    shown: Arc<Mutex<Shown>>,
    inflow: Arc<Inflow>,
}

/// What requests on a connection have shown.
#[derive(Debug, Default)]
struct Shown {
    /// Users by the digests of their tokens, with their rights at that time.
    users: Vec<(TokenDigest, Peer)>,
    /// Permits for connections whose client is known. Without a certificate, the first token takes one.
    free: Option<Arc<Semaphore>>,
    counted: Option<OwnedSemaphorePermit>,
    /// A refusal was logged.
    is_logged: bool,
}

/// Why the sender of a request is not known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Unidentified {
    /// What is missing.
    pub why: &'static str,
    /// Whether the same request can succeed soon, or at another process.
    pub is_temporary: bool,
}

impl Unidentified {
    /// All permits for connections are taken.
    pub const TOO_MANY: Self = Self { why: "too many connections", is_temporary: true };
}

impl Caller {
    /// A client with a certificate, or in a cluster without.
    pub(crate) fn new(address: SocketAddr, certificate: Option<Peer>) -> Self {
        Self { address, certificate, shown: Arc::default(), inflow: Arc::default() }
    }

    /// A client that must show a token, and then takes one of the `free` permits.
    pub(crate) fn unknown(address: SocketAddr, free: Arc<Semaphore>) -> Self {
        let shown = Shown { free: Some(free), ..Shown::default() };
        Self {
            address,
            certificate: None,
            shown: Arc::new(Mutex::new(shown)),
            inflow: Arc::default(),
        }
    }

    /// The address of the client.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The recent calls of its connection.
    pub fn inflow(&self) -> &Arc<Inflow> {
        &self.inflow
    }

    /// Records an event of this connection in the audit log.
    pub fn audit(&self, kind: AuditKind, peer: Option<&Peer>, fields: &[(&str, &str)]) {
        kind.record(peer, Some(self.address), fields);
    }

    fn shown(&self) -> MutexGuard<'_, Shown> {
        self.shown.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Who sends a request: the user whose token is in `authorization`, the HTTP header of this name, or the holder of the
    /// certificate. The header is `Bearer TOKEN`, or that of a password, which browsers ask for. `None`: this cluster has
    /// no certificates, and everyone may do everything.
    pub fn identify(&self, authorization: Option<&str>) -> Result<Option<Peer>, Unidentified> {
        let refused = |why| Err(Unidentified { why, is_temporary: false });
        if !is_secured() {
            return Ok(None);
        }
        let why = "this process does not know the users of the cluster yet";
        let policy = || Policy::current().ok_or(Unidentified { why, is_temporary: true });
        let Some(token) = authorization.and_then(token_in) else {
            return match &self.certificate {
                Some(peer) if peer.role < Role::Node && policy()?.is_revoked(peer) => {
                    refused("the certificate was revoked")
                }
                Some(peer) => Ok(Some(peer.clone())),
                None => refused("a certificate or a token is required"),
            };
        };
        let digest = TokenDigest::of(&token);
        // Locked before the look-up: a change after it finds the user here.
        let mut shown = self.shown();
        let Some(user) = policy()?.user_of(digest).cloned() else {
            return refused("the token is unknown, was revoked or has expired");
        };
        if let Some(free) = shown.free.take() {
            let Ok(counted) = free.clone().try_acquire_owned() else {
                shown.free = Some(free);
                return Err(Unidentified::TOO_MANY);
            };
            shown.counted = Some(counted);
        }
        if !shown.users.iter().any(|(known, _)| *known == digest) {
            shown.users.push((digest, user.clone()));
            self.audit(AuditKind::Login, Some(&user), &[("by", "token")]);
        }
        Ok(Some(user))
    }

    /// Whether a refusal should be logged: once per connection, because everyone can send requests without a token.
    pub fn should_log(&self) -> bool {
        !std::mem::replace(&mut self.shown().is_logged, true)
    }

    /// Whether it has said who it is.
    pub(crate) fn is_known(&self) -> bool {
        self.certificate.is_some() || !self.shown().users.is_empty()
    }

    /// A user or holder whose rights have changed since, so that the connection must end.
    pub(crate) fn outdated(&self) -> Option<Peer> {
        let policy = Policy::current()?;
        let revoked = self.certificate.as_ref().filter(|peer| policy.is_revoked(peer));
        if let Some(peer) = revoked {
            return Some(peer.clone());
        }
        let shown = self.shown();
        let changed =
            shown.users.iter().find(|(digest, user)| policy.user_of(*digest) != Some(user));
        changed.map(|(_, user)| user.clone())
    }
}

/// The token in an `authorization` header.
pub(crate) fn token_in(authorization: &str) -> Option<String> {
    let (scheme, rest) = authorization.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(rest.trim().to_owned());
    }
    let decoded = scheme.eq_ignore_ascii_case("basic").then(|| STANDARD.decode(rest.trim()))?;
    let text = String::from_utf8(decoded.ok()?).ok()?;
    text.split_once(':').map(|(_, password)| password.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_found_in_both_schemes() {
        let token = |header: &str| token_in(header);
        assert_eq!(token("Bearer abc").as_deref(), Some("abc"));
        assert_eq!(token("bearer abc ").as_deref(), Some("abc"));
        // `me:abc`
        assert_eq!(token("Basic bWU6YWJj").as_deref(), Some("abc"));
        for header in ["", "abc", "Basic !", "Basic YWJj", "Digest abc"] {
            assert_eq!(token(header), None, "{header}");
        }
    }
}
