//! What a transaction asks of a leader before it begins: to coordinate it, or to reserve a key for it.

use super::Store;
use crate::context::{RangeError, Wait};
use crate::replica::{PointRead, Replica};
use isotherm_rangestate::ops::Op;
use isotherm_rangestate::txn::TxnStep;
use isotherm_types::{Fault, Key, Mark, RangeDescriptor, RangeId, Timestamp};
use std::sync::Arc;
use std::time::{Duration, Instant};

impl Store {
    /// Redirects a transaction like a write, unless this node leads its primary `range` at `version`. Any node could
    /// coordinate it correctly, but its client would keep the wrong route.
    ///
    /// If some of the `ops` are in other ranges, the primary range must also be able to decide: their intents would block keys
    /// until it does. Returns the rest of `timeout`.
    pub async fn check_coordinator(
        &self,
        (range, version): (RangeId, u64),
        ops: &[Op],
        timeout: Duration,
    ) -> Result<Duration, RangeError> {
        let replica = self.replicas.find(range)?;
        let instance = replica.instance().ok_or(RangeError::NotLeader { leader: None })?;
        let Some(leadership) = instance.leadership() else {
            return Err(replica.not_leader(&instance));
        };
        let descriptor = replica.descriptor();
        if descriptor.epoch.version != version {
            return Err(self.with_neighbours(replica.epoch_mismatch()));
        }
        let is_single_range = ops.iter().all(|op| descriptor.span.contains(op.key()));
        if is_single_range || self.ctx.faults.is_on(Fault::IntentsNeedPrimary) {
            return Ok(timeout);
        }
        if replica.is_frozen() {
            return Err(Replica::frozen_error());
        }
        // No result depends on this check, so a recent response of a quorum spares the round trip whatever `read.confirm` says.
        if instance.has_lease(leadership, self.ctx.timing.shortened().lease())
            && !replica.is_transferring()
        {
            return Ok(timeout);
        }
        let began = Instant::now();
        let Ok(confirmed) = tokio::time::timeout(timeout / 2, replica.ensure_leadership()).await
        else {
            return Err(RangeError::Unavailable(format!(
                "{range} did not confirm its leader in time: see `isotherm status --why-slow`"
            )));
        };
        confirmed.map(|_| timeout.saturating_sub(began.elapsed()))
    }

    /// Checks all operations of a transaction over several ranges against the declared tables that this node knows. Returns the
    /// mark with which its Commit is refused under other declarations.
    pub fn check_transaction(&self, ops: &[Op], mark: Mark) -> Result<Mark, RangeError> {
        let enforcement = self.ctx.oracle.enforcement();
        enforcement.check_ops(ops, mark).map(|()| enforcement.mark())
    }

    /// The descriptor of `range`, if this node has a replica of it.
    pub fn descriptor_of(&self, range: RangeId) -> Option<Arc<RangeDescriptor>> {
        self.replica(range).map(|replica| replica.descriptor())
    }

    /// Whether `range` at `version` has the keys of all `ops`.
    pub fn is_single_range(&self, (range, version): (RangeId, u64), ops: &[Op]) -> bool {
        let Some(replica) = self.replica(range) else { return false };
        let descriptor = replica.descriptor();
        descriptor.epoch.version == version
            && ops.iter().all(|op| descriptor.span.contains(op.key()))
    }

    /// Ensures that the Commits which are queued from now on get timestamps above that of a Prepare, which may be unknown.
    /// Resolve would discard an intent that lies above its commit.
    pub fn note_prepare(&self, ts: Option<Timestamp>) {
        match ts {
            _ if self.ctx.faults.is_on(Fault::LeaseBelowPrepares) => {}
            Some(ts) => self.ctx.oracle.lease.raise_floor(ts),
            None => self.ctx.oracle.lease.revoke(),
        }
    }

    /// Called before a step from another node is queued. Only that node has seen the timestamps of the Prepares of a Commit.
    pub fn note_remote_step(&self, step: &TxnStep) {
        if matches!(step, TxnStep::Commit { others, .. } if !others.is_empty()) {
            self.note_prepare(None);
        }
    }

    /// Holds later writes of `key` until a transaction checks it, or for `hold`. Returns when the earlier ones are applied, so
    /// that the key stays as it is at the next timestamp.
    pub async fn reserve(
        &self,
        (range, version): (RangeId, u64),
        key: Key,
        hold: Duration,
        timeout: Duration,
    ) -> Result<(), RangeError> {
        let (replica, began) = (self.replicas.find(range)?, Instant::now());
        // A follower has no writes to hold, and the read redirects.
        if replica.leadership().is_some() {
            let reserved = tokio::time::timeout(timeout / 2, replica.reserve(&key, hold)).await;
            reserved.map_err(|_| Wait::Transaction.error())?;
        }
        let left = timeout.saturating_sub(began.elapsed());
        self.read(range, version, PointRead { key, at: None }, left).await.map(drop)
    }
}
