//! Reserves disk space for writes: on the leader before they are proposed, and on every replica before they are applied.
//!
//! The leader refuses what does not fit, so that its own apply hardly ever waits. Apply cannot refuse. A delete that
//! waits there fits at the latest when the safe point has passed it, because it then writes no history.

use super::Replica;
use super::proposer::IN_FLIGHT_ENTRIES_MAX;
use super::state_machine::decode;
use super::write_cost::Footprint;
use crate::context::{Floor, FreeSpace, Purpose, RangeError, Reservation, Shortage};
use isotherm_raft::types::{Entry, EntryPayload};
use isotherm_rangestate::command::{TooLarge, WriteRequest};
use isotherm_rangestate::state::Work;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::Timestamp;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

const PAUSE: Duration = Duration::from_millis(100);

/// Refusing such a step would keep keys locked.
fn ends_transaction(request: &WriteRequest) -> bool {
    matches!(
        request.as_step(),
        Some(TxnStep::Abort { .. } | TxnStep::Resolve { .. } | TxnStep::Forget { .. })
    )
}

/// Whether `entry` only deletes expired rows, ends transactions, or changes no rows.
fn only_cleans_up(entry: &Entry) -> bool {
    let cleans_up = |request: &WriteRequest| {
        ends_transaction(request) || matches!(request.as_step(), Some(TxnStep::Sweep { .. }))
    };
    decode(entry).is_ok_and(|work| !work.ends_batch() && work.writes().all(cleans_up))
}

impl Replica {
    /// Whether a small entry would be applied at once.
    fn has_margin(&self) -> bool {
        !self.ctx.disk.is_starved() && self.ctx.disk.above(Floor::Margin) > 0
    }

    /// Whether this follower appends `entries`. A full disk still takes those that clean up, and the last ones that a new
    /// leader has inherited: it serves no reads until they are committed.
    pub(super) fn has_space_for(&self, entries: &[Entry]) -> bool {
        if self.ctx.free_space() != FreeSpace::None {
            return true;
        }
        // A new leader sends old entries again while it searches for the end of this log.
        let last = self.status().last_log_index;
        let new = &entries[entries.partition_point(|entry| entry.log_id.index <= last)..];
        let is_blank = |entry: &Entry| matches!(entry.payload, EntryPayload::Blank);
        let is_inherited =
            new.len() <= IN_FLIGHT_ENTRIES_MAX + 1 && new.last().is_some_and(is_blank);
        new.iter().all(is_blank)
            || (self.has_margin() && (is_inherited || new.iter().all(only_cleans_up)))
    }

    /// Reserves an upper bound for `requests`, which succeeds while the disk is far from full.
    pub(super) fn reserve_bound<'a>(
        &self,
        requests: impl Iterator<Item = &'a WriteRequest>,
        purpose: Purpose,
    ) -> Option<Reservation<'_>> {
        self.ctx.disk.reserve(self.cost_bound(requests), Floor::Ample, purpose).ok()
    }

    /// Reserves the space for proposing `requests`.
    pub(crate) async fn admit_to_disk(
        self: &Arc<Self>,
        requests: &[WriteRequest],
    ) -> Result<Option<Reservation<'_>>, RangeError> {
        let free_space = self.ctx.free_space().max(self.quorum_free_space());
        if requests.iter().all(ends_transaction)
            && (free_space != FreeSpace::None || self.has_margin())
        {
            return Ok(None);
        }
        if free_space == FreeSpace::Enough
            && let Some(reserved) = self.reserve_bound(requests.iter(), Purpose::Proposal)
        {
            return Ok(Some(reserved));
        }
        let (disk, busy) = (&self.ctx.disk, RangeError::Busy { retry_after: PAUSE });
        let only_removes = requests.iter().all(WriteRequest::frees_disk_space);
        let floor = match (free_space, only_removes) {
            (FreeSpace::Enough, false) => Floor::Growth,
            (FreeSpace::Enough | FreeSpace::Little, true) => Floor::Removal,
            (FreeSpace::None, true) if disk.hasten_collection() => return Err(busy),
            _ => return Err(RangeError::DiskFull),
        };
        let cost = self.cost(requests.iter().map(Footprint::of).collect(), Timestamp::MAX).await;
        match (disk.reserve(cost.bytes, floor, Purpose::Proposal), requests) {
            (Ok(reserved), _) => Ok(Some(reserved)),
            (Err(Shortage::Passing), _) => Err(busy),
            _ if only_removes && disk.hasten_collection() => Err(busy),
            // Clients of all versions divide a batch after this error, unless it is atomic.
            (Err(Shortage::Lasting(limit)), [batch])
                if only_removes && limit * batch.ops.len() as u64 >= cost.bytes =>
            {
                Err(TooLarge::Replaced { limit }.into())
            }
            _ => Err(RangeError::DiskFull),
        }
    }

    /// Pauses compactions if a reserved write of `bytes` takes their space. Returns false if one has started before that.
    async fn clear_of_compactions(&self, bytes: u64) -> bool {
        if !self.ctx.disk.take_headroom(bytes) {
            self.ctx.adjust_compactions().await;
        }
        self.ctx.disk.fits_compaction()
    }

    /// Waits until the instance of `generation` can apply `work`. Fails if that instance ends.
    ///
    /// A replay fails instead of waiting, because the node collects no garbage until it has started (`start.rs`).
    pub(super) async fn wait_for_space(
        self: &Arc<Self>,
        work: &Work,
        generation: u64,
        is_replay: bool,
    ) -> io::Result<Option<Reservation<'_>>> {
        // Without the other entries, a new leader could serve no reads.
        let (Work::Envelope(entry), Some(_)) = (work, work.writes().next()) else {
            return Ok(None);
        };
        if let Some(reserved) = self.reserve_bound(work.writes(), Purpose::Write) {
            return Ok(Some(reserved));
        }
        let writes: Vec<Footprint> = work.writes().map(Footprint::of).collect();
        let (disk, mut starved) = (&self.ctx.disk, None);
        loop {
            let safe_point = self.ctx.safe_point.get();
            let cost = self.cost(writes.clone(), entry.ts).await;
            loop {
                match disk.reserve(cost.bytes, Floor::Margin, Purpose::Write) {
                    Ok(mut reserved) => {
                        if self.clear_of_compactions(cost.bytes).await {
                            reserved.garbage = cost.replaced;
                            return Ok(Some(reserved));
                        }
                    }
                    Err(_) if is_replay => {
                        self.is_replay_postponed.store(true, Ordering::Release);
                        return Err(io::Error::other("the disk has no space to replay the log"));
                    }
                    Err(Shortage::Lasting(_)) if starved.is_none() => {
                        tracing::warn!(range_id = %self.range, bytes = cost.bytes, "an entry waits for disk space");
                        starved = Some(disk.starve());
                    }
                    Err(_) => {}
                }
                if self.until_end(tokio::time::sleep(PAUSE)).await.is_none()
                    || self.generation.load(Ordering::Acquire) != generation
                {
                    return Err(io::Error::other("stopped while an entry waited for disk space"));
                }
                if self.ctx.safe_point.get() != safe_point {
                    break;
                }
            }
        }
    }
}
