//! The table files that errors have named as damaged.

mod listener;

pub(super) use listener::listen;

use super::database::{HISTORY, LIVE, LOCAL, LOCK};
use crate::error::tells_of_unreadable_table;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The column families whose rows cannot be derived from the others.
pub(super) const FAMILIES: [&str; 4] = [LIVE, HISTORY, LOCAL, LOCK];

/// With more of them, a failed compaction stops the engine.
const SUSPECTS_MAX: usize = 256;

/// The number in the name of a table file. An engine never uses one again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TableNumber(pub u64);

impl TableNumber {
    /// From a text that begins like `/000012.sst`.
    pub(super) fn of(name: &str) -> Option<Self> {
        let (digits, _) = name.strip_prefix('/')?.split_once(".sst")?;
        digits.parse().ok().map(Self)
    }

    pub(super) fn path_in(self, dir: &Path) -> PathBuf {
        dir.join(format!("{:06}.sst", self.0))
    }
}

/// What has happened with one file.
#[derive(Debug, Clone, Default)]
pub(super) struct History {
    /// The last error that named it.
    pub error: String,
    /// Since the last removal.
    pub failed_compactions: u32,
    /// Attempts to remove its damage.
    pub removals: u32,
    is_pending: bool,
    /// The column family whose compactions wait for it.
    blocks: Option<&'static str>,
}

/// The suspects of one engine.
pub(in crate::data) struct Suspects {
    dir: String,
    tables: Mutex<BTreeMap<TableNumber, History>>,
}

impl Suspects {
    pub fn new(dir: &Path) -> Self {
        Self { dir: dir.display().to_string(), tables: Mutex::default() }
    }

    /// The file of this engine whose damage `error` reports. Only its text names it.
    pub(super) fn named_in(&self, error: &str) -> Option<TableNumber> {
        let mut places = error.match_indices(&self.dir);
        let named = places.find_map(|(at, dir)| TableNumber::of(&error[at + dir.len()..]));
        named.filter(|_| tells_of_unreadable_table(error))
    }

    /// Takes an error, of a compaction in `family` or of a read. Returns whether it names a suspect.
    pub(super) fn note(&self, error: &str, family: Option<&'static str>) -> bool {
        self.named_in(error).is_some_and(|table| self.add(table, error, family))
    }

    pub(super) fn add(
        &self,
        table: TableNumber,
        error: &str,
        family: Option<&'static str>,
    ) -> bool {
        let mut tables = self.tables.lock();
        if tables.len() >= SUSPECTS_MAX {
            tables.retain(|_, history| history.is_pending);
        }
        if tables.len() >= SUSPECTS_MAX && !tables.contains_key(&table) {
            return false;
        }
        let history = tables.entry(table).or_default();
        error.clone_into(&mut history.error);
        history.is_pending = true;
        history.failed_compactions += u32::from(family.is_some());
        history.blocks = family.or(history.blocks);
        true
    }

    pub(super) fn pending(&self) -> Vec<TableNumber> {
        let tables = self.tables.lock();
        tables.iter().filter(|(_, history)| history.is_pending).map(|(table, _)| *table).collect()
    }

    /// Whether a compaction of `family` has failed on a suspect, and would fail again.
    pub fn blocks(&self, family: &str) -> bool {
        self.tables.lock().values().any(|history| history.blocks == Some(family))
    }

    pub(super) fn history(&self, table: TableNumber) -> History {
        self.tables.lock().get(&table).cloned().unwrap_or_default()
    }

    pub(super) fn note_removal(&self, table: TableNumber) {
        if let Some(history) = self.tables.lock().get_mut(&table) {
            (history.removals, history.failed_compactions) = (history.removals + 1, 0);
        }
    }

    /// Keeps its history, in case it fails again.
    pub(super) fn clear(&self, table: TableNumber) {
        if let Some(history) = self.tables.lock().get_mut(&table) {
            (history.is_pending, history.blocks) = (false, None);
        }
    }
}
