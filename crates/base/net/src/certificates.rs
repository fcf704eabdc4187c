//! The certificates of a process, and the TLS settings that follow from them.
//!
//! A directory has three PEM files, named as in a TLS secret of Kubernetes:
//!
//! ```text
//! ca.crt     authorities that are trusted; several while one replaces another
//! tls.crt    the certificate of this process, with those between it and the authority
//! tls.key    its private key
//! ```
//!
//! A client can have the file `token` instead of the last two.

mod authority;

use crate::{Peer, Protocol, Role};
use rustls::client::{ClientConfig, Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{
    NoServerSessionStorage, ParsedCertificate, ServerConfig, WebPkiClientVerifier,
};
use rustls::{RootCertStore, version};
use std::fmt::Display;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tonic::codegen::http::HeaderValue;

const AUTHORITIES: &str = "ca.crt";
const CERTIFICATE: &str = "tls.crt";
const KEY: &str = "tls.key";
const TOKEN: &str = "token";
/// The keys with which the provider can sign.
const KEY_KINDS: &str = "keys must be P-256, P-384, Ed25519 or RSA with 2048 to 4096 bits";

/// Certificates that cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("the certificates in {} cannot be used: {why}", dir.display())]
pub struct CertificateError {
    dir: PathBuf,
    why: String,
}

impl CertificateError {
    pub(crate) fn new(dir: &Path, why: impl Into<String>) -> Self {
        Self { dir: dir.to_owned(), why: why.into() }
    }

    /// The reason, without the directory.
    pub fn why(&self) -> &str {
        &self.why
    }
}

/// Certificates that were checked, as settings for both sides of a connection.
pub(crate) struct Certificates {
    settings: [Settings; 4],
    /// This process, as others see it; `None` with a token.
    pub own: Option<Peer>,
    /// When the first certificate of the chain expires, or its authority; `None` with a token.
    pub valid_until: Option<SystemTime>,
    /// Why clients would refuse the certificate of a process of the cluster.
    server_refusal: Option<String>,
    /// The `authorization` header with the token of this process.
    pub token: Option<HeaderValue>,
    /// The certificate of this process, and what verifies those of clients; `None` with a token.
    certified: Option<(CertificateDer<'static>, Arc<dyn ClientCertVerifier>)>,
}

/// The settings for the connections of one protocol.
pub(crate) struct Settings {
    /// `None` with a token, which only clients have.
    pub server: Option<Arc<ServerConfig>>,
    pub client: Arc<ClientConfig>,
}

/// Tells whether a file was replaced: its inode, when this was last changed (seconds and nanoseconds), and its size.
/// The time of the last modification is not sufficient, because programs that replace files can set it.
pub(crate) type Stamp = [Option<(u64, i64, i64, u64)>; 4];

/// The current stamp of the files in `dir`.
pub(crate) fn stamp(dir: &Path) -> Stamp {
    [AUTHORITIES, CERTIFICATE, KEY, TOKEN].map(|name| {
        let file = fs::metadata(dir.join(name)).ok()?;
        Some((file.ino(), file.ctime(), file.ctime_nsec(), file.len()))
    })
}

/// The cryptography. The other provider has key exchange that resists quantum computers, but needs CMake and minutes to
/// compile.
#[expect(deprecated, reason = "only because of its key exchange")]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

impl Certificates {
    /// The settings for connections of `protocol`.
    pub fn settings(&self, protocol: Protocol) -> &Settings {
        let [grpc, http, redis, postgres] = &self.settings;
        match protocol {
            Protocol::Grpc => grpc,
            Protocol::Http => http,
            Protocol::Redis => redis,
            Protocol::Postgres => postgres,
        }
    }

    /// Whether a client with this `chain`, which may be empty, would pass a handshake now.
    pub fn accepts(&self, chain: &[CertificateDer<'_>]) -> bool {
        let Some(((first, others), (_, verifier))) =
            chain.split_first().zip(self.certified.as_ref())
        else {
            return true;
        };
        verifier.verify_client_cert(first, others, UnixTime::now()).is_ok()
    }

    /// Refuses the `other` certificate if both name a cluster, and not the same one.
    pub fn check_cluster(&self, other: &CertificateDer<'_>) -> Result<(), String> {
        let own = self.certified.as_ref().and_then(|(own, _)| Peer::cluster_of(own));
        match own.zip(Peer::cluster_of(other)) {
            Some((own, other)) if own != other => {
                Err(format!("the certificate is for the cluster {other}, not for {own}"))
            }
            _ => Ok(()),
        }
    }

    /// Refuses the certificate of a process of the cluster that works only as that of a client.
    pub fn check_server(&self) -> Result<(), String> {
        self.server_refusal.clone().map_or(Ok(()), Err)
    }

    /// Refuses certificates whose authority has expired. They can be loaded, because the processes of a cluster still
    /// accept each other, and a restart must not end that.
    pub fn check_expiry(&self) -> Result<(), String> {
        // A certificate is valid during all of its last second.
        match self.valid_until.filter(|until| *until + Duration::from_secs(1) <= SystemTime::now())
        {
            Some(until) => {
                let until = humantime::format_rfc3339_seconds(until);
                Err(format!("the authority in {AUTHORITIES} expired at {until}: replace it"))
            }
            None => Ok(()),
        }
    }

    /// Refuses `new` certificates with which a process of the cluster, reached at `host`, could not go on.
    pub fn check_replacement(&self, new: &Self, host: &str) -> Result<(), String> {
        let is_process = new.own.as_ref().is_some_and(|own| own.role == Role::Node);
        let Some((certificate, _)) = new.certified.as_ref().filter(|_| is_process) else {
            return Err(format!("{CERTIFICATE} is not for a process of the cluster"));
        };
        if self.is_for_host(host) && !new.is_for_host(host) {
            return Err(format!("{CERTIFICATE} is not for the host {host}"));
        }
        new.check_server()?;
        if self.check_expiry().is_ok() {
            new.check_expiry()?;
        }
        self.check_cluster(certificate)
    }

    fn is_for_host(&self, host: &str) -> bool {
        let own =
            self.certified.as_ref().and_then(|(own, _)| webpki::EndEntityCert::try_from(own).ok());
        own.zip(ServerName::try_from(host).ok())
            .is_some_and(|(own, host)| own.verify_is_valid_for_subject_name(&host).is_ok())
    }

    /// Reads the files in `dir`, and checks that they belong together and are valid now. With a `token`, only the
    /// authorities are read.
    pub fn load(dir: &Path, token: Option<&str>) -> Result<Self, CertificateError> {
        Self::checked(dir, token).map_err(|why| CertificateError::new(dir, why))
    }

    fn checked(dir: &Path, token: Option<&str>) -> Result<Self, String> {
        let named = |name: &str, error: &dyn Display| format!("{name}: {error}");
        let chain = |name: &str| -> Result<Vec<CertificateDer<'static>>, String> {
            let found =
                CertificateDer::pem_file_iter(dir.join(name)).map_err(|e| named(name, &e))?;
            let found: Result<Vec<_>, _> = found.collect();
            let found = found.map_err(|e| named(name, &e))?;
            if found.is_empty() { Err(format!("{name} has no certificate")) } else { Ok(found) }
        };
        let mut roots = RootCertStore::empty();
        let authorities = chain(AUTHORITIES)?;
        for authority in &authorities {
            roots.add(authority.clone()).map_err(|e| named(AUTHORITIES, &e))?;
        }
        let provider = provider();
        let versions = &[&version::TLS13];
        if token.is_some() || (!dir.join(CERTIFICATE).exists() && dir.join(TOKEN).exists()) {
            let client = ClientConfig::builder_with_provider(provider)
                .with_protocol_versions(versions)
                .map_err(|e| e.to_string())?
                .with_root_certificates(roots)
                .with_no_client_auth();
            let settings = Settings::of_all(None, &client);
            let token = match token {
                Some(token) => token.to_owned(),
                None => fs::read_to_string(dir.join(TOKEN)).map_err(|e| named(TOKEN, &e))?,
            };
            // A file is also empty while it is being rewritten, and must not replace a token then.
            if token.trim().is_empty() {
                return Err("the token is empty: `isotherm token create` makes one".to_owned());
            }
            let mut token = HeaderValue::try_from(format!("Bearer {}", token.trim()))
                .map_err(|e| named(TOKEN, &e))?;
            token.set_sensitive(true);
            return Ok(Self {
                settings,
                own: None,
                valid_until: None,
                server_refusal: None,
                token: Some(token),
                certified: None,
            });
        }
        let own = chain(CERTIFICATE)?;
        let key = PrivateKeyDer::from_pem_file(dir.join(KEY)).map_err(|e| named(KEY, &e))?;
        if provider.key_provider.load_private_key(key.clone_key()).is_err() {
            return Err(format!("{KEY} is damaged or not supported: {KEY_KINDS}"));
        }
        let roots = Arc::new(roots);
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        // Others show a token in each request.
        let clients =
            clients.allow_unauthenticated().build().map_err(|e| named(AUTHORITIES, &e))?;
        let (first, others) = own.split_first().expect("at least one");
        let verify = |at| clients.verify_client_cert(first, others, at);
        let now = UnixTime::now();
        verify(now).map_err(|e| {
            // Several variants of the error begin like this.
            if format!("{e:?}").contains("UnsupportedSignatureAlgorithm") {
                return format!("the signature of {CERTIFICATE} is not supported: {KEY_KINDS}, with SHA-256 or SHA-384");
            }
            format!("{CERTIFICATE} is not valid now, or not issued by {AUTHORITIES}: {e}")
        })?;
        let is_valid = |at| verify(UnixTime::since_unix_epoch(Duration::from_secs(at))).is_ok();
        let algorithms = provider.signature_verification_algorithms.all;
        let of_authority = authority::last_valid(&authorities, &own, algorithms, now);
        let last = last_valid(now.as_secs(), is_valid).min(of_authority.unwrap_or(u64::MAX));
        let valid_until = UNIX_EPOCH + Duration::from_secs(last);
        let peer =
            Peer::of(first).ok_or_else(|| format!("{CERTIFICATE} does not say whom it is for"))?;
        let as_server = ParsedCertificate::try_from(first).and_then(|parsed| {
            verify_server_cert_signed_by_trust_anchor(&parsed, &roots, others, now, algorithms)
        });
        let server_refusal = as_server.err().filter(|_| peer.role == Role::Node).map(|e| {
            format!("{CERTIFICATE} of a process needs the purposes serverAuth and clientAuth: {e}")
        });
        let certified = Some((first.clone(), clients.clone()));
        let server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(versions)
            .map_err(|e| e.to_string())?
            .with_client_cert_verifier(clients)
            .with_single_cert(own.clone(), key.clone_key())
            .map_err(|e| named(KEY, &e))?;
        let client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(versions)
            .map_err(|e| e.to_string())?
            .with_root_certificates(roots)
            .with_client_auth_cert(own, key)
            .map_err(|e| named(KEY, &e))?;
        let settings = Settings::of_all(Some(&server), &client);
        let (own, valid_until) = (Some(peer), Some(valid_until));
        Ok(Self { settings, own, valid_until, server_refusal, token: None, certified })
    }
}

impl Settings {
    /// The settings for gRPC, HTTP, Redis and PostgreSQL.
    fn of_all(server: Option<&ServerConfig>, client: &ClientConfig) -> [Self; 4] {
        [Protocol::Grpc, Protocol::Http, Protocol::Redis, Protocol::Postgres].map(|protocol| {
            let (mut server, mut client) = (server.cloned(), client.clone());
            // A resumed session would not check the certificate again, also after it has expired.
            if let Some(server) = &mut server {
                server.send_tls13_tickets = 0;
                server.session_storage = Arc::new(NoServerSessionStorage {});
                server.alpn_protocols = vec![protocol.name()];
            }
            client.resumption = Resumption::disabled();
            client.alpn_protocols = vec![protocol.name()];
            Self { server: server.map(Arc::new), client: client.into() }
        })
    }
}

/// The last second at which certificates are valid that are valid `now`. The library verifies them at a time, but does
/// not say until when they are valid.
fn last_valid(now: u64, is_valid: impl Fn(u64) -> bool) -> u64 {
    // Certificates that are valid for longer than a century count as valid for a century.
    let (mut valid, mut invalid) = (now, now + (1 << 32));
    while invalid - valid > 1 {
        let middle = valid + (invalid - valid) / 2;
        if is_valid(middle) { valid = middle } else { invalid = middle }
    }
    valid
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn end_of_validity_is_found() {
        for end in [100, 101, 12345, 99 + (1 << 32)] {
            assert_eq!(last_valid(100, |at| at <= end), end);
        }
    }
}
