//! Compactions for an erasure. They drop only what every compaction may drop, but leave none of it.
//!
//! The caller flushes first, and waits for the snapshots from before the deletes, for which RocksDB keeps hidden rows.

use super::DataEngine;
use super::database::{AGG, HISTORY, LIVE, LOCAL, LOCK};
use crate::key::{LocalKey, bounds};
use crate::{Result, rewrite};
use isotherm_types::{KeyRange, RangeId, Timestamp};

impl DataEngine {
    /// Rewrites the files with rows, older versions or patches of `span`. Blocks for a long time.
    pub fn rewrite_span(&self, span: &KeyRange) -> Result<()> {
        let keys = bounds(span);
        rewrite::compact_fully(&self.db, |options| {
            for family in [LIVE, HISTORY, AGG] {
                let (start, end) = (Some(&keys.start), Some(&keys.end));
                self.db.compact_range_cf_opt(self.cf(family), start, end, options);
            }
        })
    }

    /// Rewrites all files with deduplication records, intents or records of transactions. Blocks for a long time.
    pub fn rewrite_records(&self) -> Result<()> {
        rewrite::compact_fully(&self.db, |options| {
            for family in [LOCAL, LOCK] {
                let all = None::<&[u8]>;
                self.db.compact_range_cf_opt(self.cf(family), all, all, options);
            }
        })
    }

    /// The highest number of a table file, for [`Self::has_replaced_table`].
    pub fn last_table(&self) -> Result<u64> {
        rewrite::last_table(&self.db)
    }

    /// Whether a table file up to the number `last` was replaced, and is still on the disk.
    pub fn has_replaced_table(&self, last: u64) -> Result<bool> {
        rewrite::has_replaced_table(&self.db, last)
    }

    /// The ranges that have rows of deduplication records, including those that have left this node.
    pub fn result_origins(&self) -> Result<Vec<RangeId>> {
        let (mut origins, mut rows) = (Vec::new(), self.db.raw_iterator_cf(self.cf(LOCAL)));
        rows.seek(LocalKey::dedup_from(RangeId(0), Timestamp::ZERO).start);
        while let Some(key) = rows.key() {
            let LocalKey::Dedup { origin, .. } = LocalKey::decode(key)? else { break };
            origins.push(origin);
            rows.seek(LocalKey::dedup_from(origin, Timestamp::ZERO).end);
        }
        rows.status()?;
        Ok(origins)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{DataBatch, DataOptions};

    #[test]
    fn replaced_table_is_reported_while_a_read_keeps_it() {
        let dir = tempfile::tempdir().unwrap();
        let engine = DataEngine::open(dir.path(), &DataOptions::default()).unwrap();
        let mut batch = DataBatch::new();
        for (origin, ts) in [(3, 1), (3, 2), (7, 1)] {
            batch.put_local(&LocalKey::Dedup { origin: RangeId(origin), ts: Timestamp(ts) }, b"x");
        }
        batch.put_local(&LocalKey::LastFlush, b"x");
        engine.write(batch).unwrap();
        engine.flush().unwrap();
        assert_eq!(engine.result_origins().unwrap(), [RangeId(3), RangeId(7)]);
        let read = engine.db.raw_iterator_cf(engine.cf(LOCAL));
        engine.rewrite_records().unwrap();
        let last = engine.last_table().unwrap();
        assert!(engine.has_replaced_table(last).unwrap());
        drop(read);
        assert!(!engine.has_replaced_table(last).unwrap());
    }
}
