//! Whether RocksDB makes writers wait for its flushes and compactions.

use super::DataEngine;
use super::database::{AGG, ALL};
use super::engine::STEP_FILES;
use super::level_0::level_0_trigger;
use rocksdb::properties::{
    ESTIMATE_PENDING_COMPACTION_BYTES, NUM_IMMUTABLE_MEM_TABLE, PropName, num_files_at_level,
};
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// RocksDB delays writes from three full memtables of a column family on …
const FULL_MEMTABLES: u64 = 2;
/// … and from `DELAYING_LAG` in `level_0.rs` on.
const NEARLY_DELAYING_LAG: u64 = 12;
/// Time after its beginning in which an ingest may wait for compactions. It is well within the time limit of a snapshot.
const COMPACTION_WAIT_MAX: Duration = Duration::from_secs(5 * 60);

impl DataEngine {
    /// The most files that a column family has in level 0 beyond those that start its compaction.
    pub fn level_0_lag(&self) -> u64 {
        self.compacted_families().map(|family| self.level_0_lag_of(family)).max().unwrap_or(0)
    }

    fn level_0_lag_of(&self, family: &str) -> u64 {
        self.level_0_files(family).saturating_sub(level_0_trigger(family))
    }

    pub(super) fn level_0_files(&self, family: &str) -> u64 {
        let files = self.db.property_int_value_cf(self.cf(family), num_files_at_level(0));
        files.ok().flatten().unwrap_or(0)
    }

    /// What RocksDB has to compact until all levels have their size, by its estimate.
    pub fn compaction_backlog_bytes(&self) -> u64 {
        self.of_compacted_families(ESTIMATE_PENDING_COMPACTION_BYTES).sum()
    }

    /// Leaves out the damaged ones. Their files stay in level 0, where they stall nothing.
    fn compacted_families(&self) -> impl Iterator<Item = &'static str> {
        let is_given_up = |family: &str| {
            (family == AGG && self.chunks().is_damaged()) || self.suspects.blocks(family)
        };
        ALL.into_iter().filter(move |family| !is_given_up(family))
    }

    fn of_compacted_families(&self, property: &PropName) -> impl Iterator<Item = u64> {
        self.compacted_families().filter_map(move |family| {
            self.db.property_int_value_cf(self.cf(family), property).ok().flatten()
        })
    }

    /// Waits until level 0 of a column family can take a step of files without a stall. RocksDB stalls nothing while its
    /// compactions are off. Blocking.
    pub(super) fn wait_for_level_0(&self, family: &str, begun: Instant) {
        while !isotherm_task::is_simulated()
            && self.compacts.load(Ordering::Relaxed)
            && !self.suspects.blocks(family)
            && self.level_0_lag_of(family) + STEP_FILES >= NEARLY_DELAYING_LAG
            && begun.elapsed() < COMPACTION_WAIT_MAX
        {
            isotherm_task::pause_thread(Duration::from_millis(10));
        }
    }

    /// Whether writes are stalled, or nearly: the margin lets a caller use the result for some milliseconds. Takes the
    /// mutex of the database several times. Never true in a simulation, because it depends on RocksDB's threads.
    pub fn is_near_write_stall(&self) -> bool {
        if isotherm_task::is_simulated() {
            return false;
        }
        let is_set = |property: &str| {
            self.db.property_int_value(property).is_ok_and(|value| value > Some(0))
        };
        is_set("rocksdb.is-write-stopped")
            || is_set("rocksdb.actual-delayed-write-rate")
            || self
                .of_compacted_families(NUM_IMMUTABLE_MEM_TABLE)
                .any(|full| full >= FULL_MEMTABLES)
            || self.level_0_lag() >= NEARLY_DELAYING_LAG
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::data::database::{LIVE, LOCAL, LOCK};
    use crate::data::tests::{apply, open};
    use crate::{DataBatch, DataOptions, LocalKey};
    use isotherm_types::{KeyRange, RangeId};

    #[test]
    fn files_that_pile_up_in_level_0_announce_a_write_stall() {
        pile_up(LOCAL, |batch| batch.put_local(&LocalKey::Applied(RangeId(1)), b"1"));
        pile_up(LOCK, |batch| batch.put_lock(b"k", b"", vec![1]));
        pile_up(LIVE, |batch| batch.put_live(b"k".to_vec(), vec![1]));
    }

    #[test]
    fn snapshot_of_many_files_stalls_no_writes() {
        let tmp = tempfile::tempdir().unwrap();
        let [from, to] = ["from", "to"].map(|name| open(&tmp.path().join(name)));
        let (span, value) = (KeyRange::prefix(b"k"), "v".repeat(50_000));
        (0..60).for_each(|n| apply(&from, &[(&format!("k{n:02}"), Some(&value), 1)]));
        let snapshot = from.snapshot();
        let files: Vec<_> = snapshot.export(&span, tmp.path(), 1).map(Result::unwrap).collect();
        assert!(files.len() > 40, "{} files", files.len());
        to.delete_span(&span).unwrap();
        to.flush().unwrap();
        to.ingest(&files).unwrap();
        assert!(!to.is_near_write_stall());
        assert_eq!(to.snapshot().checksum(&span).unwrap(), snapshot.checksum(&span).unwrap());
    }

    fn pile_up(family: &str, write: impl Fn(&mut DataBatch)) {
        let tmp = tempfile::tempdir().unwrap();
        let data = DataEngine::open(tmp.path(), &DataOptions::default()).unwrap();
        data.db.set_options_cf(data.cf(family), &[("disable_auto_compactions", "true")]).unwrap();
        for _ in 0..level_0_trigger(family) + NEARLY_DELAYING_LAG {
            assert!(!data.is_near_write_stall());
            let mut batch = DataBatch::new();
            write(&mut batch);
            data.write(batch).unwrap();
            data.flush().unwrap();
        }
        assert!(data.is_near_write_stall());
        data.db.compact_range_cf(data.cf(family), None::<&[u8]>, None::<&[u8]>);
        assert!(!data.is_near_write_stall());
    }
}
