//! The replicas in the data directory of a node.

use super::entry::StoredEntry;
use super::lock::StoredLock;
use super::preview::Preview;
use super::replica::StoredReplica;
use crate::context::SAFE_POINT_RECORD;
use isotherm_codec as codec;
use isotherm_raft::inspect::{LogSummary, entries};
use isotherm_storage::inspect::{ReadOnlyData, ReadOnlyDir, ReadOnlyLog, StoredRow};
use isotherm_storage::{LocalKey, ReplicaKey, StorageError};
use isotherm_types::{
    Key, KeyRange, NodeId, RangeDescriptor, RangeId, ReplicaId, Timestamp, ValueKind,
};
use std::collections::BTreeSet;
use std::io;

/// The replicas in the data directory of a node that has ended. All functions block.
pub struct NodeFiles {
    node: Option<NodeId>,
    log: Option<ReadOnlyLog>,
    data: Option<ReadOnlyData>,
}

/// A row of a range in short.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredValue {
    /// Key of the row.
    pub key: Key,
    /// Timestamp of the write.
    pub ts: Timestamp,
    /// Value that was written; `None` for a tombstone.
    pub value: Option<Preview>,
    /// Type of the value.
    pub kind: ValueKind,
    /// Deadline of the value.
    pub expires_at: Option<Timestamp>,
}

impl NodeFiles {
    /// Opens the engines in `dir`, which must be that of a node.
    pub fn open(dir: &ReadOnlyDir) -> Result<Self, StorageError> {
        Ok(Self {
            node: dir.identity()?.map(|identity| identity.node),
            log: ReadOnlyLog::open(&dir.raft_dir())?,
            data: ReadOnlyData::open(&dir.data_dir())?,
        })
    }

    /// Fails with [`StorageError::LostLog`] if the log lost entries or votes that were synced.
    pub fn check_log(&self) -> Result<(), StorageError> {
        self.log.as_ref().map_or(Ok(()), ReadOnlyLog::check)
    }

    /// The oldest timestamp that could be read on the node.
    pub fn safe_point(&self) -> Result<Option<Timestamp>, StorageError> {
        let Some(log) = &self.log else { return Ok(None) };
        let record = log.node_state(SAFE_POINT_RECORD)?;
        Ok(record.map(|bytes| codec::decode(&bytes)).transpose()?)
    }

    /// All replicas, also removed ones, ascending by range.
    pub fn replicas(&self) -> Result<Vec<ReplicaKey>, StorageError> {
        let logs = self.log.as_ref().map_or(Ok(Vec::new()), ReadOnlyLog::replicas)?;
        let mut all: BTreeSet<_> = logs.into_iter().collect();
        // A new range has rows before it has a vote or an entry.
        let ranges = self.data.as_ref().map_or(Ok(Vec::new()), ReadOnlyData::local_ranges)?;
        for range in ranges {
            if let Some(replica) = self.replica_of_rows(range)? {
                all.insert(ReplicaKey { range, replica });
            }
        }
        Ok(all.into_iter().collect())
    }

    /// The replica on this node that the descriptor of `range` names.
    fn replica_of_rows(&self, range: RangeId) -> Result<Option<ReplicaId>, StorageError> {
        let (Some(data), Some(node)) = (&self.data, self.node) else { return Ok(None) };
        let Some(row) = data.local(&LocalKey::Descriptor(range))? else { return Ok(None) };
        let descriptor: RangeDescriptor = codec::decode(&row)?;
        Ok(descriptor.replica_on(node).map(|replica| replica.id))
    }

    /// The records of a replica.
    pub fn replica(&self, key: ReplicaKey) -> StoredReplica {
        StoredReplica::read(key, self.log.as_ref(), self.data.as_ref())
    }

    /// The last `count` log entries of a replica, ascending.
    pub fn last_entries(&self, key: ReplicaKey, count: usize) -> io::Result<Vec<StoredEntry>> {
        let Some(log) = &self.log else { return Ok(Vec::new()) };
        let last = LogSummary::read(log, key)?.last.map_or(0, |last| last.index);
        let from = (last + 1).saturating_sub(count as u64);
        let found = entries(log, key, from).take(count);
        found.map(|found| found.map(|(entry, bytes)| StoredEntry::of(entry, bytes))).collect()
    }

    /// The first `count` intents and records of transactions in `span`.
    pub fn first_locks(
        &self,
        span: &KeyRange,
        count: usize,
    ) -> Result<Vec<StoredLock>, StorageError> {
        let Some(data) = &self.data else { return Ok(Vec::new()) };
        Ok(data.first_locks(span, count)?.into_iter().map(StoredLock::of).collect())
    }

    /// The first `count` rows of `span`, tombstones included.
    pub fn first_rows(
        &self,
        span: &KeyRange,
        count: usize,
    ) -> Result<Vec<StoredValue>, StorageError> {
        let Some(data) = &self.data else { return Ok(Vec::new()) };
        let short = |StoredRow { key, ts, value, kind, expires_at }: StoredRow| StoredValue {
            key,
            ts,
            value: value.map(|value| Preview::of(&value)),
            kind,
            expires_at,
        };
        data.rows(span).take(count).map(|row| row.map(short)).collect()
    }
}
