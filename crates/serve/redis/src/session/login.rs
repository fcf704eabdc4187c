//! Who the client is: the holder of its certificate, or the user whose token was its password.
//!
//! Rights are looked up once. The `Caller` remembers them, and the server ends the connection before the next group of
//! commands if they have changed.

use crate::resp::Reply;
use isotherm_net::{AuditKind, Caller, Peer, is_secured};
use isotherm_transport::Principal;
use std::net::SocketAddr;

/// The name for the owner of the token.
const DEFAULT_USER: &str = "default";
const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";
const NO_PASSWORDS: &str = "ERR AUTH <password> called without any password configured for the default user. \
                            Are you sure your configuration is correct?";
pub(super) const NOT_AUTHENTICATED: &str = "NOAUTH Authentication required.";

pub(super) struct Login {
    caller: Caller,
    sender: Option<Principal>,
}

impl Login {
    pub fn new(caller: Caller) -> Self {
        let mut login = Self { caller, sender: None };
        login.reset();
        login
    }

    /// `None` until the client has authenticated.
    pub fn sender(&self) -> Option<&Principal> {
        self.sender.as_ref()
    }

    pub fn user(&self) -> &str {
        self.sender().and_then(Principal::peer).map_or(DEFAULT_USER, |peer| &*peer.name)
    }

    pub fn address(&self) -> SocketAddr {
        self.caller.address()
    }

    /// Forgets the password.
    pub fn reset(&mut self) {
        self.sender = self.caller.identify(None).ok().map(|peer| self.principal(peer));
    }

    /// Fails with `error` unless the client is known.
    pub fn require(&mut self, error: &str) -> Result<(), Reply> {
        if self.sender.is_none() {
            // A node that has just started could not check the certificate when the client connected.
            let peer = self.identify(None, error)?;
            self.sender = Some(self.principal(peer));
        }
        Ok(())
    }

    /// After a failure the client is who it was before.
    pub fn authenticate(&mut self, user: Option<&[u8]>, password: &[u8]) -> Result<(), Reply> {
        if user.is_none() && !is_secured() {
            return Err(Reply::error(NO_PASSWORDS));
        }
        let header = format!("Bearer {}", String::from_utf8_lossy(password));
        let peer = self.identify(Some(&header), WRONG_PASSWORD)?;
        let owner = peer.as_ref().map(|peer| peer.name.as_bytes());
        if user.is_some_and(|user| user != DEFAULT_USER.as_bytes() && Some(user) != owner) {
            self.report(peer.as_ref(), "the password is not a token of the named user");
            return Err(Reply::error(WRONG_PASSWORD));
        }
        self.sender = Some(self.principal(peer));
        Ok(())
    }

    fn identify(&self, header: Option<&str>, error: &str) -> Result<Option<Peer>, Reply> {
        self.caller.identify(header).map_err(|refusal| {
            self.report(None, refusal.why);
            match refusal.is_temporary {
                true => Reply::error(format!("ERR {}: try again", refusal.why)),
                false => Reply::error(error),
            }
        })
    }

    fn principal(&self, peer: Option<Peer>) -> Principal {
        peer.map(|peer| Principal::new(peer, self.address())).unwrap_or_default()
    }

    fn report(&self, peer: Option<&Peer>, why: &str) {
        self.caller.audit(AuditKind::Refusal, peer, &[("path", "redis"), ("why", why)]);
        if self.caller.should_log() {
            tracing::warn!(why, "Redis client refused");
        }
    }
}
