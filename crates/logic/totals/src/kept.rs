//! A total in its family: when it was used, and when a follower needs another copy of it.

use crate::copy::COPY_BYTES_MAX;
use crate::limits::IDLE_MAX;
use crate::template::Template;
use crate::total::Total;
use isotherm_memory::BytesHeld;
use isotherm_types::{ReplicaId, Timestamp};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A copy is repeated once the total has one changed row for this number of its bytes. So the traffic of each total
/// follows the changes, and a new leader catches up in a time that depends on the size of the total.
const BYTES_PER_CHANGE: u64 = 256;
/// A total that is in use is copied this number of times within [`IDLE_MAX`], or its followers would drop it.
const COPIES_MIN: u32 = 3;
/// Each further copy in a row that a follower refuses doubles the pause before the next. This limits the doublings.
const DOUBLINGS_MAX: u32 = 4;
/// Most followers whose copies are remembered. The others have left the range.
const FOLLOWERS_MAX: usize = 8;

pub(crate) struct Kept {
    pub number: u64,
    pub total: Arc<Total>,
    /// The last query that has advanced the total, and the timestamp of that query.
    pub template: Arc<Template>,
    pub asked_at: Timestamp,
    pub used: Instant,
    pub answers: u64,
    pub memory: BytesHeld,
    /// The newest first.
    pub copies: VecDeque<SentCopy>,
}

/// The last copy that was sent to a follower.
pub(crate) struct SentCopy {
    follower: ReplicaId,
    at: Timestamp,
    changed_rows: u64,
    sent: Instant,
    /// The number of copies in a row that it has not taken.
    refusals: u32,
}

impl Kept {
    pub fn admits(&self, template: &Template) -> bool {
        self.template.is_like(template) && self.total.admits(template)
    }

    /// Whether a `total` that was asked for with this `template` answers the next queries of this one.
    pub fn is_succeeded_by(&self, total: &Total, template: &Template) -> bool {
        self.template.is_like(template) && total.succeeds(&self.template)
    }

    /// Whether `follower` should get a copy. Its last one has to be older than `pause`.
    pub fn is_copy_due(&self, follower: ReplicaId, pause: Duration, now: Instant) -> bool {
        let (total, bytes) = (&self.total, self.memory.bytes());
        let is_outdated = |last: &SentCopy| {
            let age = now.saturating_duration_since(last.sent);
            let changes = total.changed_rows.saturating_sub(last.changed_rows);
            let is_worth =
                changes * BYTES_PER_CHANGE >= bytes as u64 || 2 * changes >= total.changes_max();
            age >= pause * (1 << last.refusals.saturating_sub(1).min(DOUBLINGS_MAX))
                && total.at() > last.at
                && (last.refusals > 0 || is_worth || age >= IDLE_MAX / COPIES_MIN)
        };
        bytes <= COPY_BYTES_MAX && self.last_copy(follower).is_none_or(is_outdated)
    }

    fn last_copy(&self, follower: ReplicaId) -> Option<&SentCopy> {
        self.copies.iter().find(|own| own.follower == follower)
    }

    /// Notes that a copy of `total` was sent. If it `is_refused`, the follower gets the next version too.
    pub fn note_copy(
        &mut self,
        follower: ReplicaId,
        total: &Total,
        is_refused: bool,
        sent: Instant,
    ) {
        let before = self.last_copy(follower).map_or(0, |last| last.refusals);
        let refusals = if is_refused { before.saturating_add(1) } else { 0 };
        self.forget_copy(follower);
        self.copies.truncate(FOLLOWERS_MAX - 1);
        let (at, changed_rows) = (total.at(), total.changed_rows);
        self.copies.push_front(SentCopy { follower, at, changed_rows, sent, refusals });
    }

    pub fn forget_copy(&mut self, follower: ReplicaId) {
        self.copies.retain(|own| own.follower != follower);
    }
}
