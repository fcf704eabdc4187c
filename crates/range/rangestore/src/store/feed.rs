//! The requests of watches.

use super::Store;
use super::replica_table::ReplicaTable;
use crate::context::{RangeError, StoreContext, WakePosition};
use crate::replica::{ChangePage, ChangeRead};
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::time::Duration;
use tracing::Instrument;

/// Rows that expire within this time are reported together.
const DEADLINE_WAIT_MIN: Duration = Duration::from_millis(10);
/// The wait while a replica does not know its next deadline.
const UNKNOWN_DEADLINE_WAIT: Duration = Duration::from_secs(1);
/// The pause for a watcher that cannot be registered.
const BUSY_PAUSE: Duration = Duration::from_millis(200);

/// This fraction of the pool `changed_keys` is kept free. In a full pool each replica drops its own keys, however new they are.
const FREE_DIVISOR: usize = 8;
/// One step of a trim frees at most this fraction of the recorded time, and there are at most as many steps.
const TRIM_STEPS: u64 = 16;

/// Frees the recorded keys that no watch needs, and the oldest ones of the node while their pool is nearly full.
pub(super) fn trim_changed_keys(ctx: &StoreContext, replicas: &ReplicaTable) {
    let (pool, mut upto) = (&ctx.changed_keys, Timestamp::ZERO);
    if pool.used() == 0 {
        return;
    }
    let replicas = replicas.all();
    for _ in 0..TRIM_STEPS {
        let left = replicas.iter().filter_map(|replica| replica.trim_recent_changes(upto));
        let Some((oldest, newest)) = left.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))) else {
            return;
        };
        if pool.used() <= pool.bytes_max() - pool.bytes_max() / FREE_DIVISOR {
            return;
        }
        upto = Timestamp(oldest.get() + (newest.get() - oldest.get()) / TRIM_STEPS);
    }
}

/// Why a wait for changes has ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Awaited {
    /// Rows may have changed up to this timestamp, which was issued.
    Written(Timestamp),
    /// A row may have expired.
    Expired,
    /// The time is up.
    Nothing,
}

impl Store {
    /// Reads the first changes of a span.
    pub async fn read_changes(
        &self,
        (range, version): (RangeId, u64),
        read: ChangeRead,
        timeout: Duration,
    ) -> Result<ChangePage, RangeError> {
        let replica = self.replicas.find(range)?;
        let page = self.page_within(&replica, timeout, replica.read_changes(version, read));
        page.instrument(replica.request_span("changes")).await
    }

    /// The current position in the wakes of this node, and the ranges that have woken after an earlier one, if they are known.
    ///
    /// Fails unless the timestamp `issued` is known here: a node that a recovery has excluded does not notice that its ranges were
    /// replaced.
    pub async fn list_wakes(
        &self,
        after: Option<WakePosition>,
        issued: Timestamp,
    ) -> Result<(WakePosition, Option<Vec<RangeId>>), RangeError> {
        self.ctx.oracle.check_issued(issued).await?;
        Ok(self.ctx.wakes.after(after))
    }

    /// Waits at most `wait` until a replica on this node changes `span` above `after`. `now` is the caller's estimate of the
    /// current timestamp. The result is only a hint, so no leadership is checked, and no range wakes.
    pub async fn await_changes(
        &self,
        span: KeyRange,
        after: Timestamp,
        now: Timestamp,
        wait: Duration,
    ) -> Result<Awaited, RangeError> {
        // Registered first, so that a change is either found below or reported.
        let changed = self.ctx.watchers.register(span.clone(), after);
        let changed = changed.ok_or(RangeError::Busy { retry_after: BUSY_PAUSE })?;
        let (mut written, mut due_in) = (None, Duration::MAX);
        for replica in self.replicas.select(|replica| replica.descriptor().span.overlaps(&span)) {
            replica.note_watched();
            written = written.max(replica.changed_after(&span, after));
            let until = |deadline: Timestamp| {
                Duration::from_millis(deadline.physical_ms().saturating_sub(now.physical_ms()))
            };
            due_in = due_in
                .min(replica.next_deadline(&span, after).map_or(UNKNOWN_DEADLINE_WAIT, until));
        }
        if let Some(ts) = written {
            return Ok(Awaited::Written(ts));
        }
        let due_in = due_in.max(DEADLINE_WAIT_MIN);
        Ok(match tokio::time::timeout(wait.min(due_in), changed).await {
            Ok(Ok(ts)) => Awaited::Written(ts),
            _ if due_in <= wait => Awaited::Expired,
            _ => Awaited::Nothing,
        })
    }
}
