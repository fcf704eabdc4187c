//! The safe point: the oldest timestamp that can be read on this node.
//!
//! The meta service decides up to which timestamp old versions may be deleted, and each node follows. A
//! deleted version cannot be distinguished from one that never existed, so the order of steps matters:
//!
//! ```text
//! raise:  sync it in `raft` ──► publish it to reads and compaction filters (one number)
//! read:   check T ──► read ──► check T again ──► return the result
//! ```
//!
//! * A compaction filter never uses a safe point that a restart could lose.
//! * Filters ignore RocksDB snapshots. If a read misses a deleted row, it created its iterators after the
//!   compaction, which used a safe point above T; the second check sees that safe point.
//! * A snapshot lacks the versions that its sender had deleted: it contains the sender's safe point, and this
//!   node raises its own before it installs the snapshot.
//! * A recovered range can lack writes, so a recovery raises the safe point of every node before it creates ranges.

use super::RangeError;
use crate::metrics as names;
use isotherm_codec as codec;
use isotherm_storage::{DataEngine, LogEngine, StorageError};
use isotherm_types::Timestamp;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Name of the node's record in the log engine; its value is an encoded [`Timestamp`].
pub const RECORD: &str = "safe-point";

/// The safe point of one node.
pub struct SafePoint {
    log: Arc<dyn LogEngine>,
    data: DataEngine,
    /// Held while the safe point is raised.
    raising: Mutex<()>,
    /// The setting `history.begins`. Only a recovery raises the safe point to exactly this timestamp.
    beginning: AtomicU64,
}

impl SafePoint {
    /// The safe point of a node with these engines, not loaded yet.
    pub fn new(log: Arc<dyn LogEngine>, data: DataEngine) -> Self {
        Self { log, data, raising: Mutex::new(()), beginning: AtomicU64::new(0) }
    }

    /// The oldest timestamp that can be read.
    pub fn get(&self) -> Timestamp {
        self.data.safe_point()
    }

    /// Notes where the history of the cluster begins. That changes only the reason that refusals give.
    pub fn note_beginning(&self, begins: Timestamp) {
        self.beginning.fetch_max(begins.get(), Ordering::Relaxed);
    }

    /// Loads the safe point from disk. Blocking.
    pub fn load(&self) -> Result<(), StorageError> {
        if let Some(bytes) = self.log.node_state(RECORD)? {
            self.data.raise_safe_point(codec::decode(&bytes)?);
        }
        Ok(())
    }

    /// Raises the safe point to `to` if it is lower; synced when it returns. Blocking.
    pub fn raise(&self, to: Timestamp) -> Result<(), StorageError> {
        // One call at a time, so that the record on disk is never lower than the published value.
        let _one = self.raising.lock();
        if to <= self.get() {
            return Ok(());
        }
        self.log.put_node_state(RECORD, codec::encode(&to))?;
        self.data.raise_safe_point(to);
        metrics::gauge!(names::SAFE_POINT_TIMESTAMP_SECONDS).set(to.physical_ms() as f64 / 1000.0);
        Ok(())
    }

    /// Returns an error if versions at `at` may have been deleted. A read at a past timestamp must call this
    /// before it takes its snapshot of the data *and* after its last row.
    pub fn check(&self, at: Timestamp) -> Result<(), RangeError> {
        let safe_point = self.get();
        if at >= safe_point {
            Ok(())
        } else if safe_point.get() == self.beginning.load(Ordering::Relaxed) {
            Err(RangeError::BeforeRecovery { safe_point })
        } else {
            Err(RangeError::SnapshotTooOld { safe_point })
        }
    }
}
