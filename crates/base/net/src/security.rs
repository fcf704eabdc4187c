//! Encrypts and authenticates the connections of this process, once it has certificates.
//!
//! Both sides of a connection show a certificate of the same authority. This is a setting of the whole process, like
//! the simulated network. Only outgoing connections can have other [`crate::Credentials`].

mod lookup;

pub use lookup::LOOKUP_TIMEOUT;

use crate::certificates::{Certificates, Stamp, stamp};
use crate::lifetime::Lifetime;
use crate::plain_text::{negotiate_postgres, refuse_redis};
use crate::{CertificateError, Peer, Protocol, Stream, simulated};
use arc_swap::ArcSwap;
use rustls::pki_types::ServerName;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant, SystemTime};
use std::{io, mem};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use tokio_util::either::Either;
use tonic::codegen::http::HeaderValue;

/// Interval at which the files are checked for changes.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(10);
/// Time after which the next address of a host is tried.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

static SECURITY: OnceLock<Security> = OnceLock::new();

pub(crate) struct Security {
    dir: PathBuf,
    /// Replaces the certificate or the token in `dir`.
    given_token: Option<String>,
    certificates: ArcSwap<Certificates>,
    renewal: Mutex<Renewal>,
    /// The host under which this process is reached, and its [`connection_age`]. Only processes of the cluster set it.
    server: OnceLock<(String, Duration)>,
}

/// What a handshake has shown about a client.
#[derive(Debug, Default)]
pub(crate) struct Handshake {
    /// The holder of its certificate, if it has one.
    pub peer: Option<Peer>,
    /// `None`: the connection may last for ever.
    pub lifetime: Option<Lifetime>,
}

/// When the files were read.
struct Renewal {
    checked: Instant,
    /// The stamp of the files that are in use.
    stamp: Stamp,
    /// The stamp of the files that were in use after the last [`reload_certificates`], or at first.
    reloaded: Stamp,
    /// The last reason why changed files are not used, so that it is logged once.
    refusal: String,
}

/// Uses the certificates in `dir` for all connections of this process from now on. Without this call connections are
/// neither encrypted nor authenticated. Returns whether this is the first call; later ones change nothing.
///
/// A client with an identity of its own is not affected.
///
/// Changed files are read again for new connections, within ten seconds. Certificates that cannot be used are reported,
/// and the old ones stay.
pub fn secure(dir: &Path) -> Result<bool, CertificateError> {
    Ok(SECURITY.set(Security::load(dir, None)?).is_ok())
}

/// Declares this process to be a part of the cluster, reached at `address` (`host:port`). From now on it refuses new
/// certificates for another host, role or cluster, and has a [`connection_age`]. No effect without [`secure`].
/// Fails if clients would refuse its certificate.
pub fn serve_as(address: &str, connection_age: Duration) -> Result<(), CertificateError> {
    let Some(security) = security() else { return Ok(()) };
    let own = security.certificates.load_full();
    own.check_server().map_err(|why| CertificateError::new(&security.dir, why))?;
    if let Err(why) = own.check_expiry() {
        tracing::warn!(why, "clients with other TLS libraries cannot connect");
    }
    security.server.get_or_init(|| (host_of(address).to_owned(), connection_age));
    Ok(())
}

/// The time after which servers ask a client to use a new connection, so that certificates are checked again.
pub fn connection_age() -> Option<Duration> {
    security()?.server.get().map(|(_, age)| *age)
}

/// Reads the certificates of this process if their files have changed, and blocks meanwhile. An error is logged.
pub fn renew_certificates() {
    if let Some(security) = security() {
        let _ =
            security.renew(&mut security.renewal.lock().unwrap_or_else(PoisonError::into_inner));
    }
}

/// Checks the certificates in `dir`, and returns their holder and when they expire.
pub fn check_certificates(dir: &Path) -> Result<(Peer, SystemTime), CertificateError> {
    let loaded = Certificates::load(dir, None)?;
    let checked = loaded.check_server().and_then(|()| loaded.check_expiry());
    checked.map_err(|why| CertificateError::new(dir, why))?;
    let Certificates { own, valid_until, .. } = loaded;
    own.zip(valid_until).ok_or_else(|| CertificateError::new(dir, "it has a token instead"))
}

