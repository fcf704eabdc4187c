//! Deduplication records: the results of writes, kept so that a retry gets the earlier result and is not evaluated again.
//!
//! On disk they are one `local` row per entry under `(origin range, ts)`, in memory a queue that is
//! rebuilt at start. A split copies nothing: the parent's queue becomes an immutable layer that parent and
//! child share.

use super::entry_results::EntryResults;
use super::result_queue::ResultQueue;
use crate::command::WriteOutcome;
use isotherm_types::{SessionId, Timestamp};
use std::sync::Arc;

/// The deduplication records of one replica.
///
/// Invariant: contains every result with a timestamp above the floor of [`super::SessionMemory`]. Older ones
/// may remain on some replicas and not on others, so they must not be used (`apply_writes.rs`, `dedup_record`).
#[derive(Debug, Default)]
pub struct DedupRecords {
    own: ResultQueue,
    frozen: Vec<Arc<ResultQueue>>,
}

impl DedupRecords {
    /// The deduplication record of `(session, seq)` that is newer than `floor`. Older results are skipped: they
    /// may remain in some layers, and which ones differs between replicas.
    pub fn get(&self, session: SessionId, seq: u64, floor: Timestamp) -> Option<WriteOutcome> {
        let layers = self.frozen.iter().map(|layer| &**layer).chain([&self.own]);
        let known = layers.filter_map(|layer| layer.get(session, seq));
        known.filter(|outcome| outcome.ts > floor).max_by_key(|outcome| outcome.ts)
    }

    /// Adds the results of the entry at `ts`.
    pub fn insert(&mut self, ts: Timestamp, results: impl Into<EntryResults>) {
        self.own.push(ts, results.into());
    }

    /// Removes results at or below `floor`.
    pub fn forget(&mut self, floor: Timestamp) {
        self.own.pop_up_to(floor);
        self.frozen.retain(|layer| layer.newest() > floor);
    }

    /// Number of deduplication records.
    #[inline]
    pub fn count(&self) -> usize {
        let frozen: usize = self.frozen.iter().map(|layer| layer.count()).sum();
        self.own.count() + frozen
    }

    /// Timestamp of the newest result.
    pub fn newest(&self) -> Timestamp {
        let frozen = self.frozen.iter().map(|layer| layer.newest());
        frozen.fold(self.own.newest(), Timestamp::max)
    }

    /// Adds the results of an absorbed range.
    pub fn absorb(&mut self, mut right: DedupRecords) {
        let own = std::mem::take(&mut right.own);
        // Both halves of a split have its layers, which would otherwise double with each split and merge.
        right.frozen.retain(|layer| !self.frozen.iter().any(|known| Arc::ptr_eq(known, layer)));
        self.frozen.append(&mut right.frozen);
        if own.count() > 0 {
            self.frozen.push(Arc::new(own));
        }
    }

    /// Creates the results of a child of a split. It shares all results so far.
    pub fn fork(&mut self) -> DedupRecords {
        let own = std::mem::take(&mut self.own);
        if own.count() > 0 {
            self.frozen.push(Arc::new(own));
        }
        DedupRecords { own: ResultQueue::default(), frozen: self.frozen.clone() }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::command::OpResult;
    use crate::state::DedupRow;

    const SESSION: SessionId = SessionId { issuer: 1, number: 2 };

    fn at(ts: u64) -> DedupRow {
        vec![(
            SESSION,
            7,
            WriteOutcome { ts: Timestamp(ts), index: 0, results: vec![OpResult::Put] },
        )]
    }

    fn found(sessions: &DedupRecords, floor: u64) -> Option<u64> {
        sessions.get(SESSION, 7, Timestamp(floor)).map(|outcome| outcome.ts.get())
    }

    #[test]
    fn newer_result_of_a_write_outlives_the_older_one() {
        let mut sessions = DedupRecords::default();
        sessions.insert(Timestamp(10), at(10));
        assert_eq!((found(&sessions, 9), found(&sessions, 10)), (Some(10), None));
        sessions.insert(Timestamp(30), at(30));
        sessions.forget(Timestamp(20));
        assert_eq!(found(&sessions, 20), Some(30));
        sessions.forget(Timestamp(30));
        assert_eq!((found(&sessions, 30), sessions.count()), (None, 0));
    }

    #[test]
    fn splits_and_merges_do_not_multiply_the_results() {
        let mut parent = DedupRecords::default();
        parent.insert(Timestamp(10), at(10));
        for _ in 0..5 {
            let child = parent.fork();
            parent.absorb(child);
        }
        assert_eq!((found(&parent, 0), parent.count()), (Some(10), 1));
    }

    #[test]
    fn valid_result_is_found_in_every_layer() {
        let mut parent = DedupRecords::default();
        parent.insert(Timestamp(10), at(10));
        let mut child = parent.fork();
        child.insert(Timestamp(30), at(30));
        assert_eq!(found(&child, 20), Some(30));
        let grandchild = child.fork();
        assert_eq!((found(&child, 20), found(&grandchild, 20)), (Some(30), Some(30)));
        parent.absorb(grandchild);
        assert_eq!(found(&parent, 20), Some(30));
    }
}
