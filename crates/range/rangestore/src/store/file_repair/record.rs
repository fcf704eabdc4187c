//! The damaged files of the last day. They outlast a restart, so that a failing disk is not repaired for ever.

use isotherm_codec as codec;
use isotherm_storage::{LogEngine, StorageError, TableNumber};
use isotherm_types::limits::REPAIRED_FILES_MAX;
use serde::{Deserialize, Serialize};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Name of the node's record in the log engine.
const RECORD: &str = "damaged-files";
const PERIOD: Duration = Duration::from_secs(24 * 60 * 60);
pub const RECORDED_MAX: usize = 4 * REPAIRED_FILES_MAX;

/// Each file with the Unix time in seconds at which its damage was found, the oldest first. `None` is a file of an earlier engine.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct DamageRecord(Vec<(Option<TableNumber>, u64)>);

fn now_secs() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

impl DamageRecord {
    /// An unreadable record counts as empty: the damage is found again.
    pub fn load(log: &dyn LogEngine) -> Self {
        let bytes = log.node_state(RECORD).ok().flatten();
        bytes.and_then(|bytes| codec::decode(&bytes).ok()).unwrap_or_default()
    }

    /// Blocking.
    pub fn store(&self, log: &dyn LogEngine) -> Result<(), StorageError> {
        log.put_node_state(RECORD, codec::encode(self))
    }

    /// The files whose repair may not be complete.
    pub fn tables(&self) -> impl Iterator<Item = TableNumber> {
        self.0.iter().filter_map(|(table, _)| *table)
    }

    /// Returns whether the file is new.
    pub fn add(&mut self, table: TableNumber) -> bool {
        let is_new = self.tables().all(|known| known != table);
        if is_new {
            self.push(Some(table));
        }
        is_new
    }

    /// Notes that all files are deleted, which counts as one more.
    pub fn start_over(&mut self) {
        self.0.iter_mut().for_each(|(table, _)| *table = None);
        self.push(None);
    }

    fn push(&mut self, table: Option<TableNumber>) {
        self.0.drain(..self.0.len().saturating_sub(RECORDED_MAX - 1));
        self.0.push((table, now_secs()));
    }

    /// The number of damaged files within the last day.
    pub fn recent(&self) -> usize {
        self.0.iter().filter(|(_, found)| now_secs().abs_diff(*found) < PERIOD.as_secs()).count()
    }

    /// Whether the disk has had more damage than is repaired.
    pub fn is_exhausted(&self) -> bool {
        self.recent() > REPAIRED_FILES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_distinct_files_of_the_last_day_exhaust_the_repairs() {
        let mut record = DamageRecord(vec![(None, now_secs() - PERIOD.as_secs()); RECORDED_MAX]);
        for number in 0..2 * REPAIRED_FILES_MAX {
            record.add(TableNumber(number as u64 / 2));
        }
        assert!(!record.is_exhausted() && record.0.len() == RECORDED_MAX);
        record.start_over();
        assert!(record.is_exhausted() && record.tables().next().is_none());
    }
}
