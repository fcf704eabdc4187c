//! The interface of log engines.

use crate::{Result, StorageError};
use bytes::Bytes;
use isotherm_types::{RangeId, ReplicaId};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// Identifies a replica, and with it its log.
#[derive(
    Clone, Copy, PartialEq, Eq, Hash, Debug, PartialOrd, Ord, Default, Serialize, Deserialize,
)]
pub struct ReplicaKey {
    /// Range that the replica belongs to.
    pub range: RangeId,
    /// Id of the replica in its range.
    pub replica: ReplicaId,
}

impl fmt::Display for ReplicaKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.range, self.replica)
    }
}

/// An entry of a log. The caller defines the content and its format version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogRecord {
    /// Index in the log.
    pub index: u64,
    /// Content of the entry.
    pub bytes: Bytes,
}

/// Called on the writer thread after the sync. It must not block.
pub type Done = Box<dyn FnOnce(std::result::Result<(), Arc<StorageError>>) + Send>;

/// A small record of a replica beside its log, one per kind. The caller defines the content.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum StateKind {
    /// The vote.
    Vote,
    /// The committed log id.
    Committed,
    /// The last purged log id.
    Purged,
    /// The replica was created by a message; contains the data that its leader sent.
    Creation,
    /// The replica is being destroyed, or was.
    Tombstone,
    /// A snapshot is being installed.
    InstallMarker,
    /// The whole state machine, for groups that store it here (the meta service's).
    StateMachine,
    /// The replica lost a part of its log and does not vote any more.
    Lost,
}

impl StateKind {
    /// All kinds.
    pub const ALL: [StateKind; 8] = [
        Self::Vote,
        Self::Committed,
        Self::Purged,
        Self::Creation,
        Self::Tombstone,
        Self::InstallMarker,
        Self::StateMachine,
        Self::Lost,
    ];

    pub(super) fn tag(self) -> u8 {
        match self {
            Self::Vote => 1,
            Self::Committed => 2,
            Self::Purged => 3,
            Self::Creation => 4,
            Self::Tombstone => 5,
            Self::InstallMarker => 6,
            Self::StateMachine => 7,
            Self::Lost => 8,
        }
    }
}

/// An operation on a replica's log or records.
pub enum LogOp {
    /// Appends entries. They are readable at once, and durable when `done` is called.
    Append {
        /// Replica that the log belongs to.
        replica: ReplicaKey,
        /// Entries in ascending order.
        records: Vec<LogRecord>,
        /// Called after the sync.
        done: Done,
    },
    /// Sets the vote.
    Vote {
        /// Replica that votes.
        replica: ReplicaKey,
        /// Encoded vote.
        bytes: Vec<u8>,
        /// Called after the sync.
        done: Done,
    },
    /// Sets the committed log id. It is only a hint for the next start, so it causes no sync.
    Committed {
        /// Replica that the log belongs to.
        replica: ReplicaKey,
        /// Encoded log id.
        bytes: Vec<u8>,
    },
    /// Removes the entries after `index`.
    TruncateAfter {
        /// Replica that the log belongs to.
        replica: ReplicaKey,
        /// Last index that is kept.
        index: u64,
        /// Called after the sync.
        done: Done,
    },
    /// Removes the entries up to and including `upto`; the log may be shorter or empty. Causes no sync:
    /// entries that reappear after a crash are purged again.
    Purge {
        /// Replica that the log belongs to.
        replica: ReplicaKey,
        /// Last index that is removed.
        upto: u64,
        /// Encoded purged log id, stored as [`StateKind::Purged`].
        purged: Vec<u8>,
    },
    /// Sets a record.
    PutState {
        /// Replica that the record belongs to.
        replica: ReplicaKey,
        /// Kind of the record.
        kind: StateKind,
        /// Content of the record.
        bytes: Vec<u8>,
        /// Called after the sync.
        done: Done,
    },
    /// Removes a record.
    DeleteState {
        /// Replica that the record belongs to.
        replica: ReplicaKey,
        /// Kind of the record.
        kind: StateKind,
        /// Called after the sync.
        done: Done,
    },
    /// Removes the log and the records of a replica, except the kinds in `keep`.
    DeleteReplica {
        /// Replica to remove.
        replica: ReplicaKey,
        /// Kinds of records that are kept.
        keep: &'static [StateKind],
        /// Called after the sync.
        done: Done,
    },
    /// Writes nothing. Everything submitted before is durable when `done` is called.
    Barrier {
        /// Called after the sync.
        done: Done,
    },
}

impl fmt::Debug for LogOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Self::Append { .. } => "Append",
            Self::Vote { .. } => "Vote",
            Self::Committed { .. } => "Committed",
            Self::TruncateAfter { .. } => "TruncateAfter",
            Self::Purge { .. } => "Purge",
            Self::PutState { .. } => "PutState",
            Self::DeleteState { .. } => "DeleteState",
            Self::DeleteReplica { .. } => "DeleteReplica",
            Self::Barrier { .. } => "Barrier",
        };
        f.debug_struct(name).field("replica", &self.replica()).finish_non_exhaustive()
    }
}

