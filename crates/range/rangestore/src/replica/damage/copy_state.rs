//! Asks another replica of the range whether it has an intact copy of the rows.

use crate::context::StoreMethod;
use crate::replica::Replica;
use bytes::Bytes;
use isotherm_types::ReplicaDescriptor;
use std::sync::Arc;

/// What a replica reports about its rows, the worst first. The numbers are the response to [`StoreMethod::CheckCopy`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum CopyState {
    /// The replica is empty, lossy or damaged, or a damaged file touches its keys.
    Unusable = 0,
    /// The replica knows of no damage.
    Intact = 1,
    /// The replica is also the confirmed leader, and so has applied every acknowledged write.
    IntactLeader = 2,
}

impl Replica {
    /// The state of this replica's rows now.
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

    /// The state of the rows of `other`; `None` if it does not respond, or runs an older release.
    pub(crate) async fn copy_state_of(&self, other: &ReplicaDescriptor) -> Option<CopyState> {
        let response = self.request(other, StoreMethod::CheckCopy, Bytes::new()).await.ok()?;
        let states = [CopyState::Unusable, CopyState::Intact, CopyState::IntactLeader];
        states.into_iter().find(|state| response[..] == [*state as u8])
    }
}
