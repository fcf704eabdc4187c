//! Raises the safe point: the time of the oracle less the retention, but not above a protected timestamp.
//!
//! The replicated state stores the safe point and never lowers it. It follows issued timestamps, not a
//! clock: it rises no faster than real time, and never above the newest issued timestamp.
//!
//! Long reads register their timestamps with the leader, and renew the registrations. An interrupted backup cannot do
//! that, so its timestamp is a replicated setting ([`isotherm_types::HistoryProtection`]), which the leader removes
//! when it has expired. Only leaders observe these settings. The state machine does not, so that all versions apply the
//! same entries with the same result.
//!
//! The safe point cannot pass a timestamp while its setting is proposed, because the timestamp is registered first, as
//! for a read. The registration is refused if the leader may have proposed a higher safe point. It lasts for a minute,
//! as does the pause of a new leader; the proposal takes only a few seconds.
//!
//! Two things override a protection: a recovery, and a disk that is short of space (`pressure.rs`). A setting that the safe
//! point has passed is removed, which gives its backup up. Only that of a follower stays, so that the status can report the gap.

use super::beginning::last_recovery;
use super::pressure::{GRACE_MS, Pressure};
use super::protected_timestamps::{LIFETIME, ProtectRefusal, ProtectedTimestamps};
use crate::member::Meta;
use crate::metrics as names;
use crate::oracle::Oracle;
use crate::registry::Registry;
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, Reply};
use isotherm_types::{HistoryProtection, Timestamp, fault, refusal_before_recovery};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Bounds of the interval between two raises: each is an entry of the group and a sync on every node.
const STEP_MIN: Duration = Duration::from_millis(250);
const STEP_MAX: Duration = Duration::from_secs(10);

/// Decides how much history is kept. Only the leader uses it: on other members the protected timestamps are
/// left from when the member last led.
pub(crate) struct SafePointKeeper {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    oracle: Oracle,
    protected: Mutex<ProtectedTimestamps>,
    /// When the leader last checked whether the safe point can be raised.
    checked_at: Mutex<Option<Instant>>,
}

/// A protected timestamp.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Protection {
    /// Id to renew it with.
    pub id: u64,
    /// It expires after this time, unless it is renewed.
    pub lifetime: Duration,
}

impl SafePointKeeper {
    pub(crate) fn new(meta: Arc<Meta>, registry: Arc<Registry>, oracle: Oracle) -> Self {
        let protected = Mutex::new(ProtectedTimestamps::new(Instant::now(), LIFETIME));
        Self { meta, registry, oracle, protected, checked_at: Mutex::default() }
    }

    /// Forgets all protected timestamps: this member was elected just now.
    pub(crate) fn reset(&self) {
        let mut protected = self.protected.lock();
        *protected = ProtectedTimestamps::new(Instant::now(), protected.lifetime());
    }

    /// Raises the safe point if that is due.
    pub(crate) async fn raise(&self, term: u64) -> Result<(), RequestError> {
        // An earlier leader may have failed in the middle of a recovery, or have had older software. Only an open loss counts:
        // for a recovery before the version of watches, the beginning is noted by the first watch, which can be years later.
        let has_loss = self.meta.state().recoveries().loss.is_some();
        let recovered = last_recovery(&self.meta.state()).filter(|_| has_loss);
        self.drop_before(term, recovered.unwrap_or(Timestamp::ZERO)).await?;
        {
            let protected = self.protected.lock();
            metrics::gauge!(names::PROTECTED_TIMESTAMPS).set(protected.len() as f64);
            if !protected.may_raise(Instant::now()) {
                return Ok(());
            }
        }
        let retention = self.meta.settings().retention;
        if self.is_too_early((retention / 20).clamp(STEP_MIN, STEP_MAX)) {
            return Ok(());
        }
        let now = self.oracle.timestamps(1).await?;
        self.remove_ended(term, now).await?;
        let wanted = now.minus_ms(u64::try_from(retention.as_millis()).unwrap_or(u64::MAX));
        let pressure = Pressure::highest(&self.registry.view());
        let spared_from = wanted.min(now.minus_ms(GRACE_MS));
        let (yielding, kept): (Vec<_>, Vec<_>) =
            self.meta.state().effective_protections().into_iter().partition(|(_, protection)| {
                protection.at < spared_from && pressure.overrides(protection)
            });
        let kept = kept.iter().map(|(_, protection)| protection.at).min();
        let (to, oldest_read) = {
            let mut protected = self.protected.lock();
            if pressure == Pressure::Critical && protected.release_before(spared_from) > 0 {
                tracing::warn!("long reads lose their history, because it fills a disk");
            }
            (
                protected.raise_to(kept.unwrap_or(wanted).min(wanted), Instant::now()),
                protected.oldest(),
            )
        };
        let oldest = oldest_read.into_iter().chain(kept).min().unwrap_or(now);
        let age_ms = now.physical_ms().saturating_sub(oldest.physical_ms());
        metrics::gauge!(names::PROTECTED_AGE_SECONDS).set(age_ms as f64 / 1000.0);
        let Some(to) = to else { return Ok(()) };
        for (name, protection) in yielding.iter().filter(|(_, protection)| protection.at < to) {
            tracing::warn!(
                name,
                owner = protection.owner,
                "a protection gives way, because a disk is short of space"
            );
        }
        self.raise_to(term, to).await
    }

