//! What outgoing connections show and trust: the certificates of the process, other ones, or none.

use crate::security::{Security, connect_with, security};
use crate::{CertificateError, Protocol, Stream};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tonic::codegen::http::HeaderValue;

/// What outgoing connections show and trust. Clones share renewed certificates.
#[derive(Clone)]
pub struct Credentials(Source);

#[derive(Clone)]
enum Source {
    Process,
    Plain,
    Own(Arc<Security>),
}

impl Credentials {
    /// The credentials that [`crate::secure`] sets, also if it is called later.
    pub fn process() -> Self {
        Self(Source::Process)
    }

    /// No encryption and no token, whatever the process has.
    pub fn plain() -> Self {
        Self(Source::Plain)
    }

    /// Reads the files in `dir`, which are renewed like those of the process. With a `token`, only the authorities are
    /// read.
    pub fn load(dir: &Path, token: Option<&str>) -> Result<Self, CertificateError> {
        Ok(Self(Source::Own(Arc::new(Security::load(dir, token)?))))
    }

    fn security(&self) -> Option<&Security> {
        match &self.0 {
            Source::Process => security(),
            Source::Plain => None,
            Source::Own(own) => Some(own.as_ref()),
        }
    }

    /// Whether connections are encrypted.
    pub fn is_secured(&self) -> bool {
        self.security().is_some()
    }

    /// The value of the `authorization` header of a request; `None` without a token.
    pub fn token(&self) -> Option<HeaderValue> {
        self.security()?.token()
    }

    /// As [`crate::reload_certificates`], for these credentials.
    pub fn reload(&self) -> Option<Result<bool, CertificateError>> {
        self.security().map(Security::reload)
    }

    /// As [`crate::connect_within`], with these credentials.
    pub async fn connect_within(
        &self,
        address: &str,
        protocol: Protocol,
        tcp_timeout: Duration,
    ) -> io::Result<Stream> {
        connect_with(self.security(), address, protocol, tcp_timeout).await
    }

    /// What to check if a cluster never responds. `None` for those of the process: its program knows how they are set.
    pub fn advice(&self) -> Option<String> {
        let check = match &self.0 {
            Source::Process => return None,
            Source::Plain => "uses no certificates: this client has a plain identity".to_owned(),
            Source::Own(own) => format!("uses the authority in {}", own.dir().display()),
        };
        Some(format!("Check that the cluster runs, and that it {check}"))
    }
}

/// Shows neither token nor key.
impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Source::Process => f.write_str("Process"),
            Source::Plain => f.write_str("Plain"),
            Source::Own(own) => f.debug_tuple("Own").field(&own.dir()).finish(),
        }
    }
}
