//! The results of the entry that is being applied. Two attempts of one write can be in the same entry.

use super::DedupRow;
use crate::command::WriteOutcome;
use isotherm_types::SessionId;
use std::collections::HashMap;

/// So many first results are searched one by one. Most entries have no more, and then need no hash table.
const SEARCHED_MAX: usize = 16;

/// The results to remember of one entry, in their order and by identity.
pub(super) struct EntryResults {
    /// The results so far. Only appended to.
    pub row: DedupRow,
    /// Positions of the first `indexed` results, except for those that are searched.
    positions: HashMap<(SessionId, u64), usize>,
    indexed: usize,
}

impl EntryResults {
    /// No results yet, of an entry with this many `requests`.
    pub fn new(requests: usize) -> Self {
        let positions = HashMap::with_capacity(requests.saturating_sub(SEARCHED_MAX + 1));
        Self { row: Vec::with_capacity(requests), positions, indexed: 0 }
    }

    /// Lets [`Self::get`] find the results so far. Those of the last request, which may be thousands, are never indexed.
    pub fn begin_request(&mut self) {
        let first = self.indexed.max(SEARCHED_MAX);
        for (position, (session, seq, _)) in self.row.iter().enumerate().skip(first) {
            self.positions.entry((*session, *seq)).or_insert(position);
        }
        self.indexed = self.row.len();
    }

    /// The result of an earlier request of this entry.
    pub fn get(&self, session: SessionId, seq: u64) -> Option<&WriteOutcome> {
        let searched = &self.row[..self.indexed.min(SEARCHED_MAX)];
        let found = searched.iter().position(|result| result.1 == seq && result.0 == session);
        let position = found.or_else(|| self.positions.get(&(session, seq)).copied())?;
        Some(&self.row[position].2)
    }
}
