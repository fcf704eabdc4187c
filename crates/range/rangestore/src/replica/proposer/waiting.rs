//! Moves on what waits for transactions: once per entry, and by one timer for the whole range.

use super::parking::Parking;
use crate::context::RangeError;
use crate::replica::Replica;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How often time limits and the leadership are checked while something waits.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// Runs until the replica stops.
pub async fn run(replica: &Arc<Replica>) {
    replica.until_end(follow_entries(replica)).await;
    advance(replica, true, true);
}

/// Ends the writes that are still parked after the last entry of a replica that has stopped.
pub fn close(replica: &Replica) {
    advance(replica, true, true);
    *replica.parking.lock() = Parking::default();
}

async fn follow_entries(replica: &Arc<Replica>) {
    let (waits, mut checked) = (&replica.waits, Instant::now());
    let mut seen = 0;
    loop {
        if replica.locks.has_intents() {
            // A long apply holds the intents too.
            replica.wait_for_rows().await;
        }
        waits.is_active.store(false, Ordering::SeqCst);
        let is_due = checked.elapsed() >= CHECK_INTERVAL;
        if is_due {
            checked = Instant::now();
        }
        let progress = replica.locks.progress();
        let queues_changed = std::mem::replace(&mut seen, progress) != progress;
        if advance(replica, queues_changed, is_due) {
            waits.is_active.store(true, Ordering::SeqCst);
            let _ = tokio::time::timeout(CHECK_INTERVAL, waits.changed.notified()).await;
        } else {
            waits.changed.notified().await;
        }
    }
}

/// Returns whether anything still waits.
fn advance(replica: &Replica, queues_changed: bool, checks_time: bool) -> bool {
    let (waits, now) = (&replica.waits, Instant::now());
    let leads = replica.leadership().is_some() && !replica.is_ending();
    let deposed = (!leads).then_some(RangeError::NotLeader { leader: None });
    if queues_changed {
        waits.reads.lock().wake(|key, at| replica.may_be_written(key, at));
        waits.results.lock().wake(|key, at| replica.has_queued(key, at));
    }
    let mut waiting = 0;
    for watchers in [&waits.reads, &waits.results] {
        let mut watchers = watchers.lock();
        match &deposed {
            Some(error) => watchers.fail(error),
            None if checks_time => watchers.drop_overdue(now),
            None => {}
        }
        waiting += watchers.count();
    }
    let current = replica.descriptor().epoch.version;
    let refusal = |version: u64| {
        deposed.clone().or_else(|| (version != current).then(|| replica.epoch_mismatch()))
    };
    let mut parking = replica.parking.lock();
    if queues_changed || checks_time || !parking.is_at_rest() {
        for retry in parking.advance(now, |key| replica.locks.conflict([key])?.oldest, refusal) {
            replica.queue_retry(retry);
        }
    }
    waiting + parking.count() > 0
}
