//! Confines the damage of a table file to the keys that it has lost, and removes it while the engine runs (ADR 0058).
//!
//! | file | what |
//! |---|---|
//! | `table_scan.rs` | reads one file from both ends, up to its damage |
//! | `block.rs` | replaces a damaged block by an empty one |

mod block;
mod table_scan;
#[cfg(test)]
mod tests;

use super::database::LOCAL;
use super::suspects::{FAMILIES, TableNumber};
use super::{DataBatch, DataEngine};
use crate::key::{self, LocalKey};
use crate::{Result, StorageError};
use block::Block;
use isotherm_types::{Key, KeyRange, RangeId};
use std::ops::RangeInclusive;
use table_scan::Direction;

/// Number of failed compactions after which a file counts as lost, even if it can be read.
const FAILED_COMPACTIONS_MAX: u32 = 3;
/// Most blocks of one file that are emptied before the file is dropped, and most attempts to drop it.
const REMOVALS_MAX: u32 = 16;

/// What a damaged file has lost.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Extent {
    /// Rows, older versions or intents of these keys.
    Rows(KeyRange),
    /// Deduplication records that these ranges have written. Their children and the ranges that absorbed them consult them too.
    Results(RangeInclusive<RangeId>),
    /// The state of any range, or a file that RocksDB cannot drop: only a new engine is rid of it.
    Everything,
}

/// The damage of one file.
#[derive(Debug, Clone)]
pub struct Loss {
    /// What is lost.
    pub extent: Extent,
    /// The error that shows it.
    pub error: String,
    table: TableNumber,
    family: &'static str,
    /// The encoded keys between which the damage lies.
    keys: RangeInclusive<Vec<u8>>,
    /// `None`: the whole file.
    block: Option<Block>,
}

impl DataEngine {
    /// Takes the text of an error. If it names damage of a table file, that file becomes a suspect.
    pub fn note_damage(&self, error: &str) {
        self.suspects.note(error, None);
    }

    /// Makes a file a suspect again, which was one before a restart.
    pub fn suspect(&self, table: TableNumber) {
        self.suspects.add(table, "", None);
    }

    /// The files that have to be examined.
    pub fn suspects(&self) -> Vec<TableNumber> {
        self.suspects.pending()
    }

    /// Finds what a suspect has lost. `None` if it is intact or gone: then it is no suspect any more. Reads the file. Blocking.
    pub fn examine(&self, table: TableNumber) -> Result<Option<Loss>> {
        let loss = self.find_loss(table)?;
        if loss.is_none() {
            self.suspects.clear(table);
        }
        Ok(loss)
    }

    fn find_loss(&self, table: TableNumber) -> Result<Option<Loss>> {
        let mut files = self.db.live_files()?.into_iter();
        let Some(file) = files.find(|file| TableNumber::of(&file.name) == Some(table)) else {
            return Ok(None);
        };
        let Some(family) = FAMILIES.into_iter().find(|name| *name == file.column_family_name)
        else {
            return Ok(None);
        };
        let all = file.start_key.unwrap_or_default()..=file.end_key.unwrap_or_default();
        let scan = |direction| table_scan::scan(&self.db, family, table, &all, direction);
        let (forward, history) = (scan(Direction::Forward), self.suspects.history(table));
        let (error, block) = match forward.error {
            Some(error) if self.suspects.named_in(&error) == Some(table) => {
                let block = Block::named_in(&error, file.size as u64);
                (error, block.filter(|_| history.removals < REMOVALS_MAX))
            }
            Some(error) => {
                // Another file is in the way, or the error has another cause.
                self.note_damage(&error);
                return Err(StorageError::Io(std::io::Error::other(error)));
            }
            None if history.failed_compactions >= FAILED_COMPACTIONS_MAX => (history.error, None),
            None => return Ok(None),
        };
        let keys = match block {
            Some(_) => {
                let backward = scan(Direction::Backward);
                let last = backward.last.filter(|_| backward.error.is_some());
                let first = forward.last.unwrap_or_else(|| all.start().clone());
                // Both ends enclose every damaged block, unless the first scan has met one that the second can read.
                let last = last.filter(|last| *last >= first).unwrap_or_else(|| all.end().clone());
                first..=last
            }
            None => all,
        };
        // `DeleteFilesInRange` leaves level 0 alone.
        let can_drop = file.level > 0 && history.removals < 2 * REMOVALS_MAX;
        let extent = match block.is_some() || can_drop {
            true => extent_of(family, &keys),
            false => Extent::Everything,
        };
        Ok(Some(Loss { extent, error, table, family, keys, block }))
    }

    /// Removes the damaged block, or else the file. Either can uncover older rows, so nothing may need the extent any more, and
    /// that must be flushed. It stays a suspect, because it can have more damage. Blocking.
    pub fn remove_loss(&self, loss: &Loss) -> Result<()> {
        assert_ne!(loss.extent, Extent::Everything, "only a new engine removes this");
        self.suspects.note_removal(loss.table);
        match loss.block {
            Some(block) => block.blank(&loss.table.path_in(self.db.path()))?,
            None => {
                let (first, last) = (loss.keys.start(), loss.keys.end());
                self.db.delete_file_in_range_cf(self.cf(loss.family), first, last)?;
            }
        }
        // A dropped file takes its range deletions along. Older results do no harm: each was once returned for its request.
        let Extent::Rows(span) = &loss.extent else { return Ok(()) };
        let mut batch = DataBatch::new();
        batch.delete_span(span);
        self.write(batch)
    }
}

fn extent_of(family: &str, keys: &RangeInclusive<Vec<u8>>) -> Extent {
    if family == LOCAL {
        return match (LocalKey::decode(keys.start()), LocalKey::decode(keys.end())) {
            (
                Ok(LocalKey::Dedup { origin: first, .. }),
                Ok(LocalKey::Dedup { origin: last, .. }),
            ) => Extent::Results(first..=last),
            _ => Extent::Everything,
        };
    }
    // The bound of a range deletion need not be a key.
    let user_key = |encoded: &[u8]| key::decode(encoded).ok().map(|(key, _)| key);
    let start = user_key(keys.start()).unwrap_or_default();
    let end =
        user_key(keys.end()).map_or_else(Key::new, |last| KeyRange::point(&last).end().clone());
    Extent::Rows(KeyRange::new(start, end).expect("the encoding keeps the order of keys"))
}
