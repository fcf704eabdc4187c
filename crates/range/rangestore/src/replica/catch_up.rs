//! The followers that were sent a snapshot, and need the log from there on.
//!
//! Consensus protects no entries for them. If more is written during a transfer than a range usually keeps, its
//! receiver would need the next snapshot at once.

use isotherm_types::ReplicaId;
use isotherm_types::limits::transfer_time;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Timeout for sending and installing a small snapshot. Nothing is kept for a follower that makes no progress within it.
pub const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10 * 60);

#[derive(Debug)]
struct CatchUp {
    /// The last entry that the follower has or is being sent.
    index: u64,
    deadline: Instant,
    /// The bytes of the snapshot that were sent, and an estimate of all.
    sent: (Arc<AtomicU64>, u64),
}

/// The state of each such follower.
#[derive(Debug, Default)]
pub struct CatchUps(Mutex<BTreeMap<ReplicaId, CatchUp>>);

impl CatchUps {
    /// Notes that `follower` is sent the state at `index`, whose size is about `bytes`. Returns the counter for the bytes sent.
    pub fn begin(&self, follower: ReplicaId, index: u64, bytes: u64) -> Arc<AtomicU64> {
        let (deadline, sent) =
            (Instant::now() + SNAPSHOT_TIMEOUT + transfer_time(bytes), Arc::default());
        self.0
            .lock()
            .insert(follower, CatchUp { index, deadline, sent: (Arc::clone(&sent), bytes) });
        sent
    }

    /// The bytes of its snapshot that `follower` was sent, and an estimate of all. `None` unless that is being sent.
    pub fn progress(&self, follower: ReplicaId) -> Option<(u64, u64)> {
        let followers = self.0.lock();
        let (sent, bytes) = &followers.get(&follower)?.sent;
        (Arc::strong_count(sent) > 1).then(|| (sent.load(Ordering::Relaxed), *bytes))
    }

    /// Whether there is no such follower.
    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// The last entry that none of them needs. Forgets those that have reached `usual`, up to which the log is purged
    /// otherwise. `matched` returns the last entry of a follower, or `None` if this replica does not lead it any more.
    pub fn purgeable(&self, usual: u64, matched: impl Fn(ReplicaId) -> Option<u64>) -> u64 {
        let mut followers = self.0.lock();
        followers.retain(|follower, CatchUp { index, deadline, .. }| {
            let Some(matched) = matched(*follower) else { return false };
            if matched > *index {
                (*index, *deadline) = (matched, Instant::now() + SNAPSHOT_TIMEOUT);
            }
            matched < usual.max(*index) && Instant::now() < *deadline
        });
        followers.values().map(|follower| follower.index).fold(usual, u64::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_kept_until_the_follower_has_caught_up_or_left() {
        let catch_ups = CatchUps::default();
        let sent = catch_ups.begin(ReplicaId(2), 100, 9);
        sent.store(4, Ordering::Relaxed);
        assert_eq!(catch_ups.progress(ReplicaId(2)), Some((4, 9)));
        assert_eq!(catch_ups.purgeable(0, |_| Some(7)), 0);
        assert_eq!(catch_ups.purgeable(500, |_| Some(7)), 100);
        assert_eq!(catch_ups.purgeable(600, |_| Some(300)), 300);
        assert_eq!(catch_ups.purgeable(700, |_| Some(710)), 700);
        assert!(catch_ups.is_empty());
        catch_ups.begin(ReplicaId(2), 800, 9);
        assert_eq!(catch_ups.purgeable(900, |_| None), 900);
    }
}
