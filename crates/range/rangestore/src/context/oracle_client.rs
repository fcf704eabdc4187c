//! Timestamps of the meta service.

use super::RangeError;
use super::enforcement::Enforcement;
use super::oracle_lease::OracleLease;
use crate::faults::Faults;
use crate::metrics as names;
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_schema::Tables;
use isotherm_types::{Fault, Timestamp};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use thiserror::Error;

/// Source of timestamps: the timestamp oracle of the meta service.
pub trait TimestampSource: Send + Sync + 'static {
    /// A timestamp that was requested after this call began. The call may join a request that is not sent
    /// yet, but never uses a timestamp that was fetched earlier.
    fn timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>>;

    /// Like [`Self::timestamp`], but the oracle may rely on its lease. If its clocks have stood still, the result can lie below
    /// timestamps that its successor has issued.
    fn leased_timestamp(&self) -> BoxFuture<'static, Result<Timestamp, OracleError>> {
        self.timestamp()
    }

    /// Like [`Self::leased_timestamp`], with a quorum round that runs while the caller uses the timestamp.
    fn early_timestamp(&self) -> BoxFuture<'static, Result<EarlyTimestamp, OracleError>> {
        let ts = self.timestamp();
        Box::pin(async move { ts.await.map(EarlyTimestamp::confirmed) })
    }

    /// The tables by which writes are checked, if the cluster does that. They are at least as new as every timestamp that was
    /// returned, and each change gives another `Arc`.
    fn enforced_tables(&self) -> Option<Arc<Tables>> {
        None
    }

    /// Begins to ask the other members about the [`issuer`](EarlyTimestamp::issuer) of early timestamps. The future ends if that
    /// confirms all which it has issued before this call, and otherwise never.
    fn confirm_issuer(&self, _issuer: &[u8]) -> BoxFuture<'static, ()> {
        Box::pin(std::future::pending())
    }

    /// Makes the oracle record durably that rows have deadlines. `None`: it has done so.
    fn announce_expiry(&self) -> Option<BoxFuture<'static, Result<(), String>>> {
        None
    }

    /// Whether the oracle is known to be unavailable. Requests that need a timestamp are then refused at
    /// once.
    fn is_down(&self) -> bool {
        false
    }

    /// Whether the oracle is down, but not for longer than an election of the meta service takes.
    fn may_be_electing(&self) -> bool {
        self.is_down()
    }
}

/// A timestamp that was issued ahead of its quorum round.
pub struct EarlyTimestamp {
    /// It may lie below timestamps of a newer oracle.
    pub ts: Timestamp,
    /// With this, other nodes can confirm `ts` themselves ([`TimestampSource::confirm_issuer`]).
    pub issuer: Option<Bytes>,
    /// Succeeds only if `ts` lies above all timestamps that were issued before its request. The round runs without being polled.
    pub confirmation: BoxFuture<'static, Result<(), OracleError>>,
}

impl EarlyTimestamp {
    /// A timestamp whose round has succeeded already.
    pub fn confirmed(ts: Timestamp) -> Self {
        Self { ts, issuer: None, confirmation: Box::pin(std::future::ready(Ok(()))) }
    }
}

/// The oracle returned no timestamp.
#[derive(Debug, Clone, Error)]
#[error("no timestamp from the meta service: {0}")]
pub struct OracleError(pub String);

/// Requests timestamps, each within a time limit, and knows the newest one.
pub struct OracleClient {
    source: Arc<dyn TimestampSource>,
    timeout: Duration,
    newest: AtomicU64,
    /// When leased timestamps count.
    pub lease: OracleLease,
}

impl OracleClient {
    /// Creates a client of `source`. A request fails after `timeout`.
    pub fn new(source: Arc<dyn TimestampSource>, timeout: Duration) -> Self {
        Self { source, timeout, newest: AtomicU64::new(0), lease: OracleLease::default() }
    }

    /// A timestamp that a quorum has confirmed: it lies above all that were issued before this call.
    pub async fn timestamp(&self) -> Result<Timestamp, RangeError> {
        let renewal = self.lease.begin_renewal();
        let ts = self.receive(self.source.timestamp()).await?;
        self.lease.renew(&renewal);
        Ok(ts)
    }

