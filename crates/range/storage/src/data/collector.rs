//! Compaction filters that drop rows which no read can need any more.
//!
//! | column family | dropped when | why no read needs it |
//! |---|---|---|
//! | `history` | its END ts ≤ safe point | a read at T ≥ safe point needs END > T |
//! | `live` | a tombstone with ts ≤ safe point | a read at T ≥ safe point finds no value either way |
//!
//! Each row is checked by itself. That suffices because an older version ends no later than the start of
//! the tombstone or version after it: a read that does not see a dropped tombstone does not see any version
//! below it either, whether that was dropped or not.
//!
//! An expired value stays in `live` until a log entry deletes it, because indexes and checksums would miss a removal
//! here. Its tombstone has the deadline as its timestamp, and can be below the safe point from the start. The rules
//! above still hold, because they need only the order of the versions of one key.
//!
//! Filters ignore RocksDB snapshots: rows can vanish during a read from a snapshot. So every read at a past
//! timestamp checks the safe point again afterwards (`rangestore/src/context/safe_point.rs`). A compaction uses
//! the safe point at its start.

use super::database::{HISTORY, LIVE};
use super::row::{Kind, RawRow};
use super::step_progress::{HookSlot, StepProgress};
use crate::metrics as names;
use isotherm_types::Timestamp;
use rocksdb::CompactionDecision as Decision;
use rocksdb::compaction_filter::CompactionFilter;
use rocksdb::compaction_filter_factory::{CompactionFilterContext, CompactionFilterFactory};
use std::ffi::CStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The column families with garbage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Family {
    /// The newest versions.
    Live,
    /// The older versions.
    History,
}

impl Family {
    pub(super) fn column(self) -> &'static str {
        match self {
            Self::Live => LIVE,
            Self::History => HISTORY,
        }
    }

    pub(super) fn is_garbage(self, value: &[u8], safe_point: Timestamp) -> bool {
        // Unreadable rows are kept: newer software may be able to read them, and a read reports them.
        let Ok(row) = RawRow::decode(value) else { return false };
        let passed = row.ts <= safe_point;
        match self {
            Self::History => passed,
            Self::Live => passed && row.kind == Kind::Tombstone,
        }
    }

    fn name(self) -> &'static CStr {
        match self {
            Self::Live => c"isotherm.live",
            Self::History => c"isotherm.history",
        }
    }
}

/// Creates a [`Collector`] for every compaction.
pub(super) struct Collectors {
    pub(super) family: Family,
    /// Safe point of the engine; 0: nothing may be dropped.
    pub(super) safe_point: Arc<AtomicU64>,
    pub(super) step_hook: HookSlot,
}

impl CompactionFilterFactory for Collectors {
    type Filter = Collector;

    fn create(&mut self, _: CompactionFilterContext) -> Collector {
        let progress = StepProgress::begin(self.step_hook.clone());
        let safe_point = Timestamp(self.safe_point.load(Ordering::SeqCst));
        Collector { family: self.family, safe_point, progress, rows: 0, bytes: 0 }
    }

    fn name(&self) -> &CStr {
        self.family.name()
    }
}

/// Filters the rows of one compaction.
pub(super) struct Collector {
    family: Family,
    safe_point: Timestamp,
    progress: StepProgress,
    rows: u64,
    bytes: u64,
}

impl CompactionFilter for Collector {
    fn filter(&mut self, _level: u32, key: &[u8], value: &[u8]) -> Decision {
        self.progress.note_row(key.len() + value.len());
        if self.safe_point == Timestamp::ZERO || !self.family.is_garbage(value, self.safe_point) {
            return Decision::Keep;
        }
        self.rows += 1;
        self.bytes += (key.len() + value.len()) as u64;
        Decision::Remove
    }

    fn name(&self) -> &CStr {
        self.family.name()
    }
}

impl Drop for Collector {
    fn drop(&mut self) {
        if self.rows > 0 {
            metrics::counter!(names::DATA_COLLECTED_ROWS).increment(self.rows);
            metrics::counter!(names::DATA_COLLECTED_BYTES).increment(self.bytes);
        }
    }
}
