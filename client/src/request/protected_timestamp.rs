//! Protected timestamps: they keep the history that a long read needs.
//!
//! The cluster collects old versions some time after they were overwritten. A longer read registers its
//! timestamp at the meta service. The registration is valid for a lifetime (60 s) from when it was requested,
//! is renewed three times within it, and ends with the [`ProtectedTimestamp`]. If it could not be renewed in
//! time, the read must end. Correctness does not depend on that: nodes refuse to read at a timestamp whose
//! history may have been collected.

use super::leader::not_applied;
use crate::client::Client;
use crate::connection::Connection;
use crate::retry::Next;
use crate::{ClientError, ErrorKind};
use futures::future::BoxFuture;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{HoldSnapshotRequest, ReleaseSnapshotRequest};
use isotherm_task::JoinHandle;
use isotherm_transport::MetaClient;
use isotherm_types::Timestamp;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A timestamp whose history the cluster keeps. Renewed automatically until it is dropped.
pub struct ProtectedTimestamp {
    connection: Arc<Connection>,
    id: u64,
    at: Timestamp,
    validity: Arc<Mutex<Validity>>,
    renewal: JoinHandle<()>,
    is_registered: bool,
}

/// The end of the lifetime, and the error with which the meta service refused a renewal.
struct Validity {
    until: Instant,
    lost: Option<ClientError>,
}

impl Client {
    /// Protects the timestamp `at`: the cluster keeps its history until the result is dropped. Fails with
    /// [`ErrorKind::SnapshotTooOld`] if the history may have been collected already.
    pub async fn hold(&self, at: Timestamp) -> Result<ProtectedTimestamp, ClientError> {
        self.hold_within(at, self.timeout()).await
    }

    async fn hold_within(
        &self,
        at: Timestamp,
        limit: Duration,
    ) -> Result<ProtectedTimestamp, ClientError> {
        let connection = self.connection.clone();
        let (id, until, lifetime) = {
            let mut attempts = connection.attempts_until(Instant::now() + limit);
            loop {
                let requested = Instant::now();
                let error = match register(&connection, 0, at, attempts.left()).await {
                    Ok((id, lifetime)) => break (id, requested + lifetime, lifetime),
                    Err(error) if is_final(&error) => return Err(error.into()),
                    Err(error) => ClientError { kind: ErrorKind::Unavailable, ..error.into() },
                };
                if !attempts.again(Next::PAUSE).await {
                    return Err(error);
                }
            }
        };
        let validity = Arc::new(Mutex::new(Validity { until, lost: None }));
        let renewal =
            isotherm_task::spawn(renew(connection.clone(), id, at, lifetime, validity.clone()));
        Ok(ProtectedTimestamp { connection, id, at, validity, renewal, is_registered: true })
    }
}

/// A protected timestamp that the caller must renew.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Holding {
    /// Id of the registration, for renewal and release.
    pub id: u64,
    /// Time for which the registration is valid, from when it was requested.
    pub lifetime: Duration,
}

impl Client {
    /// Protects the timestamp `at`, or renews the registration `id`. For callers that cannot keep a
    /// [`ProtectedTimestamp`].
    pub async fn hold_once(&self, id: Option<u64>, at: Timestamp) -> Result<Holding, ClientError> {
        let id = id.unwrap_or(0);
        let mut attempts = self.connection.attempts();
        loop {
            let error = match register(&self.connection, id, at, attempts.left()).await {
                Ok((id, lifetime)) => return Ok(Holding { id, lifetime }),
                Err(error) if is_final(&error) => return Err(error.into()),
                Err(error) => not_applied(error),
            };
            if !attempts.again(Next::PAUSE).await {
                return Err(error);
            }
        }
    }

    /// Ends the registration `id` before its lifetime expires.
    pub async fn release_hold(&self, id: u64) {
        release(self.connection.clone(), id).await;
    }
}

impl ProtectedTimestamp {
    /// The protected timestamp.
    pub fn at(&self) -> Timestamp {
        self.at
    }

    /// Fails with [`ErrorKind::SnapshotTooOld`] if the registration is no longer valid.
    pub fn check(&self) -> Result<(), ClientError> {
        let validity = self.validity.lock();
        match &validity.lost {
            Some(lost) => Err(lost.clone()),
            None if Instant::now() >= validity.until => Err(expired()),
            None => Ok(()),
        }
    }

    /// Ends the registration, and waits briefly for the response of the meta service. When a process exits
    /// right after a drop instead, the registration stays until its lifetime expires.
    pub async fn release(mut self) {
        self.is_registered = false;
        self.renewal.abort();
        release(self.connection.clone(), self.id).await;
    }
}

impl Drop for ProtectedTimestamp {
    fn drop(&mut self) {
        self.renewal.abort();
        if self.is_registered
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(release(self.connection.clone(), self.id));
        }
    }
}

