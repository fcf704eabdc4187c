//! Asks another replica of the range whether it has an intact copy of the rows.

use crate::context::StoreMethod;
use crate::replica::Replica;
use bytes::Bytes;
use isotherm_raft::SendError;
use isotherm_types::{KeyRange, ReplicaDescriptor};
use parking_lot::MutexGuard;
use std::sync::Arc;
use std::time::Instant;

/// What a replica reports about its rows, the worst first. The numbers are the response to [`StoreMethod::CheckCopy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum CopyState {
    /// The replica is empty, lossy or damaged, or a damaged file touches its keys.
    Unusable = 0,
    /// The replica knows of no damage.
    Intact = 1,
    /// The replica is also the confirmed leader, and so has applied every acknowledged write. A response says this only after a
    /// recent scrub of the whole copy, and only if that covers the span in the question.
    IntactLeader = 2,
}

/// The last scrub that a damaged follower has asked for.
#[derive(Clone, Copy, Default)]
pub enum CopyScrub {
    /// None has run to its end.
    #[default]
    NotRun,
    /// One is running.
    Running,
    /// One has read everything.
    Passed {
        /// When it ended.
        at: Instant,
        /// The version of the range's epoch when it began, which changes with the span.
        of_version: u64,
    },
}

impl Replica {
    /// Locks the state of the last scrub that a follower has asked for.
    pub(crate) fn copy_scrub(&self) -> MutexGuard<'_, CopyScrub> {
        self.damage.copy_scrub.lock()
    }

    /// What this replica knows about its rows, without reading them.
    pub(crate) async fn copy_state(self: &Arc<Self>) -> CopyState {
        let leads = self.status().is_leader && self.ensure_leadership().await.is_ok();
        // A replica in a damaged file is marked only when those before it are gone.
        let is_in_damaged_file = self.ctx.spans.is_closed(&self.descriptor().span)
            || self.ctx.repairs.lock().total_loss.is_some();
        match (!is_in_damaged_file && self.has_rows() && self.may_lead(), leads) {
            (false, _) => CopyState::Unusable,
            (true, false) => CopyState::Intact,
            (true, true) => CopyState::IntactLeader,
        }
    }

    /// The state of the rows of `other`. An older release refuses the question. With `to_delete`, the span of this replica, a
    /// leader begins the scrub that it needs to answer [`CopyState::IntactLeader`].
    pub(crate) async fn copy_state_of(
        &self,
        other: &ReplicaDescriptor,
        to_delete: Option<&KeyRange>,
    ) -> Result<CopyState, SendError> {
        // A range keeps its first key for ever, so the end identifies the span.
        let payload = to_delete.map(|span| [&[1_u8][..], &span.end()[..]].concat());
        let payload = Bytes::from(payload.unwrap_or_default());
        let response = self.request(other, StoreMethod::CheckCopy, payload).await?;
        let usable = [CopyState::Intact, CopyState::IntactLeader];
        let state = usable.into_iter().find(|state| response[..] == [*state as u8]);
        Ok(state.unwrap_or(CopyState::Unusable))
    }
}