/// Reads the certificates of this process now, and blocks meanwhile. Returns whether it uses other files than after the
/// last call, or than at first. After an error it uses the old ones. `None` without [`secure`].
pub fn reload_certificates() -> Option<Result<bool, CertificateError>> {
    SECURITY.get().map(Security::reload)
}

/// This process, as its certificate names it; `None` without one.
pub fn own_identity() -> Option<Peer> {
    SECURITY.get().and_then(|security| security.certificates.load().own.clone())
}

/// Whether the connections of this process are encrypted, and clients must say who they are.
pub fn is_secured() -> bool {
    SECURITY.get().is_some()
}

/// The value of the `authorization` header of all requests of this process; `None` if it has no token.
pub fn own_token() -> Option<HeaderValue> {
    SECURITY.get().and_then(Security::token)
}

/// [`valid_until`] in seconds since 1970; 0 without a certificate.
pub fn valid_until_secs() -> u64 {
    let since_1970 = valid_until().and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
    since_1970.map_or(0, |since| since.as_secs())
}

/// When the certificate of this process, or one of those that it depends on, expires; `None` without one.
pub fn valid_until() -> Option<SystemTime> {
    SECURITY.get().and_then(|security| security.certificates.load().valid_until)
}

pub(crate) fn security() -> Option<&'static Security> {
    SECURITY.get()
}