/// A read as of now is registered after this time: half of the shortest time for which history is kept.
const UNREGISTERED_MAX: Duration = Duration::from_millis(500);
/// Time limit of a registration during a step of a read, and the pause before the next attempt.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(2);
const REGISTER_PAUSE: Duration = Duration::from_secs(5);

/// Protects the timestamp of a long read: a read at a given timestamp is registered at once, a read as of now
/// only if it takes longer than `UNREGISTERED_MAX`.
pub(super) struct Keeper {
    client: Client,
    hold: Option<ProtectedTimestamp>,
    register_at: Instant,
}

impl Keeper {
    /// For a read at a given timestamp, or as of now.
    pub fn new(client: Client, is_past: bool) -> Self {
        let now = Instant::now();
        Self { client, hold: None, register_at: if is_past { now } else { now + UNREGISTERED_MAX } }
    }

    /// Registers the timestamp `at` when that is due; fails if the registration was lost. To be called before
    /// each step of a read.
    pub async fn keep(&mut self, at: Timestamp) -> Result<(), ClientError> {
        if let Some(hold) = &self.hold {
            return hold.check();
        }
        let now = Instant::now();
        if now < self.register_at {
            return Ok(());
        }
        let limit = REGISTER_TIMEOUT.min(self.client.timeout() / 4);
        match self.client.hold_within(at, limit).await {
            Ok(hold) => self.hold = Some(hold),
            // Not an error: without a leader of the meta service no history is collected.
            Err(error) if matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Busy) => {
                self.register_at = now + REGISTER_PAUSE;
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Renews the protection now, before a long wait in which it would become due.
    pub async fn keep_now(&mut self, at: Timestamp) -> Result<(), ClientError> {
        self.register_at = Instant::now();
        self.keep(at).await
    }

    /// Waits for `work` between two steps, and registers the timestamp `at` if that becomes due meanwhile.
    pub async fn keep_during<T>(
        &mut self,
        at: Timestamp,
        work: impl Future<Output = T>,
    ) -> Result<T, ClientError> {
        let mut work = std::pin::pin!(work);
        if let Ok(done) = tokio::time::timeout_at(self.register_at.into(), &mut work).await {
            return Ok(done);
        }
        let (kept, done) = tokio::join!(self.keep(at), work);
        kept.map(|()| done)
    }

    /// Ends the registration after the read.
    pub async fn release(&mut self) {
        if let Some(hold) = self.hold.take() {
            hold.release().await;
        }
    }
}

fn expired() -> ClientError {
    let message = "this read took long, and the meta service did not respond in time to keep the history \
                   that it needs: read again at a later timestamp";
    ClientError::new(ErrorKind::SnapshotTooOld, message)
}

fn is_final(error: &WireError) -> bool {
    matches!(error.code(), Code::SnapshotTooOld | Code::Invalid | Code::Internal)
}

/// One attempt to register (`id` 0) or to renew. Returns the id, and the lifetime from before the call.
fn register(
    connection: &Connection,
    id: u64,
    at: Timestamp,
    limit: Duration,
) -> BoxFuture<'_, Result<(u64, Duration), WireError>> {
    Box::pin(async move {
        let request = HoldSnapshotRequest { id, at: at.get() };
        let call = |mut leader: MetaClient| async move { leader.hold_snapshot(request).await };
        let response = connection.meta.ask(limit.min(ATTEMPT_TIMEOUT), call).await?;
        connection.meta.check(response.error)?;
        Ok((response.id, Duration::from_millis(response.lifetime_ms)))
    })
}

/// Renews until it is aborted or the registration is lost.
async fn renew(
    connection: Arc<Connection>,
    id: u64,
    at: Timestamp,
    mut lifetime: Duration,
    validity: Arc<Mutex<Validity>>,
) {
    loop {
        tokio::time::sleep(lifetime / 3).await;
        loop {
            let requested = Instant::now();
            match register(&connection, id, at, ATTEMPT_TIMEOUT).await {
                Ok((_, renewed)) => {
                    lifetime = renewed;
                    validity.lock().until = requested + lifetime;
                    break;
                }
                Err(error) if is_final(&error) => {
                    validity.lock().lost = Some(error.into());
                    return;
                }
                // A new leader accepts the renewal under the same id, if the lifetime has not expired.
                Err(_) => tokio::time::sleep(RETRY_PAUSE.min(lifetime / 6)).await,
            }
        }
    }
}

fn release(connection: Arc<Connection>, id: u64) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let released = async {
            if let Ok(mut leader) = connection.meta.leader().await {
                // An error is harmless: the lifetime of the registration expires.
                let _ = leader.release_snapshot(ReleaseSnapshotRequest { id }).await;
            }
        };
        let _ = tokio::time::timeout(RELEASE_TIMEOUT, released).await;
    })
}
