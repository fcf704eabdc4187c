//! What background work of the store reads from the applied state, or stores beside it.

use super::Replica;
use super::state_lock::StateGuard;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{DataBatch, Garbage};
use isotherm_types::{KeyRange, RangeId, Timestamp};
use std::time::Duration;

/// How long background work waits for the lock of a replica's state.
const STATE_LOCK_TIMEOUT: Duration = Duration::from_secs(1);

/// The results of writes that a range still needs.
pub struct NeededResults {
    /// Ranges that wrote them: the range itself, and those that it descends from by splits and merges.
    pub of: Vec<RangeId>,
    /// Older results are not needed.
    pub floor: Timestamp,
}

/// How far a replica has applied its log.
pub struct AppliedMarks {
    /// The index of the last entry.
    pub index: u64,
    /// The highest timestamp.
    pub last_ts: Timestamp,
    /// Results up to this timestamp are forgotten.
    pub floor: Timestamp,
}

impl Replica {
    /// Locks the state in turn. Applying entries holds the lock only briefly, however busy the range is.
    /// `None`: a split, the install of a snapshot or the like holds it for longer. Blocking.
    fn state_in_turn(&self) -> Option<StateGuard<'_, ReplicaState>> {
        self.state.blocking_lock_for(STATE_LOCK_TIMEOUT)
    }

    /// The garbage that was written to the engine so far, and the last applied timestamp. `None` if the
    /// replica is busy. Blocking.
    pub(crate) fn written_garbage(&self) -> Option<(Garbage, Timestamp)> {
        let last_ts = self.state_in_turn()?.applied.last_ts;
        Some((self.rows.garbage(), last_ts))
    }

    /// Begins a scan for the sizes of values, if they are unknown and the range is still at `version`. Blocking.
    pub(crate) fn begin_value_scan(&self, version: u64) -> Option<u64> {
        let state = self.state_in_turn()?;
        state.value_sizes.begin_scan().filter(|_| state.descriptor.epoch.version == version)
    }

    /// Stores the statistics for the next start, if the range is still at `version`. It had `garbage` when [`Self::written_garbage`] was
    /// `counter`. Returns whether it did. Blocking.
    pub(crate) fn store_stats(&self, version: u64, garbage: Garbage, counter: Garbage) -> bool {
        let Some(state) = self.state_in_turn() else { return false };
        // An ended replica must leave no record behind.
        let is_current =
            state.descriptor.epoch.version == version && !self.is_ending() && !self.is_retired();
        let mut batch = DataBatch::new();
        is_current
            && self.rows.write().is_ok()
            && state.persist_stats_into(garbage + self.rows.garbage().since(counter), &mut batch)
            && self.ctx.data.write(batch).is_ok()
    }

    /// The deduplication records that the range still needs on disk. `None` if the replica is busy. Blocking.
    pub(crate) fn needed_results(&self) -> Option<NeededResults> {
        let state = self.state_in_turn()?;
        // Results below the floor are deleted from disk next. The engine must not have a lower floor then: after a crash
        // the log is replayed from what it has.
        self.rows.write().ok()?;
        let memory = &state.applied.memory;
        let of = memory.origins.iter().map(|o| o.range).chain([self.range]).collect();
        Some(NeededResults { of, floor: memory.floor })
    }

    /// `None` if the replica is busy. Blocking.
    pub(crate) fn applied_marks(&self) -> Option<AppliedMarks> {
        let state = self.state_in_turn()?;
        let applied = &state.applied;
        Some(AppliedMarks {
            index: applied.index(),
            last_ts: applied.last_ts,
            floor: applied.memory.floor,
        })
    }

    /// Whether a transaction from up to `at` is undecided, or has yet to write a key of `span`.
    pub(crate) fn has_intents_until(&self, span: &KeyRange, at: Timestamp) -> bool {
        let locks = self.locks();
        locks.first_writer_until(span, at).is_some() || !locks.undecided(at, 1).is_empty()
    }

    /// Number of deduplication records, and the timestamp of the newest. `None` while an entry is being applied.
    pub(crate) fn dedup_records(&self) -> Option<(usize, Timestamp)> {
        let state = self.state.try_lock()?;
        Some((state.sessions.count(), state.sessions.newest()))
    }
}
