//! When a node may stamp writes with timestamps that no quorum has confirmed (ADR 0001).
//!
//! The node measures the lease by its own clock, from the start of its last confirmed request. So a meta leader whose clocks have
//! stood still cannot extend it.

use isotherm_types::{RaftTiming, Timestamp};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Least time between the start of a request and the end of the lease. With less, its response would often come too late. The
/// rounds of the oracle also rely on it, because they accept a heartbeat from before the request.
const MARGIN: Duration = Duration::from_millis(150);

/// What a node knows about the lease of the oracle.
#[derive(Debug, Default)]
pub struct OracleLease(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    end: Option<Instant>,
    floor: Timestamp,
    revocations: u64,
}

/// The start of a request for a confirmed timestamp.
pub struct Renewal {
    began: Instant,
    revocations: u64,
}

/// The conditions under which a leased timestamp counts.
#[derive(Debug, Clone, Copy)]
pub struct Terms {
    /// It must arrive before this time …
    pub end: Instant,
    /// … and lie above this timestamp.
    pub floor: Timestamp,
}

impl Terms {
    /// Whether a request that begins now would probably miss the end.
    pub fn is_ending(&self) -> bool {
        Instant::now() + MARGIN >= self.end
    }
}

impl OracleLease {
    /// Called before a confirmed timestamp is requested.
    pub fn begin_renewal(&self) -> Renewal {
        Renewal { began: Instant::now(), revocations: self.0.lock().revocations }
    }

    /// Called with its result.
    pub fn renew(&self, renewal: &Renewal) {
        let mut state = self.0.lock();
        if state.revocations == renewal.revocations {
            state.end = state.end.max(Some(renewal.began + RaftTiming::META.lease()));
        }
    }

    /// Suspends the lease until a timestamp is confirmed that was requested after this call.
    pub fn revoke(&self) {
        let mut state = self.0.lock();
        state.end = None;
        state.revocations += 1;
    }

    /// Notes a timestamp of another node, above which all later ones of this node must lie.
    pub fn raise_floor(&self, ts: Timestamp) {
        let mut state = self.0.lock();
        state.floor = state.floor.max(ts);
    }

    /// `None`: there is no lease.
    pub fn terms(&self) -> Option<Terms> {
        let state = self.0.lock();
        Some(Terms { end: state.end?, floor: state.floor })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_from_before_a_revocation_renews_nothing() {
        let lease = OracleLease::default();
        let early = lease.begin_renewal();
        lease.revoke();
        lease.renew(&early);
        assert!(lease.terms().is_none());
        lease.renew(&lease.begin_renewal());
        assert!(lease.terms().is_some());
    }
}
