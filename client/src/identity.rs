//! Who a client is to its cluster, and which authority it trusts.

use isotherm_net::{CertificateError, Credentials};
use std::path::Path;

/// The TLS identity of a client, for [`crate::Client::connect_as`]. It replaces what [`crate::secure`] has set, so one
/// process can act as several users, and use clusters of several authorities. Cheap to clone.
///
/// ```no_run
/// use isotherm_client::{Client, ClientOptions, Identity};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let at = |meta: &str| ClientOptions { meta: vec![meta.to_owned()], ..Default::default() };
/// let live = Client::connect_as(at("db.example.com:7400"), Identity::from_dir("certs/shop")?)?;
/// let local = Client::connect_as(at("127.0.0.1:7400"), Identity::plain())?;
/// # Ok(())
/// # }
/// ```
///
/// Changed files are read again within ten seconds, or by [`Self::reload`]. If they cannot be used, the old ones stay.
/// Open connections and streams keep what they began with until the cluster closes them, so change the files to renew
/// an identity, and make another client for another user.
#[derive(Debug, Clone)]
pub struct Identity {
    pub(crate) credentials: Credentials,
}

impl Identity {
    /// The identity in `dir`: `ca.crt`, and either `tls.crt` with `tls.key` (`isotherm cert create-client`) or `token`
    /// (`isotherm token create --out`). Blocks while it reads and checks the files.
    pub fn from_dir(dir: impl AsRef<Path>) -> Result<Self, CertificateError> {
        Ok(Self { credentials: Credentials::load(dir.as_ref(), None)? })
    }

    /// The user whose `token` this is. Of the files in `dir` only `ca.crt` is used.
    pub fn with_token(dir: impl AsRef<Path>, token: &str) -> Result<Self, CertificateError> {
        Ok(Self { credentials: Credentials::load(dir.as_ref(), Some(token))? })
    }

    /// No encryption and no token, for a cluster without certificates.
    pub fn plain() -> Self {
        Self { credentials: Credentials::plain() }
    }

    /// Reads changed files now, for all clones and their clients, and blocks meanwhile. Returns whether other files are
    /// in use than after the last call, or than at first. After an error the old ones stay.
    pub fn reload(&self) -> Result<bool, CertificateError> {
        self.credentials.reload().unwrap_or(Ok(false))
    }
}
