//! Timestamps that are protected for long reads: the safe point does not rise above them.
//!
//! Registrations are not replicated. They expire after [`LIFETIME`] unless they are renewed, and a new
//! leader raises the safe point only after it has led for that long: by then all active readers have
//! renewed their registrations with it, under the same ids.

use isotherm_types::Timestamp;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How long a registration is valid after it was last renewed.
pub const LIFETIME: Duration = Duration::from_secs(60);
/// Maximum registrations at a time.
const REGISTRATIONS_MAX: usize = 10_000;

/// Why a registration was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProtectRefusal {
    /// Versions at that timestamp may have been removed.
    TooOld {
        /// The oldest timestamp that can be read.
        safe_point: Timestamp,
    },
    /// There are too many registrations.
    Full,
}

#[derive(Debug)]
struct ProtectedTimestamp {
    at: Timestamp,
    until: Instant,
}

/// The registrations with one leader.
///
/// Invariant: `proposed` is never above the timestamp of a valid registration.
#[derive(Debug)]
pub struct ProtectedTimestamps {
    lifetime: Duration,
    /// Until then, registrations with an earlier leader may still be valid.
    earlier_valid_until: Instant,
    /// The highest safe point that this leader may have proposed.
    proposed: Timestamp,
    by_id: HashMap<u64, ProtectedTimestamp>,
}

impl ProtectedTimestamps {
    /// For a leader that was elected `now`.
    pub fn new(now: Instant, lifetime: Duration) -> Self {
        Self {
            lifetime,
            earlier_valid_until: now + lifetime,
            proposed: Timestamp::ZERO,
            by_id: HashMap::new(),
        }
    }

    pub fn lifetime(&self) -> Duration {
        self.lifetime
    }

    /// Protects the timestamp `at`. `id`: the registration to renew, which may be from an earlier leader;
    /// 0: a new one. Returns the id of the registration.
    pub fn protect(
        &mut self,
        id: u64,
        at: Timestamp,
        safe_point: Timestamp,
        now: Instant,
    ) -> Result<u64, ProtectRefusal> {
        let safe_point = safe_point.max(self.proposed);
        if at < safe_point {
            return Err(ProtectRefusal::TooOld { safe_point });
        }
        self.remove_expired(now);
        if self.by_id.len() >= REGISTRATIONS_MAX && !self.by_id.contains_key(&id) {
            return Err(ProtectRefusal::Full);
        }
        let id = if id == 0 { fastrand::u64(1..) } else { id };
        let until = now + self.lifetime;
        self.by_id.insert(id, ProtectedTimestamp { at, until });
        Ok(id)
    }

    pub fn release(&mut self, id: u64) {
        self.by_id.remove(&id);
    }

    /// Ends the registrations of all timestamps below `oldest`. Returns their number.
    pub fn release_before(&mut self, oldest: Timestamp) -> usize {
        self.by_id.extract_if(|_, protected| protected.at < oldest).count()
    }

    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Whether all registrations with earlier leaders have expired or were renewed: only then may the safe
    /// point be raised.
    pub fn may_raise(&self, now: Instant) -> bool {
        now >= self.earlier_valid_until
    }

    /// Returns the timestamp to which the safe point may be raised: `wanted`, or the oldest protected
    /// timestamp if that is lower. Registrations below it are refused from now on.
    pub fn raise_to(&mut self, wanted: Timestamp, now: Instant) -> Option<Timestamp> {
        if !self.may_raise(now) {
            return None;
        }
        self.remove_expired(now);
        self.proposed = self.proposed.max(self.oldest().unwrap_or(wanted).min(wanted));
        Some(self.proposed)
    }

    /// Whether a registration of `at` is valid, or may be with an earlier leader.
    pub fn has_reader(&self, at: Timestamp, now: Instant) -> bool {
        !self.may_raise(now)
            || self.by_id.values().any(|protected| protected.at == at && protected.until > now)
    }

    /// The oldest registered timestamp.
    pub fn oldest(&self) -> Option<Timestamp> {
        self.by_id.values().map(|protected| protected.at).min()
    }

    fn remove_expired(&mut self, now: Instant) {
        self.by_id.retain(|_, protected| protected.until > now);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn at(ts: u64) -> Timestamp {
        Timestamp(ts)
    }

    /// The state of a leader that may raise the safe point.
    fn established(now: Instant) -> ProtectedTimestamps {
        ProtectedTimestamps::new(now - LIFETIME, LIFETIME)
    }

    #[test]
    fn new_leader_waits_for_registrations_with_its_predecessor() {
        let start = Instant::now();
        let mut protected_timestamps = ProtectedTimestamps::new(start, LIFETIME);
        assert_eq!(protected_timestamps.raise_to(at(100), start + 59 * SECOND), None);
        // The id is from another leader.
        assert_eq!(protected_timestamps.protect(77, at(50), at(40), start + 30 * SECOND), Ok(77));
        assert_eq!(protected_timestamps.raise_to(at(100), start + 60 * SECOND), Some(at(50)));
        assert_eq!(
            protected_timestamps.raise_to(at(120), start + 90 * SECOND),
            Some(at(120)),
            "the registration has expired"
        );
    }

    #[test]
    fn oldest_timestamp_is_protected_until_it_is_released_or_expires() {
        let now = Instant::now();
        let mut protected_timestamps = established(now);
        let old = protected_timestamps.protect(0, at(10), at(5), now).unwrap();
        let young = protected_timestamps.protect(0, at(20), at(5), now).unwrap();
        assert_ne!(old, young);
        assert_eq!(protected_timestamps.raise_to(at(15), now), Some(at(10)));
        protected_timestamps.release(old);
        assert_eq!(protected_timestamps.raise_to(at(30), now), Some(at(20)));
        assert_eq!(
            protected_timestamps.protect(young, at(20), at(20), now + 50 * SECOND),
            Ok(young)
        );
        assert_eq!(
            protected_timestamps.raise_to(at(30), now + 100 * SECOND),
            Some(at(20)),
            "renewed"
        );
        assert_eq!(protected_timestamps.raise_to(at(30), now + 110 * SECOND), Some(at(30)));
    }

    #[test]
    fn timestamp_below_the_proposed_safe_point_is_refused() {
        let now = Instant::now();
        let mut protected_timestamps = established(now);
        assert_eq!(protected_timestamps.raise_to(at(30), now), Some(at(30)));
        // The state machine has not applied the new safe point yet.
        let refused = protected_timestamps.protect(0, at(29), at(10), now);
        assert_eq!(refused, Err(ProtectRefusal::TooOld { safe_point: at(30) }));
        assert!(protected_timestamps.protect(0, at(30), at(10), now).is_ok());
        assert_eq!(protected_timestamps.raise_to(at(20), now), Some(at(30)), "it never falls");
        let refused = protected_timestamps.protect(9, at(39), at(40), now);
        assert_eq!(refused, Err(ProtectRefusal::TooOld { safe_point: at(40) }), "a renewal");
    }

    #[test]
    fn registrations_are_limited() {
        let now = Instant::now();
        let mut protected_timestamps = established(now);
        for id in 1..=REGISTRATIONS_MAX as u64 {
            assert_eq!(protected_timestamps.protect(id, at(10), at(5), now), Ok(id));
        }
        assert_eq!(protected_timestamps.protect(0, at(10), at(5), now), Err(ProtectRefusal::Full));
        assert_eq!(protected_timestamps.protect(1, at(10), at(5), now), Ok(1), "a renewal");
        assert!(
            protected_timestamps.protect(0, at(10), at(5), now + LIFETIME).is_ok(),
            "the others have expired"
        );
    }
}
