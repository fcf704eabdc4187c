//! Tells the flow control of a proposer how far its quorum is.
//!
//! The figure comes from the pings of the node, because the time of an entry does not show whether it went to a link or to
//! processors. A wrong figure changes the size of entries, and nothing else.

use super::Proposer;
use isotherm_types::Fault;
use std::time::{Duration, Instant};

/// How long one figure is used. Pings are not more frequent.
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

impl Proposer {
    /// Looks up the round trip to a quorum of the range, unless that was done a moment ago.
    pub(super) fn refresh_round_trip(&mut self) {
        let (replica, ctx, now) = (&self.replica, &self.replica.ctx, Instant::now());
        let is_fresh = self.round_trip_at.is_some_and(|at| now < at + REFRESH_INTERVAL);
        if is_fresh || ctx.faults.is_on(Fault::SlotsIgnoreLinks) {
            return;
        }
        self.round_trip_at = Some(now);
        let descriptor = replica.descriptor();
        let voters = descriptor.voters().map(|voter| voter.node);
        let round_trip = ctx.detector.quorum_round_trip(voters).unwrap_or_default();
        replica.proposals.in_flight.set_round_trip(round_trip);
        replica.proposals.base_time.raise_to(round_trip);
    }
}
