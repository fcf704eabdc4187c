//! Damaged replicas: a block of their rows or of their log fails its checksum.
//!
//! Such a replica is removed from its range. Until then its votes and acknowledgements remain valid, because
//! they are stored in other blocks and a range with few replicas may need them; but it serves no clients.
//!
//! Steps: a read of the block fails (in a client request, apply, a snapshot export, the scrub or at the start
//! of the store) → the replica campaigns only as an interim leader (`interim.rs`), also after a restart → it transfers its leadership, or
//! reports the damage to its leader (`store/admin/remove_lossy_replica.rs`) → the leader removes it from the
//! range → its node destroys it when the meta service confirms the removal, and drops whole files unread →
//! the node removes the damage from files that others share (`store/file_repair`) → the range gets a new replica, on
//! the same node if there is no other.
//!
//! Some errors affect the whole node, for example a failed flush. The store reports them, and the process ends.

mod copy_state;
mod interim;
mod lossy;

pub use copy_state::{CopyScrub, CopyState};

use super::Replica;
use crate::context::{RangeError, StoreContext};
use crate::metrics as names;
use interim::Interim;
use isotherm_storage::{ReplicaKey, StateKind, StorageError};
use isotherm_types::ReplicaId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

const HOLD_PAUSE: Duration = Duration::from_millis(100);

/// Value of [`StateKind::Lost`] for a replica that lost acknowledged log entries …
pub const LOG_LOSS: u8 = 1;
/// … and for a damaged one.
pub const DAMAGED: u8 = 2;

/// What a replica knows about its own losses, and about those of its followers.
#[derive(Default)]
pub struct Damage {
    /// A block of the replica's rows or log cannot be read.
    damaged: AtomicBool,
    /// Apply has met such a block, and would meet it again.
    cannot_apply: AtomicBool,
    /// The replica lost entries that it had acknowledged, and may have forgotten votes as well. It grants
    /// none until its leader finds that the range has no quorum without it.
    is_voting_disabled: AtomicBool,
    /// Followers that lost entries which they had acknowledged to this leader, or that cannot be read: [`LOG_LOSS`] or
    /// [`DAMAGED`].
    lossy: Mutex<BTreeMap<ReplicaId, u8>>,
    interim: Interim,
    copy_scrub: Mutex<CopyScrub>,
}

/// Records that a replica lost acknowledged log entries, or may have lost some.
pub async fn note_lossy(ctx: &StoreContext, key: ReplicaKey) -> io::Result<()> {
    ctx.put_record(key, StateKind::Lost, vec![LOG_LOSS]).await
}

/// Whether the replica is recorded as damaged, or as one that lost acknowledged log entries.
pub fn is_noted_lossy(ctx: &StoreContext, key: ReplicaKey) -> Result<bool, StorageError> {
    Ok(ctx.log.state(key, StateKind::Lost)?.is_some())
}

impl Replica {
    /// Whether a block of the replica cannot be read. Such a replica gives up its leadership; it is removed and
    /// rebuilt.
    pub(crate) fn is_damaged(&self) -> bool {
        self.damage.damaged.load(Ordering::Acquire)
    }

    /// Marks the replica as damaged, so that its timer starts no election any more. Returns whether that is new.
    pub(crate) fn set_damaged(&self) -> bool {
        let is_new = !self.damage.damaged.swap(true, Ordering::AcqRel);
        // A recovery can replace the range from now on, without waking it or excluding this node.
        self.ctx.wakes.note(self.range);
        if let Some(instance) = self.instance() {
            instance.set_elections(false);
        }
        is_new
    }

    /// Handles a storage error that reading or writing this replica caused.
    pub(crate) fn disk_failed(self: &Arc<Self>, error: &StorageError) {
        if error.stops_engine() {
            self.ctx.engine_stopped(error);
        } else if error.is_damage() {
            self.found_damage(error);
        } else {
            // A file may be missing.
            self.ctx.data.note_damage(&error.to_string());
        }
    }

    /// Handles a storage error of a read and returns the error for the client. If the replica is damaged, the
    /// client is sent to another one.
    pub(crate) fn read_failed(self: &Arc<Self>, error: StorageError) -> RangeError {
        self.disk_failed(&error);
        let has_others = self.descriptor().voters().any(|voter| voter.id != self.id);
        match self.is_damaged() && has_others {
            true => RangeError::NotLeader { leader: None },
            false => RangeError::Internal(error.to_string()),
        }
    }

    /// Handles a storage error of applying entries and returns the error that ends the instance.
    pub(super) fn apply_failed(self: &Arc<Self>, error: StorageError) -> io::Error {
        self.disk_failed(&error);
        if error.is_damage() && self.is_damaged() {
            self.stop_applying();
        }
        io::Error::other(error)
    }

    /// Returns at once unless apply has failed on damage. From then on the instance of `generation` applies nothing, but keeps
    /// its log, so that the range has its quorum until the replica is removed.
    pub(super) async fn hold_if_unable_to_apply(
        &self,
        generation: u64,
        is_replay: bool,
    ) -> io::Result<()> {
        if !self.cannot_apply() {
            return Ok(());
        }
        self.is_replay_postponed.fetch_or(is_replay, Ordering::AcqRel);
        while !is_replay
            && self.generation.load(Ordering::Acquire) == generation
            && self.until_end(tokio::time::sleep(HOLD_PAUSE)).await.is_some()
        {}
        Err(io::Error::other("this replica is damaged, and applies no more entries"))
    }

    /// Notes that no attempt could apply the next entry.
    pub(crate) fn stop_applying(&self) {
        self.damage.cannot_apply.store(true, Ordering::Release);
    }

    /// Whether the replica only keeps its log until it is removed.
    pub(crate) fn cannot_apply(&self) -> bool {
        self.damage.cannot_apply.load(Ordering::Acquire)
    }

    /// Marks the replica as damaged, also for later starts, and has it removed from its range.
    pub(crate) fn found_damage(self: &Arc<Self>, why: &dyn std::fmt::Display) {
        self.ctx.data.note_damage(&why.to_string());
        if !self.set_damaged() {
            return;
        }
        metrics::counter!(names::REPLICAS_DAMAGED).increment(1);
        tracing::error!(
            range_id = %self.range,
            replica_id = %self.id,
            error = %why,
            "the data of this replica is damaged: check the disk; the replica is removed and rebuilt"
        );
        let Some(host) = self.host() else { return };
        let replica = self.clone();
        self.ctx.tasks.spawn(async move {
            // A record of lost entries counts for more. At a start it may not have been read yet.
            if !is_noted_lossy(&replica.ctx, replica.key()).unwrap_or(false)
                && !replica.is_voting_disabled()
            {
                let noted = replica.ctx.put_record(replica.key(), StateKind::Lost, vec![DAMAGED]);
                if let Err(error) = noted.await {
                    // The next read of the block finds the damage again.
                    tracing::warn!(range_id = %replica.range, %error, "cannot record that a replica is damaged");
                }
            }
            host.reconcile_lossy(&replica);
        });
    }
}
