//! Raises the safe point: the time of the oracle less the retention, but not above a protected timestamp.
//!
//! The replicated state stores the safe point and never lowers it. It follows issued timestamps, not a
//! clock: it rises no faster than real time, and never above the newest issued timestamp.
//!
//! Long reads register their timestamps with the leader, and renew the registrations. An interrupted backup cannot do
//! that, so its timestamp is a replicated setting ([`isotherm_types::HistoryProtection`]), which the leader removes
//! when it has expired. Only leaders observe these settings. The state machine does not, so that all versions apply the
//! same entries with the same result. The settings need a cluster version only because an older leader would ignore
//! them.
//!
//! The safe point cannot pass a timestamp while its setting is proposed, because the timestamp is registered first, as
//! for a read. The registration is refused if the leader may have proposed a higher safe point. It lasts for a minute,
//! as does the pause of a new leader; the proposal takes only a few seconds.

use super::protected_timestamps::{LIFETIME, ProtectRefusal, ProtectedTimestamps};
use crate::member::Meta;
use crate::metrics as names;
use crate::oracle::Oracle;
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, Reply};
use isotherm_types::Timestamp;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Bounds of the interval between two raises: each is an entry of the group and a sync on every node.
const STEP_MIN: Duration = Duration::from_millis(250);
const STEP_MAX: Duration = Duration::from_secs(10);

/// Decides how much history is kept. Only the leader uses it: on other members the protected timestamps are
/// left from when the member last led.
pub(crate) struct SafePoint {
    meta: Arc<Meta>,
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

impl SafePoint {
    pub(crate) fn new(meta: Arc<Meta>, oracle: Oracle) -> Self {
        let protected = Mutex::new(ProtectedTimestamps::new(Instant::now(), LIFETIME));
        Self { meta, oracle, protected, checked_at: Mutex::default() }
    }

    /// Forgets all protected timestamps: this member was elected just now.
    pub(crate) fn reset(&self) {
        let mut protected = self.protected.lock();
        *protected = ProtectedTimestamps::new(Instant::now(), protected.lifetime());
    }

    /// Raises the safe point if that is due.
    pub(crate) async fn raise(&self, term: u64) -> Result<(), RequestError> {
        let retention = self.meta.settings().retention;
        let current = self.meta.state().safe_point();
        {
            let protected = self.protected.lock();
            metrics::gauge!(names::PROTECTED_TIMESTAMPS).set(protected.len() as f64);
            if !protected.may_raise(Instant::now()) {
                return Ok(());
            }
        }
        if self.is_too_early((retention / 20).clamp(STEP_MIN, STEP_MAX)) {
            return Ok(());
        }
        let now = self.oracle.timestamps(1).await?;
        self.remove_expired(term, now).await?;
        let wanted = now.minus_ms(u64::try_from(retention.as_millis()).unwrap_or(u64::MAX));
        let kept = self.meta.state().protections().values().map(|protection| protection.at).min();
        let to = self.protected.lock().raise_to(kept.unwrap_or(wanted).min(wanted), Instant::now());
        let oldest = self.protected.lock().oldest().into_iter().chain(kept).min().unwrap_or(now);
        let age_ms = now.physical_ms().saturating_sub(oldest.physical_ms());
        metrics::gauge!(names::PROTECTED_AGE_SECONDS).set(age_ms as f64 / 1000.0);
        let Some(to) = to.filter(|to| *to > current) else { return Ok(()) };
        if let Reply::Refused(why) =
            self.meta.propose(Command::RaiseSafePoint { to }, Some(term)).await?
        {
            tracing::warn!(why, %to, "the safe point was not raised");
        }
        Ok(())
    }

    /// Removes the settings whose protection has ended at the time `now` of the oracle.
    async fn remove_expired(&self, term: u64, now: Timestamp) -> Result<(), RequestError> {
        let expired = || -> Vec<String> {
            let all = self.meta.state().protections();
            let expired = all.iter().filter(|(_, protection)| protection.until <= now);
            expired.map(|(name, _)| name.clone()).collect()
        };
        if expired().is_empty() {
            return Ok(());
        }
        // A backup that is continued may be extending its protection.
        let _in_turn = self.meta.lock_settings().await;
        for name in expired() {
            tracing::info!(name, "the protection of a timestamp has expired");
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
        let protection = {
            let mut protected = self.protected.lock();
            let id = protected.protect(id, at, safe_point, Instant::now()).map_err(refused)?;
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

    pub(crate) fn release(&self, id: u64) {
        self.protected.lock().release(id);
    }

    /// Replaces the lifetime of protected timestamps, as if this member had led for that long.
    #[cfg(test)]
    pub(crate) fn set_lifetime(&self, lifetime: Duration) {
        *self.protected.lock() = ProtectedTimestamps::new(Instant::now() - lifetime, lifetime);
    }
}

fn refused(refusal: ProtectRefusal) -> RequestError {
    match refusal {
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