    /// Gives up all history before the recovery that has just begun, whatever protects it.
    pub(crate) async fn pass_recovery(&self) -> Result<(), RequestError> {
        let term = self.meta.leading()?;
        let noted = last_recovery(&self.meta.state());
        let recovered = match noted {
            Some(recovered) => recovered,
            // The cluster version is too old to note it.
            None => self.oracle.timestamps(1).await?,
        };
        self.drop_before(term, recovered).await
    }

    async fn drop_before(&self, term: u64, recovered: Timestamp) -> Result<(), RequestError> {
        if recovered <= self.meta.state().safe_point() || fault!(ReadBeforeRecovery) {
            return Ok(());
        }
        self.raise_to(term, recovered).await?;
        self.protected.lock().release_before(recovered);
        self.remove_ended(term, recovered).await
    }

    async fn raise_to(&self, term: u64, to: Timestamp) -> Result<(), RequestError> {
        if to <= self.meta.state().safe_point() {
            return Ok(());
        }
        if let Reply::Refused(why) =
            self.meta.propose(Command::RaiseSafePoint { to }, Some(term)).await?
        {
            tracing::warn!(why, %to, "the safe point was not raised");
        }
        Ok(())
    }

    /// Removes the settings that have expired at the time `now` of the oracle, or that the safe point has passed.
    async fn remove_ended(&self, term: u64, now: Timestamp) -> Result<(), RequestError> {
        let ended = || {
            let state = self.meta.state();
            let mut all = state.protections();
            all.retain(|_, own| {
                own.until <= now || (own.at < state.safe_point() && own.followed_place().is_none())
            });
            all
        };
        if ended().is_empty() {
            return Ok(());
        }
        // A backup that is continued may be extending its protection.
        let _guard = self.meta.lock_settings().await;
        for (name, HistoryProtection { until, owner, .. }) in ended() {
            if until <= now {
                tracing::info!(name, "the protection of a timestamp has expired");
            } else {
                tracing::warn!(
                    name,
                    owner,
                    "a protection is given up, because its history is gone"
                );
            }
            let removal = Command::SetSetting { name, value: String::new() };
            self.meta.propose(removal, Some(term)).await?;
        }
        Ok(())
    }

    /// Whether the last check was less than `step` ago. If not, this counts as the next check.
    fn is_too_early(&self, step: Duration) -> bool {
        let (mut last, now) = (self.checked_at.lock(), Instant::now());
        if last.is_some_and(|last| now < last + step) {
            return true;
        }
        *last = Some(now);
        false
    }

    /// Protects the timestamp `at`, or renews its registration `id` (0: there is none). Returns only after a
    /// quorum has confirmed that this member led *after* it noted the registration: with a leader that was
    /// deposed before, the registration would have no effect.
    pub(crate) async fn protect(&self, id: u64, at: Timestamp) -> Result<Protection, RequestError> {
        let term = self.meta.leading()?;
        if at == Timestamp::ZERO {
            let why = "no timestamp is 0: name one that was issued";
            return Err(RequestError::new(Reason::Invalid, why));
        }
        let safe_point = self.meta.state().safe_point();
        let recovered = last_recovery(&self.meta.state());
        let protection = {
            let mut protected = self.protected.lock();
            let id = protected
                .protect(id, at, safe_point, Instant::now())
                .map_err(|refusal| refused(refusal, recovered))?;
            Protection { id, lifetime: protected.lifetime() }
        };
        if self.meta.ensure_leading().await? != term {
            // The registration was noted in a term that has ended.
            let why = "the meta service has a new leader";
            return Err(RequestError::new(Reason::Unavailable, why));
        }
        Ok(protection)
    }

    /// Whether a process may still be reading at `at`.
    pub(crate) fn has_reader(&self, at: Timestamp) -> bool {
        self.protected.lock().has_reader(at, Instant::now())
    }

    /// The oldest timestamp that a read has registered.
    pub(crate) fn oldest_read(&self) -> Option<Timestamp> {
        self.protected.lock().oldest()
    }

    pub(crate) fn release(&self, id: u64) {
        self.protected.lock().release(id);
    }

    /// Replaces the lifetime of protected timestamps, as if this member had led for that long.
    #[cfg(test)]
    pub(crate) fn set_lifetime(&self, lifetime: Duration) {
        *self.protected.lock() = ProtectedTimestamps::new(Instant::now() - lifetime, lifetime);
    }
}

fn refused(refusal: ProtectRefusal, recovered: Option<Timestamp>) -> RequestError {
    match refusal {
        ProtectRefusal::TooOld { safe_point } if recovered == Some(safe_point) => {
            RequestError::new(
                Reason::SnapshotTooOld(safe_point),
                refusal_before_recovery(safe_point),
            )
        }
        ProtectRefusal::TooOld { safe_point } => {
            let why = format!(
                "values as old as that may be gone: read at {safe_point} or later, or keep more \
                 with the setting history.retention"
            );
            RequestError::new(Reason::SnapshotTooOld(safe_point), why)
        }
        ProtectRefusal::Full => {
            let why = "too many long reads are registered: try again later";
            RequestError::new(Reason::Busy, why)
        }
    }
}