    /// A timestamp for writes that are pending already, which may be leased. Whatever the clocks do, it lies above all that this node knew
    /// before the call, and so above every read that has not waited for these writes ([`Self::check_issued`]). It also lies
    /// `above` a further timestamp, if that was issued.
    ///
    /// `is_confirmed`: the order of these writes needs no round (`proposer/confirmation.rs`), and so no clock either.
    pub async fn leased_timestamp(
        &self,
        above: Timestamp,
        is_confirmed: bool,
        faults: &Faults,
    ) -> Result<Timestamp, RangeError> {
        let is_timeless = is_confirmed || faults.is_on(Fault::FrozenNodeClock);
        if let Some(terms) = self.lease.terms().filter(|terms| is_timeless || !terms.is_ending()) {
            // After the terms, so that it covers the timestamp that has renewed them.
            let floor = match faults.is_on(Fault::LeaseBelowReads) {
                false => terms.floor.max(self.newest()),
                true => terms.floor,
            };
            let ts = match is_confirmed {
                // A leased response would wait behind those of the rounds in flight.
                true => self.early_timestamp().await?.ts,
                false => self.receive(self.source.leased_timestamp()).await?,
            };
            if ts > floor.max(above) && (is_timeless || Instant::now() < terms.end) {
                return Ok(ts);
            }
        }
        self.timestamp().await
    }

    /// A timestamp ahead of its quorum round. Writes that become pending afterwards get higher ones.
    pub async fn early_timestamp(&self) -> Result<EarlyTimestamp, RangeError> {
        let early = self.within_timeout(self.source.early_timestamp()).await?;
        self.newest.fetch_max(early.ts.get(), Ordering::AcqRel);
        Ok(early)
    }

    /// See [`TimestampSource::confirm_issuer`].
    pub fn confirm_issuer(&self, issuer: &[u8]) -> BoxFuture<'static, ()> {
        self.source.confirm_issuer(issuer)
    }

    async fn receive(
        &self,
        request: BoxFuture<'static, Result<Timestamp, OracleError>>,
    ) -> Result<Timestamp, RangeError> {
        let ts = self.within_timeout(request).await?;
        self.newest.fetch_max(ts.get(), Ordering::AcqRel);
        Ok(ts)
    }

    /// Waits for the response to `request`, as long as a timestamp may take.
    pub async fn within_timeout<T>(
        &self,
        request: BoxFuture<'static, Result<T, OracleError>>,
    ) -> Result<T, RangeError> {
        match tokio::time::timeout(self.timeout, request).await {
            Ok(response) => response.map_err(|error| RangeError::Unavailable(error.to_string())),
            Err(_) => Err(RangeError::Unavailable("the meta service did not answer".into())),
        }
    }

    /// The declarations of now. They are at least as new as every timestamp that this store has received.
    pub fn enforcement(&self) -> Enforcement {
        Enforcement::new(self.source.enforced_tables())
    }

    /// The newest timestamp that this store has received.
    pub fn newest(&self) -> Timestamp {
        Timestamp(self.newest.load(Ordering::Acquire))
    }

    /// Whether the oracle is known to be unavailable.
    pub fn is_down(&self) -> bool {
        self.source.is_down()
    }

    /// What must succeed before a deadline is written, if anything.
    pub fn announce_expiry(&self) -> Option<BoxFuture<'static, Result<(), RangeError>>> {
        let announced = tokio::time::timeout(self.timeout, self.source.announce_expiry()?);
        Some(Box::pin(async move {
            let announced = announced.await.unwrap_or_else(|_| Err("no response".to_owned()));
            announced.map_err(|why| {
                RangeError::Unavailable(format!(
                    "the meta service has not noted that rows expire: {why}"
                ))
            })
        }))
    }

    /// Whether the oracle is down, but may be back in a moment.
    pub fn may_be_electing(&self) -> bool {
        self.source.may_be_electing()
    }

    /// Returns an error while the oracle is known to be unavailable. Writes are then refused at once: a batch
    /// that waits for its timestamp would block reads of its keys.
    pub fn check_available(&self) -> Result<(), RangeError> {
        if self.source.is_down() {
            metrics::counter!(names::WRITES_REFUSED, "reason" => "oracle").increment(1);
            return Err(RangeError::NoTimestamps);
        }
        Ok(())
    }

    /// Refuses a timestamp that was not issued yet: a read at it would not be repeatable. Writes that become pending
    /// afterwards get higher timestamps.
    pub async fn check_issued(&self, at: Timestamp) -> Result<(), RangeError> {
        if at.get() <= self.newest.load(Ordering::Acquire) {
            return Ok(());
        }
        // Even a deposed oracle proves that `at` was issued. Only a refusal needs a quorum.
        if at <= self.early_timestamp().await?.ts {
            return Ok(());
        }
        if at <= self.timestamp().await? { Ok(()) } else { Err(RangeError::TsTooNew) }
    }
}
