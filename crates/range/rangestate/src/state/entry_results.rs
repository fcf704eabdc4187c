//! The results of one entry, which are encoded as they arise. Two attempts of one write can be in the same entry.

use crate::command::{OpResult, WriteOutcome};
use foldhash::HashMap;
use isotherm_codec as codec;
use isotherm_types::{SessionId, Timestamp};

/// The stored results of one entry: `(session, seq, outcome)` per write.
pub type DedupRow = Vec<(SessionId, u64, WriteOutcome)>;

/// Number of first results that are searched one by one. Most entries have no more, and then need no hash table.
const SEARCHED_MAX: usize = 16;
/// The usual size of an encoded result.
const RESULT_BYTES: usize = 64;

/// Where a result is.
#[derive(Debug, Clone, Copy)]
pub(super) struct Placed {
    pub session: SessionId,
    pub seq: u64,
    pub ts: Timestamp,
    /// The offset of its first byte.
    pub offset: u32,
}

/// The deduplication records of one entry, in their order and by identity.
#[derive(Debug, Default)]
pub struct EntryResults {
    /// The items of a [`DedupRow`]. Only appended to.
    encoded: Vec<u8>,
    placed: Vec<Placed>,
    /// Offsets of the first `indexed` results, except for those that are searched.
    offsets: HashMap<(SessionId, u64), u32>,
    indexed: usize,
}

/// The result at `offset` among the items of a [`DedupRow`].
pub(super) fn decode_at(encoded: &[u8], offset: u32) -> (SessionId, u64, WriteOutcome) {
    let decoded = codec::decode_prefix(&encoded[offset as usize..], usize::MAX);
    decoded.expect("this process has encoded it").0
}

impl From<DedupRow> for EntryResults {
    fn from(row: DedupRow) -> Self {
        let mut results = Self::default();
        for (session, seq, outcome) in &row {
            results.push_parts(*session, *seq, (outcome.ts, outcome.index, &outcome.results), None);
        }
        results
    }
}

impl EntryResults {
    /// No results yet, of an entry with this many `requests`.
    pub(super) fn new(requests: usize) -> Self {
        let (encoded, placed) =
            (Vec::with_capacity(requests * RESULT_BYTES), Vec::with_capacity(requests));
        Self { encoded, placed, ..Self::default() }
    }

    pub(super) fn count(&self) -> usize {
        self.placed.len()
    }

    /// Adds the fields of a [`WriteOutcome`]. A `digest` becomes the last of its results.
    pub(super) fn push_parts(
        &mut self,
        session: SessionId,
        seq: u64,
        (ts, index, results): (Timestamp, u32, &[OpResult]),
        digest: Option<OpResult>,
    ) {
        let offset = u32::try_from(self.encoded.len()).expect("an entry has fewer results");
        self.placed.push(Placed { session, seq, ts, offset });
        let count = results.len() as u64 + u64::from(digest.is_some());
        codec::append(&(session, seq, ts, index, count), &mut self.encoded);
        results.iter().chain(&digest).for_each(|result| codec::append(result, &mut self.encoded));
    }

    /// Lets [`Self::get`] find the results so far. The results of the last request, which may be thousands, are never indexed.
    pub(super) fn begin_request(&mut self) {
        for result in self.placed.iter().skip(self.indexed.max(SEARCHED_MAX)) {
            if self.offsets.is_empty() {
                self.offsets.reserve(self.placed.capacity());
            }
            self.offsets.entry((result.session, result.seq)).or_insert(result.offset);
        }
        self.indexed = self.placed.len();
    }

    /// The result of an earlier request of this entry.
    pub(super) fn get(&self, session: SessionId, seq: u64) -> Option<WriteOutcome> {
        let searched = &self.placed[..self.indexed.min(SEARCHED_MAX)];
        let found = searched.iter().find(|result| result.seq == seq && result.session == session);
        let offset =
            found.map(|result| &result.offset).or_else(|| self.offsets.get(&(session, seq)))?;
        Some(decode_at(&self.encoded, *offset).2)
    }

    /// The encoded [`DedupRow`].
    pub(super) fn stored(&self) -> Vec<u8> {
        codec::list_of(self.count(), &self.encoded)
    }

    /// The items of the row, and where each of them is.
    pub(super) fn into_parts(self) -> (Box<[u8]>, Vec<Placed>) {
        (self.encoded[..].into(), self.placed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_stored_as_a_row_and_the_first_of_an_identity_is_found() {
        let result = |index: u32| {
            let results = vec![OpResult::Incr { value: index.into() }; index as usize % 3];
            let session = SessionId { issuer: u64::MAX, number: 7 };
            (
                session,
                u64::from(index % 200),
                WriteOutcome { ts: Timestamp(1 << 40), index, results },
            )
        };
        let row: DedupRow = (0..300).map(result).collect();
        let mut results = EntryResults::from(row.clone());
        assert_eq!(results.stored(), codec::encode(&row));
        results.begin_request();
        for (session, seq, outcome) in &row[..200] {
            assert_eq!(results.get(*session, *seq).as_ref(), Some(outcome));
        }
    }
}
