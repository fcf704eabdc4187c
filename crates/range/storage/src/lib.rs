//! The storage layer of Isotherm; the only crate that uses RocksDB.
//!
//! * [`DataEngine`]: the rows of all ranges on the node, with their older versions. It has no write-ahead
//!   log, because the Raft logs serve as one: after a crash it has exactly the state of the last
//!   [`DataEngine::flush`].
//! * [`LogEngine`], [`RocksLog`]: the Raft logs and votes of all replicas on the node, written by one
//!   thread and synced once per group of writes.
//! * [`DataDir`]: the directory that contains both, with its format, lock and identity.
//! * [`inspect`]: the same three, opened for reading only.
//! * [`DeadlineFile`]: the expiry times that do not fit into memory.
//! * [`key`]: the encoding of all keys.
//!
//! All functions block. Cached point reads may run on an async thread; scans, flushes, exports and
//! everything that waits for a sync may not.

mod data;
mod deadline_file;
mod dir;
mod error;
mod files;
pub mod inspect;
pub mod key;
mod log;
mod rewrite;
pub mod sizes;

use isotherm_types::metrics;

pub use data::{
    COMPACTION_BYTES_MAX, Change, ChangeWindow, Changes, Checksum, ChunkBuild, ChunkFile,
    ChunkStore, ChunkUsage, ChunkView, CompactionSizer, DataBatch, DataEngine, DataOptions,
    DataSnapshot, DeadlineChange, DropReason, Extent, Family, Garbage, InMemory, LockRow, Loss,
    MvccScan, Overlay, PatchCount, Row, RowBuffer, RowCount, RowTally, Scanned, SizedCompaction,
    SnapshotCf, SnapshotExport, SnapshotFile, StepEvent, StepHook, StoredChunk, TableNumber,
    VerifyPosition, Visited,
};
pub use deadline_file::DeadlineFile;
pub use dir::{
    Damage, DataDir, DiskSpace, HistoryFile, Identity, KnownPeer, LastStart, NodeFormat, Place,
    free_space, simulate_disks,
};
pub use error::{Result, StorageError};
pub use key::LocalKey;
pub use log::{
    Done, LogEngine, LogOp, LogOptions, LogRecord, OnFatal, ReplicaKey, RocksLog, StateKind,
};
