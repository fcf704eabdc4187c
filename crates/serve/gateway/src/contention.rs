//! What happens between the attempts of an optimistic transaction.
//!
//! After a first conflict it pauses for a random time. That is not enough beside clients that keep writing a row, because their
//! writes never conflict. So after another one it has the leader hold their writes for one attempt.

use crate::authorize::Authorized;
use crate::execute::Gateway;
use crate::request::Reserve;
use isotherm_transport::Principal;
use isotherm_types::{Backoff, Key};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::sleep;

/// Conflicts in a row after which rows are reserved.
const CONFLICTS_MIN: u32 = 2;
/// Most rows that are reserved: those of the last conflicts.
const ROWS_MAX: usize = 4;
/// What an attempt may take longer than twice the last one, before the writes that were held go on.
const HOLD_SLACK: Duration = Duration::from_millis(20);
/// Limits of the random pauses after conflicts.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(64));

/// A row has changed between the snapshot of a draft and its commit.
pub struct Conflict {
    /// Its key.
    pub row: Key,
    /// Whether the draft would have written the row.
    pub is_written: bool,
    /// The time of the whole attempt.
    pub took: Duration,
}

/// The conflicts in a row of one transaction, or of one queue of them.
#[derive(Default)]
pub struct Contention {
    conflicts: u32,
    rows: VecDeque<Key>,
}

impl Contention {
    /// Their number.
    pub fn conflicts(&self) -> u32 {
        self.conflicts
    }

    /// Records a commit. If that needed a reservation, the next one probably does, too, and gets it after one conflict.
    pub fn note_commit(&mut self) {
        self.conflicts = if self.conflicts >= CONFLICTS_MIN { CONFLICTS_MIN - 1 } else { 0 };
        // The next draft may not use them, and a row that it does not check stays reserved until the time is up.
        self.rows.clear();
    }

    /// Waits after a `conflict` until the next attempt should begin. `may_write` says whether the sender may write its row.
    pub async fn resolve(&mut self, gateway: &Gateway, may_write: bool, conflict: Conflict) {
        self.conflicts += 1;
        // A user who may only read a row must not hold up its writers.
        if may_write && !self.rows.contains(&conflict.row) {
            self.rows.truncate(ROWS_MAX - 1);
            self.rows.push_front(conflict.row);
        }
        let hold = 2 * conflict.took + HOLD_SLACK;
        if self.conflicts < CONFLICTS_MIN || !self.reserve(gateway, hold).await {
            let longest = BACKOFF.pause(self.conflicts - 1).as_millis() as u64;
            sleep(Duration::from_millis(rand::random::<u64>() % (longest + 1))).await;
        }
    }

    /// Returns whether there are rows, and all of them are reserved.
    async fn reserve(&self, gateway: &Gateway, hold: Duration) -> bool {
        // In one order, so that two transactions do not wait for each other.
        let mut rows: Vec<Key> = self.rows.iter().cloned().collect();
        rows.sort();
        for key in rows {
            // It uses no data, so it is not audited.
            let Ok(request) = Authorized::new(Reserve { key, hold }, &Principal::default()) else {
                return false;
            };
            if gateway.reserve_key(request).await.is_err() {
                return false;
            }
        }
        !self.rows.is_empty()
    }
}
