//! The followers that were sent a snapshot, and need the log from there on.
//!
//! Consensus protects no entries for them. If more is written during a transfer than a range usually keeps, its
//! receiver would need the next snapshot at once.

use isotherm_types::ReplicaId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Timeout for sending and installing a snapshot. Nothing is kept for a follower that makes no progress for so long.
pub const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(10 * 60);

/// For each such follower: the last entry that it has or is being sent, and since when.
#[derive(Debug, Default)]
pub struct CatchUps(Mutex<BTreeMap<ReplicaId, (u64, Instant)>>);

impl CatchUps {
    /// Notes that `follower` is sent the state at `index`.
    pub fn begin(&self, follower: ReplicaId, index: u64) {
        self.0.lock().insert(follower, (index, Instant::now()));
    }

    /// Whether there is no such follower.
    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// The last entry that none of them needs. Forgets those that have reached `usual`, up to which the log is purged
    /// otherwise. `matched` returns the last entry of a follower, or `None` if this replica does not lead it any more.
    pub fn purgeable(&self, usual: u64, matched: impl Fn(ReplicaId) -> Option<u64>) -> u64 {
        let mut followers = self.0.lock();
        followers.retain(|follower, (index, since)| {
            let Some(matched) = matched(*follower) else { return false };
            if matched > *index {
                (*index, *since) = (matched, Instant::now());
            }
            matched < usual.max(*index) && since.elapsed() < SNAPSHOT_TIMEOUT
        });
        followers.values().map(|(index, _)| *index).fold(usual, u64::min)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_kept_until_the_follower_has_caught_up_or_left() {
        let catch_ups = CatchUps::default();
        catch_ups.begin(ReplicaId(2), 100);
        assert_eq!(catch_ups.purgeable(0, |_| Some(7)), 0);
        assert_eq!(catch_ups.purgeable(500, |_| Some(7)), 100);
        assert_eq!(catch_ups.purgeable(600, |_| Some(300)), 300);
        assert_eq!(catch_ups.purgeable(700, |_| Some(710)), 700);
        assert!(catch_ups.is_empty());
        catch_ups.begin(ReplicaId(2), 800);
        assert_eq!(catch_ups.purgeable(900, |_| None), 900);
    }
}