impl Security {
    pub fn load(dir: &Path, token: Option<&str>) -> Result<Self, CertificateError> {
        let (checked, stamp) = (Instant::now(), stamp(dir));
        let renewal = Renewal { checked, stamp, reloaded: stamp, refusal: String::new() };
        Ok(Self {
            dir: dir.to_owned(),
            given_token: token.map(str::to_owned),
            certificates: ArcSwap::from_pointee(Certificates::load(dir, token)?),
            renewal: Mutex::new(renewal),
            server: OnceLock::new(),
        })
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The token for a new request. A request gets it before its connection is made, so the renewal by that connection
    /// would be too late.
    pub fn token(&self) -> Option<HeaderValue> {
        let has_token = self.certificates.load().token.is_some();
        if has_token { self.current().token.clone() } else { None }
    }

    /// The certificates for a new connection.
    fn current(&self) -> Arc<Certificates> {
        // While another thread reads the files, this connection uses the old certificates.
        if let Ok(mut renewal) = self.renewal.try_lock()
            && renewal.checked.elapsed() >= RENEWAL_INTERVAL
        {
            // An error is in the log.
            let _ = self.renew(&mut renewal);
        }
        self.certificates.load_full()
    }

    pub fn reload(&self) -> Result<bool, CertificateError> {
        let mut renewal = self.renewal.lock().unwrap_or_else(PoisonError::into_inner);
        self.renew(&mut renewal)?;
        // A connection may have read the files just before, perhaps that of the request to read them.
        let in_use = renewal.stamp;
        Ok(mem::replace(&mut renewal.reloaded, in_use) != in_use)
    }

    /// Reads the files if they have changed. After an error the old certificates stay.
    fn renew(&self, renewal: &mut Renewal) -> Result<(), CertificateError> {
        renewal.checked = Instant::now();
        let found = stamp(&self.dir);
        if renewal.stamp == found {
            return Ok(());
        }
        match self.load_replacement() {
            Ok(renewed) => {
                self.certificates.store(renewed.into());
                (renewal.stamp, renewal.refusal) = (found, String::new());
                tracing::info!(dir = %self.dir.display(), "certificates renewed");
                Ok(())
            }
            Err(error) => {
                let refusal = error.to_string();
                if renewal.refusal != refusal {
                    tracing::error!(%error, "the new certificates are not used; the old ones stay until they expire");
                    renewal.refusal = refusal;
                }
                Err(error)
            }
        }
    }

    fn load_replacement(&self) -> Result<Certificates, CertificateError> {
        let new = Certificates::load(&self.dir, self.given_token.as_deref())?;
        if let Some((host, _)) = self.server.get() {
            let checked = self.certificates.load().check_replacement(&new, host);
            checked.map_err(|why| CertificateError::new(&self.dir, why))?;
        }
        Ok(new)
    }

    /// Performs the handshake with a client.
    pub async fn accept(
        &self,
        mut stream: Stream,
        protocol: Protocol,
    ) -> io::Result<(Stream, Handshake)> {
        match (protocol, &mut stream) {
            (Protocol::Redis, Either::Left(tcp)) => refuse_redis(tcp).await?,
            (Protocol::Postgres, Either::Left(tcp)) => {
                if let Some(cancel) = negotiate_postgres(tcp).await? {
                    // The server can read nothing else from this client, which waits until the connection is closed.
                    let replayed = tokio::io::join(io::Cursor::new(cancel), stream);
                    return Ok((Either::Right(Box::new(replayed)), Handshake::default()));
                }
            }
            _ => {}
        }
        let own = self.current();
        let server = own.settings(protocol).server.clone();
        let server = server.ok_or_else(|| io::Error::other("this process has no certificate"))?;
        let secured = TlsAcceptor::from(server).accept(stream).await?;
        let chain = secured.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        let holder = |certificate| {
            own.check_cluster(certificate)?;
            Peer::of(certificate)
                .ok_or_else(|| "the certificate does not say whom it is for".to_owned())
        };
        let peer = chain.first().map(holder).transpose().map_err(io::Error::other)?;
        let lifetime = connection_age().map(|age| Lifetime::new(&own, chain, age));
        Ok((Either::Right(Box::new(secured)), Handshake { peer, lifetime }))
    }

    async fn connect(
        &self,
        stream: TcpStream,
        host: &str,
        protocol: Protocol,
    ) -> io::Result<Stream> {
        let own = self.current();
        let client = own.settings(protocol).client.clone();
        let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
        let secured = TlsConnector::from(client).connect(name, stream).await?;
        if let Some([certificate, ..]) = secured.get_ref().1.peer_certificates() {
            own.check_cluster(certificate).map_err(io::Error::other)?;
        }
        Ok(Either::Right(Box::new(secured)))
    }
}

/// Connects to `address` (`host:port`).
pub async fn connect(address: &str, protocol: Protocol) -> io::Result<Stream> {
    connect_within(address, protocol, Duration::MAX).await
}

/// As [`connect`], with a limit on the time until TCP is connected. It does not apply to the lookup of the host
/// ([`LOOKUP_TIMEOUT`]), to the TLS handshake or to a simulated network.
pub async fn connect_within(
    address: &str,
    protocol: Protocol,
    tcp_timeout: Duration,
) -> io::Result<Stream> {
    connect_with(security(), address, protocol, tcp_timeout).await
}

pub(crate) async fn connect_with(
    security: Option<&Security>,
    address: &str,
    protocol: Protocol,
    tcp_timeout: Duration,
) -> io::Result<Stream> {
    if let Some(network) = simulated() {
        return network.connect(address).await.map(Either::Right);
    }
    let addresses = lookup::addresses_of(address).await?;
    let stream = tokio::time::timeout(tcp_timeout, open(addresses)).await??;
    stream.set_nodelay(true)?;
    let Some(security) = security else { return Ok(Either::Left(stream)) };
    security.connect(stream, host_of(address), protocol).await
}

fn host_of(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Connects to the first address of a host that responds. Each has a short time before the next one is tried, too
/// (RFC 8305), because a host name can have addresses that do not respond.
async fn open(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut addresses = addresses.into_iter().peekable();
    let mut attempts = JoinSet::new();
    let mut failed = io::Error::new(io::ErrorKind::NotFound, "the host has no address");
    loop {
        if let Some(next) = addresses.next() {
            attempts.spawn(TcpStream::connect(next));
        }
        tokio::select! {
            Some(done) = attempts.join_next() => match done {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => failed = error,
                Err(error) => failed = io::Error::other(error),
            },
            () = tokio::time::sleep(NEXT_ADDRESS_AFTER), if addresses.peek().is_some() => {}
            else => return Err(failed),
        }
    }
}
