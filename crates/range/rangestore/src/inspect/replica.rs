//! The records of one replica.

use super::entry::EntryId;
use crate::replica::{DAMAGED, InstallMarker, LOG_LOSS, Tombstone};
use crate::store::CreationRecord;
use isotherm_codec as codec;
use isotherm_raft::inspect::LogSummary;
use isotherm_raft::types::Vote;
use isotherm_rangestate::state::AppliedState;
use isotherm_storage::inspect::{ReadOnlyData, ReadOnlyLog};
use isotherm_storage::{LocalKey, ReplicaKey, StateKind, StorageError};
use isotherm_types::{ClusterVersion, RangeDescriptor, RangeId, Timestamp};
use serde::Serialize;

/// The records of one replica.
#[derive(Debug, Clone, Default)]
pub struct StoredReplica {
    /// Range and replica id.
    pub key: ReplicaKey,
    /// The applied descriptor; of a replica without one, that of its creation or of the snapshot that is
    /// being installed.
    pub descriptor: Option<RangeDescriptor>,
    /// The last applied entry, as of the last flush. The next start replays the log after it.
    pub applied: Option<EntryId>,
    /// Timestamp of the last applied write.
    pub applied_ts: Timestamp,
    /// Version of the rules by which the range applies entries.
    pub version: Option<ClusterVersion>,
    /// The range that is to absorb this one, while it is frozen for that.
    pub frozen_into: Option<RangeId>,
    /// The last vote.
    pub vote: Option<StoredVote>,
    /// Index of the first log entry.
    pub first_index: Option<u64>,
    /// The last log entry.
    pub last: Option<EntryId>,
    /// The last entry that is known to be committed.
    pub committed: Option<EntryId>,
    /// The last purged entry.
    pub purged: Option<EntryId>,
    /// How far the removal of the replica is: `decided`, `erased` or `swept`.
    pub tombstone: Option<&'static str>,
    /// Why it does not vote any more and is to be rebuilt.
    pub lossy: Option<&'static str>,
    /// Whether it was created by its leader, not by a split or the bootstrap.
    pub has_creation: bool,
    /// Whether a snapshot is being installed; the next start finishes that.
    pub is_installing: bool,
    /// Records that cannot be read, with the reasons.
    pub unreadable: Vec<String>,
}

/// The vote of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct StoredVote {
    /// Term of the vote.
    pub term: u64,
    /// Id of the candidate.
    pub replica: u64,
    /// Whether the candidate is known to have been elected.
    pub is_elected: bool,
}

impl StoredVote {
    fn of(vote: Vote) -> Self {
        let candidate = vote.leader_id;
        Self { term: candidate.term, replica: candidate.node_id, is_elected: vote.committed }
    }
}

impl StoredReplica {
    pub(super) fn read(
        key: ReplicaKey,
        log: Option<&ReadOnlyLog>,
        data: Option<&ReadOnlyData>,
    ) -> Self {
        let mut replica = Self { key, ..Self::default() };
        if let Some(log) = log {
            replica.read_log(log);
        }
        // Once the rows are erased, those of the range belong to another replica.
        if let Some(data) =
            data.filter(|_| replica.tombstone.is_none_or(|phase| phase == "decided"))
        {
            replica.read_data(data);
        }
        replica
    }

    fn read_log(&mut self, log: &ReadOnlyLog) {
        let key = self.key;
        match LogSummary::read(log, key) {
            Ok(LogSummary { vote, committed, purged, first_index, last }) => {
                self.vote = vote.map(StoredVote::of);
                self.committed = committed.map(EntryId::from);
                self.purged = purged.map(EntryId::from);
                self.first_index = first_index;
                self.last = last.map(EntryId::from);
            }
            Err(error) => self.unreadable.push(format!("log: {error}")),
        }
        let record = |kind| log.state(key, kind);
        let tombstone = self.decoded("tombstone", record(StateKind::Tombstone), |bytes| {
            Ok(codec::decode::<Tombstone, _>(bytes)?.phase.word())
        });
        self.tombstone = tombstone;
        let lossy = self.decoded("damage", record(StateKind::Lost), |bytes| {
            Ok(match bytes {
                [LOG_LOSS] => "lost log entries",
                [DAMAGED] => "damaged",
                _ => "unknown reason",
            })
        });
        self.lossy = lossy;
        let created = self.decoded("creation", record(StateKind::Creation), |bytes| {
            Ok(codec::decode::<CreationRecord, _>(bytes)?.descriptor)
        });
        self.has_creation = created.is_some();
        let installing = self.decoded("install", record(StateKind::InstallMarker), |bytes| {
            Ok(codec::decode::<InstallMarker, _>(bytes)?.staged.header.descriptor)
        });
        self.is_installing = installing.is_some();
        self.descriptor = installing.or(created);
    }

    fn read_data(&mut self, data: &ReadOnlyData) {
        let range = self.key.range;
        let row = data.local(&LocalKey::Descriptor(range));
        let descriptor = self.decoded("descriptor", row, |bytes| Ok(codec::decode(bytes)?));
        self.descriptor = descriptor.or(self.descriptor.take());
        let row = data.local(&LocalKey::Applied(range));
        if let Some(applied) = self.decoded("applied state", row, AppliedState::decode) {
            self.applied = applied.log_id.map(EntryId::from);
            self.applied_ts = applied.last_ts;
            self.version = Some(applied.apply_version);
            self.frozen_into = applied.frozen.map(|frozen| frozen.into);
        }
    }

    /// Decodes a record, or notes why that fails.
    fn decoded<T>(
        &mut self,
        what: &str,
        record: Result<Option<Vec<u8>>, StorageError>,
        decode: impl FnOnce(&[u8]) -> Result<T, StorageError>,
    ) -> Option<T> {
        let decoded = record.and_then(|bytes| bytes.map(|bytes| decode(&bytes)).transpose());
        decoded.unwrap_or_else(|error| {
            self.unreadable.push(format!("{what}: {error}"));
            None
        })
    }
}
