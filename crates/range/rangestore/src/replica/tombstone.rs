//! Tombstones: records of replicas that were removed from this node for good.
//!
//! A tombstone is kept: the replica id is never used again, and messages to it are refused. Its phase says how
//! far the destruction of the replica (`store/destroy.rs`) has come, so that a restart continues there.

use crate::context::StoreContext;
use isotherm_codec as codec;
use isotherm_storage::{LogOp, ReplicaKey, StateKind, StorageError};
use serde::{Deserialize, Serialize};
use std::io;

/// Progress of the destruction of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DestroyPhase {
    /// Decided: all data of the replica on disk is to be deleted.
    Decided,
    /// Rows and log are deleted durably: another replica may use the span.
    Erased,
    /// Deduplication records are deleted, too, or belong to another range.
    Swept,
}

impl DestroyPhase {
    /// The phase as a word, for humans.
    pub fn word(self) -> &'static str {
        match self {
            Self::Decided => "decided",
            Self::Erased => "erased",
            Self::Swept => "swept",
        }
    }
}

/// Record of a removed replica id.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Tombstone {
    /// `conf_ver` of the descriptor that no longer contains the replica; 0: another range absorbed the range.
    pub conf_ver: u64,
    /// How far the replica is destroyed.
    pub phase: DestroyPhase,
}

impl Tombstone {
    /// The tombstone of a replica; `None` if it was not removed.
    pub fn of(ctx: &StoreContext, key: ReplicaKey) -> Result<Option<Self>, StorageError> {
        let bytes = ctx.log.state(key, StateKind::Tombstone)?;
        Ok(bytes.map(|bytes| codec::decode(&bytes)).transpose()?)
    }

    /// Writes the tombstone; synced when it returns.
    pub async fn put(&self, ctx: &StoreContext, key: ReplicaKey) -> io::Result<()> {
        ctx.put_record(key, StateKind::Tombstone, codec::encode(self)).await
    }

    /// [`Tombstone::put`] for blocking callers.
    pub fn put_blocking(&self, ctx: &StoreContext, key: ReplicaKey) -> io::Result<()> {
        let (kind, bytes) = (StateKind::Tombstone, codec::encode(self));
        ctx.sync_log_blocking(|done| LogOp::PutState { replica: key, kind, bytes, done })
    }
}

/// Whether this replica was removed from this node for good.
pub fn has_tombstone(ctx: &StoreContext, key: ReplicaKey) -> Result<bool, StorageError> {
    Ok(ctx.log.state(key, StateKind::Tombstone)?.is_some())
}

/// Deletes the log and all records of a replica, except for its tombstone; synced when it returns. Blocking.
pub fn delete_log(ctx: &StoreContext, key: ReplicaKey) -> io::Result<()> {
    let keep: &'static [StateKind] = &[StateKind::Tombstone];
    ctx.sync_log_blocking(|done| LogOp::DeleteReplica { replica: key, keep, done })
}

/// Deletes the log of a replica whose rows belong to another range after a merge; durable when it returns.
/// Blocking.
pub fn clear_away(ctx: &StoreContext, key: ReplicaKey) -> io::Result<()> {
    Tombstone { conf_ver: 0, phase: DestroyPhase::Erased }.put_blocking(ctx, key)?;
    delete_log(ctx, key)
}