impl LogOp {
    /// Replica that the operation belongs to; `None` for a barrier.
    pub fn replica(&self) -> Option<ReplicaKey> {
        match self {
            Self::Append { replica, .. }
            | Self::Vote { replica, .. }
            | Self::Committed { replica, .. }
            | Self::TruncateAfter { replica, .. }
            | Self::Purge { replica, .. }
            | Self::PutState { replica, .. }
            | Self::DeleteState { replica, .. }
            | Self::DeleteReplica { replica, .. } => Some(*replica),
            Self::Barrier { .. } => None,
        }
    }

    /// Bytes that the operation writes.
    pub fn size_bytes(&self) -> usize {
        match self {
            Self::Append { records, .. } => records.iter().map(|r| r.bytes.len()).sum(),
            Self::Vote { bytes, .. }
            | Self::Committed { bytes, .. }
            | Self::Purge { purged: bytes, .. }
            | Self::PutState { bytes, .. } => bytes.len(),
            Self::TruncateAfter { .. }
            | Self::DeleteState { .. }
            | Self::DeleteReplica { .. }
            | Self::Barrier { .. } => 0,
        }
    }

    /// Whether the operation requires a sync.
    pub fn is_synced(&self) -> bool {
        !matches!(self, Self::Committed { .. } | Self::Purge { .. })
    }

    /// The callback, if the operation has one.
    pub(super) fn into_done(self) -> Option<Done> {
        match self {
            Self::Append { done, .. }
            | Self::Vote { done, .. }
            | Self::TruncateAfter { done, .. }
            | Self::PutState { done, .. }
            | Self::DeleteState { done, .. }
            | Self::DeleteReplica { done, .. }
            | Self::Barrier { done } => Some(done),
            Self::Committed { .. } | Self::Purge { .. } => None,
        }
    }
}

/// The logs of all replicas on the node.
///
/// To ensure correctness an implementation must:
/// * apply operations in the order of `submit`, over all replicas;
/// * call every `done` exactly once, in that order, and with `Ok` only after a sync that covers it;
/// * return from [`LogEngine::entries`], [`LogEngine::last`] and [`LogEngine::first_index`] the state after
///   all submitted operations, written or not;
/// * restore every acknowledged operation after a crash.
pub trait LogEngine: Send + Sync + 'static {
    /// Bytes of entries that all logs together may keep in memory.
    fn tails_bytes_max(&self) -> usize {
        usize::MAX
    }

    /// Updates the metric of its memory. Blocking.
    fn note_memory(&self) {}

    /// Queues an operation. Never blocks: the callers limit their entries in flight, which bounds the
    /// queue. After [`LogEngine::close`] or a failure, `done` is called with an error.
    fn submit(&self, op: LogOp);

    /// To be called before a thread waits for the callback of an operation. In a simulation it writes all queued
    /// operations, because no other thread does.
    fn prepare_to_wait(&self);

    /// The entries in `[from, to)`, ascending, at most `bytes_max` bytes but at least one entry if there is
    /// any.
    fn entries(
        &self,
        r: ReplicaKey,
        from: u64,
        to: u64,
        bytes_max: usize,
    ) -> Result<Vec<LogRecord>>;

    /// The last entry.
    fn last(&self, r: ReplicaKey) -> Result<Option<LogRecord>>;

    /// The index of the first entry.
    fn first_index(&self, r: ReplicaKey) -> Result<Option<u64>>;

    /// A record as last written. Operations that are still queued are not visible.
    fn state(&self, r: ReplicaKey, kind: StateKind) -> Result<Option<Vec<u8>>>;

    /// All replicas with an entry or a record, ascending. Operations that are still queued are not visible.
    fn replicas(&self) -> Result<Vec<ReplicaKey>>;

    /// Reads a record of the node itself.
    fn node_state(&self, key: &str) -> Result<Option<Vec<u8>>>;

    /// Sets a record of the node itself. Blocks until it is durable.
    fn put_node_state(&self, key: &str, bytes: Vec<u8>) -> Result<()>;

    /// Number of the last synced write group. It never decreases, also over restarts: if a log reopens with
    /// a lower number, it has lost synced operations.
    fn synced_group(&self) -> u64;

    /// How long the current write and sync have taken so far; zero if there is none. A long duration shows
    /// that the disk hangs.
    fn waiting(&self) -> Duration;

    /// How long the last synced write took.
    fn last_sync(&self) -> Duration;

    /// Approximate size of all logs in bytes, with removed entries whose space is not free yet.
    fn stored_bytes(&self) -> u64;

    /// The files that wait for their first compaction.
    fn level_0_files(&self) -> u64;

    /// Frees the space of removed entries if they take at least `bytes_min` and half of the files. To be called every
    /// few seconds: it does nothing if the files have changed since the previous call, because then writes free the
    /// space. Blocks for a long time.
    fn shrink(&self, bytes_min: u64) -> Result<()>;

    /// Makes the entries that were removed so far leave all files. Returns false if a read or a flush was in the way, so that it has
    /// to be repeated. Blocks for a long time.
    fn rewrite(&self) -> Result<bool>;

    /// Writes all queued operations and stops. Blocks until then, unless a callback calls it.
    fn close(&self);
}
