//! Moves on what waits for transactions: once per entry, and by one timer for the whole range.

use super::parking::Parking;
use crate::context::RangeError;
use crate::replica::Replica;
use std::sync::Arc;
use std::time::Instant;

/// Runs until the replica stops.
pub async fn run(replica: &Arc<Replica>) {
    replica.until_end(replica.follow_entries(advance)).await;
    advance(replica, true, true);
}

/// Ends the writes that are still parked after the last entry of a replica that has stopped.
pub fn close(replica: &Replica) {
    advance(replica, true, true);
    *replica.proposals.parking.lock() = Parking::default();
}

/// Returns whether anything still waits.
fn advance(replica: &Replica, queues_changed: bool, checks_time: bool) -> bool {
    let now = Instant::now();
    let leads = replica.leadership().is_some() && !replica.is_ending();
    let deposed = (!leads).then_some(RangeError::NotLeader { leader: None });
    let waiting =
        replica.advance_watchers(queues_changed, checks_time.then_some(now), deposed.as_ref());
    let current = replica.descriptor().epoch.version;
    let refusal = |version: u64| {
        deposed.clone().or_else(|| (version != current).then(|| replica.epoch_mismatch()))
    };
    let mut parking = replica.proposals.parking.lock();
    if queues_changed || checks_time || !parking.is_at_rest() {
        for retry in parking.advance(now, |key| replica.locks().conflict([key])?.oldest, refusal) {
            replica.queue_retry(retry);
        }
    }
    waiting + parking.count() > 0
}
