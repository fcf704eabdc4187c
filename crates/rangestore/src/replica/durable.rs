//! Which part of the applied state is durable without the log, and purging the log up to there.

use super::Replica;
use crate::context::StoreContext;
use isotherm_rangestate::state::AppliedState;
use isotherm_storage::LocalKey;
use isotherm_types::RangeId;
use std::io;
use std::sync::atomic::Ordering;

/// The applied state that survives a crash without the log.
pub fn durable_state(ctx: &StoreContext, range: RangeId) -> io::Result<Option<AppliedState>> {
    let row = ctx.data.durable_local(&LocalKey::Applied(range)).map_err(io::Error::other)?;
    row.map(|bytes| AppliedState::decode(&bytes)).transpose().map_err(io::Error::other)
}

impl Replica {
    /// Index of the last applied entry.
    pub fn applied_index(&self) -> u64 {
        *self.applied.borrow()
    }

    /// Index up to which the applied state survives a crash without the log.
    pub fn durable_index(&self) -> u64 {
        self.durable.load(Ordering::Acquire)
    }

    /// Called after a flush: reads from disk what it made durable. Blocking.
    pub(crate) fn update_durable_index(&self) {
        match durable_state(&self.ctx, self.range) {
            Ok(state) => {
                let index = state.map_or(0, |s| s.index());
                self.durable.store(index, Ordering::Release);
            }
            Err(error) => {
                tracing::error!(range_id = %self.range, error = %error, "cannot read the durable state");
            }
        }
    }

    /// Purges the log up to the durable index, except for `keep_bytes` that are kept for slow followers.
    pub(crate) async fn purge_log(&self, keep_bytes: u64) {
        let Some(instance) = self.instance() else { return };
        let Some(upto) = instance.log.purgeable(self.durable_index(), keep_bytes) else { return };
        // This builds a snapshot, which consists of metadata only and has the durable id.
        instance.purge_log(upto).await;
    }
}
