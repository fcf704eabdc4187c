//! Snapshots: the whole state of a range, for a replica that needs log entries which were purged elsewhere.
//!
//! Consensus sees *virtual* snapshots: metadata only. Building one returns the id that the last flush made
//! durable (the log is purged up to it at most). The current snapshot is the applied state. Data is
//! produced only when a replica needs it: one SST file at a time, streamed in chunks and deleted. Neither
//! side ever holds it in memory.
//!
//! | file | what |
//! |---|---|
//! | `chunk.rs` | the chunks of a snapshot on the wire |
//! | `send.rs` | exports the rows of a range and sends them |
//! | `receive.rs` | stages a snapshot on disk |
//! | `install.rs` | makes a staged snapshot the state of a replica |

mod chunk;
#[cfg(test)]
mod fuzz_tests;
mod install;
mod receive;
mod send;

pub use chunk::Preamble;
pub use install::{finish_install, install, is_install_error, roll_forward};
pub use receive::{ABSORBED_REPLICAS_MAX, STAGED_FILES_MAX};
pub use send::SnapshotSource;

use super::Replica;
use super::catch_up::CatchUps;
use super::durable::durable_state;
use super::state_lock::StateGuard;
use crate::context::StoreContext;
use isotherm_raft::consensus::SnapshotBuilder;
use isotherm_raft::types::{Snapshot, SnapshotMeta};
use isotherm_rangestate::state::{AppliedState, ReplicaState};
use isotherm_storage::{DataSnapshot, ReplicaKey, SnapshotFile};
use isotherm_types::{Fault, KeyRange, RangeDescriptor, RangeId, Timestamp};
use serde::{Deserialize, Serialize};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tokio::sync::RwLock;
use tokio_util::task::TaskTracker;

static NEXT_DIR: AtomicU64 = AtomicU64::new(0);

/// What one replica keeps about the snapshots that it sends and receives.
#[derive(Default)]
pub struct Snapshots {
    catch_ups: Arc<CatchUps>,
    /// Locked for reading while a snapshot is received. The end of the replica waits for it, so that a
    /// snapshot reserves nothing after the replica has released everything.
    receiving: RwLock<()>,
    /// Releases of reserved spans that wait for the lock of the state.
    releases: TaskTracker,
    /// Locked during an install, which goes on even if its sender has left.
    installing: parking_lot::Mutex<()>,
    /// Whether the leader has granted a snapshot that frees disk space here.
    expects_smaller_snapshot: AtomicBool,
    /// Set when a snapshot has turned all earlier rows into garbage, until the collector knows.
    has_replaced_rows: AtomicBool,
}

impl Replica {
    pub(crate) fn catch_ups(&self) -> &CatchUps {
        &self.snapshots.catch_ups
    }

    /// Waits until no snapshot is being received.
    pub(super) async fn wait_for_snapshots(&self) {
        drop(self.snapshots.receiving.write().await);
        self.wait_for_releases().await;
    }

    /// Waits until the snapshots that have ended have released their spans.
    async fn wait_for_releases(&self) {
        // Only a closed tracker reports that it is empty. It still takes tasks.
        self.snapshots.releases.close();
        self.snapshots.releases.wait().await;
    }

    /// Whether a snapshot is being staged or installed.
    pub(crate) fn is_receiving_snapshot(&self) -> bool {
        self.snapshots.receiving.try_write().is_err() || !self.snapshots.releases.is_empty()
    }

    /// Whether an install holds the lock of the state, which takes seconds for a large range.
    pub(crate) fn is_installing_snapshot(&self) -> bool {
        self.snapshots.installing.is_locked()
    }

    /// Whether a snapshot is accepted although the disk is nearly full.
    pub(crate) fn expects_smaller_snapshot(&self) -> bool {
        self.snapshots.expects_smaller_snapshot.load(Ordering::Relaxed)
    }

    /// Sets [`Self::expects_smaller_snapshot`].
    pub(crate) fn set_expects_smaller_snapshot(&self, expects: bool) {
        self.snapshots.expects_smaller_snapshot.store(expects, Ordering::Relaxed);
    }

    /// Whether a snapshot has replaced the rows since the last call. No counter has the garbage of that.
    pub(crate) fn take_replaced_rows(&self) -> bool {
        self.snapshots.has_replaced_rows.swap(false, Ordering::AcqRel)
    }
}

/// Snapshot data that consensus passes from the state machine to the network and back.
pub enum SnapshotData {
    /// Metadata only.
    Virtual,
    /// To be sent: the state at one applied id.
    Outgoing(Box<Outgoing>),
    /// Received and staged on disk.
    Staged(Box<StagedSnapshot>),
}

/// A snapshot to be sent.
pub struct Outgoing {
    /// Descriptor and progress, which are not in files.
    pub header: SnapshotHeader,
    /// RocksDB snapshot that the files are made from.
    pub data: DataSnapshot,
}

/// Content of a snapshot beside its files.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SnapshotHeader {
    /// Descriptor as of the snapshot.
    pub descriptor: RangeDescriptor,
    /// Applied state as of the snapshot.
    pub applied: AppliedState,
}

/// One row of deduplication records: origin range, timestamp, encoded row.
pub type DedupRecord = (RangeId, Timestamp, Vec<u8>);

/// A received snapshot on disk.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StagedSnapshot {
    /// Descriptor and progress.
    pub header: SnapshotHeader,
    /// Directory of the staged files; removed after the install.
    pub dir: PathBuf,
    /// Files in key order per column family.
    pub files: Vec<SnapshotFile>,
    /// Files with an encoded `Vec<DedupRecord>` each.
    pub dedup_files: Vec<PathBuf>,
}

impl StagedSnapshot {
    /// Corrects the paths for a data directory that was moved: the snapshot is below `staging` now.
    pub fn move_to(&mut self, staging: &Path) {
        let moved = |path: &Path, to: &Path| path.file_name().map(|name| to.join(name));
        let Some(dir) = moved(&self.dir, staging) else { return };
        let files = self.files.iter_mut().map(|file| &mut file.path);
        for path in files.chain(&mut self.dedup_files) {
            if let Some(to) = moved(path, &dir) {
                *path = to;
            }
        }
        self.dir = dir;
    }
}

/// Written before an install changes anything, and cleared when it is complete.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InstallMarker {
    /// Span of the replica before the install.
    pub old_span: Option<KeyRange>,
    /// The snapshot to install.
    pub staged: StagedSnapshot,
    /// Local replicas whose range is part of this one in the snapshot, with their spans.
    pub absorbed: Vec<(ReplicaKey, KeyRange)>,
}

/// Builds virtual snapshots.
pub struct RangeSnapshotBuilder {
    replica: Arc<Replica>,
}

impl RangeSnapshotBuilder {
    /// Creates a builder for `replica`.
    pub fn new(replica: Arc<Replica>) -> Self {
        Self { replica }
    }
}

impl SnapshotBuilder for RangeSnapshotBuilder {
    type SnapshotData = SnapshotData;

    /// Returns the metadata of the durable state, read from disk. Only its id limits what may be purged.
    async fn build(&mut self) -> io::Result<Snapshot<SnapshotData>> {
        let replica = self.replica.clone();
        let load = move || {
            if replica.ctx.faults.is_on(Fault::Suite) {
                replica.rows.write().map_err(io::Error::other)?;
                replica.ctx.data_flushes.flush().map_err(io::Error::other)?;
            }
            durable_state(&replica.ctx, replica.range)
        };
        let applied = isotherm_task::blocking(load).await.map_err(io::Error::other)??;
        // If nothing is durable yet, the snapshot is empty and nothing is purged.
        let meta = applied.map_or_else(SnapshotMeta::default, |applied| SnapshotMeta {
            last_log_id: applied.log_id,
            last_membership: applied.membership,
        });
        Ok(Snapshot { meta, snapshot: SnapshotData::Virtual })
    }
}

/// The current snapshot: the applied state, and a RocksDB snapshot of the data that belongs to it.
pub fn current(
    replica: &Replica,
    state: StateGuard<'_, ReplicaState>,
) -> Option<Snapshot<SnapshotData>> {
    state.applied.log_id.filter(|_| !replica.is_retired())?;
    let header =
        SnapshotHeader { descriptor: (*state.descriptor).clone(), applied: state.applied.clone() };
    // Taken under the lock of the state, so that rows and progress are from the same moment.
    // After an error the replica loads its state again, and has no snapshot until then.
    let data = replica.rows.snapshot().ok()?;
    drop(state);
    let meta = SnapshotMeta {
        last_log_id: header.applied.log_id,
        last_membership: header.applied.membership.clone(),
    };
    Some(Snapshot { meta, snapshot: SnapshotData::Outgoing(Box::new(Outgoing { header, data })) })
}

/// Creates a directory for the files of one snapshot. `what` begins its name.
fn new_dir(ctx: &StoreContext, what: &str) -> io::Result<PathBuf> {
    let number = NEXT_DIR.fetch_add(1, Ordering::Relaxed);
    let dir = ctx.staging.join(format!("{what}-{number}"));
    std::fs::create_dir_all(&dir)?;
    Ok(dir)
}
