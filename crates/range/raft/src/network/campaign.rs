//! A leader's order to campaign, sent if its leadership transfer takes too long.
//!
//! A leader sends the order after it has told openraft to transfer leadership, and serves nothing in that
//! term from then on. The order may arrive much later, when another leader serves reads under leases that
//! this member has granted. Therefore it counts only while this member follows the leader that sent it, and
//! even then the member begins with a pre-vote: openraft refuses that while a lease is valid that this member
//! or a quorum of the others has granted.

use crate::types::{Raft, TypeConfig, Vote};
use bytes::Bytes;
use isotherm_codec as codec;
use isotherm_types::ReplicaId;
use openraft::storage::RaftStateMachine;
use serde::{Deserialize, Serialize};

/// Names the leader that sends the order: its term, with the sender of the frame. A process of an older
/// version sends an empty payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct CampaignOrder {
    /// Term of the leader.
    pub term: u64,
}

impl CampaignOrder {
    /// Encodes the order as a payload.
    pub fn encode(self) -> Bytes {
        codec::encode(&self).into()
    }
}

/// Executes an order of the member `from`. An error is the reason of a refusal.
pub async fn campaign<S>(raft: &Raft<S>, from: ReplicaId, order: &[u8]) -> Result<(), String>
where
    S: RaftStateMachine<TypeConfig>,
{
    if !order.is_empty() {
        let order: CampaignOrder = codec::decode(order).map_err(|e| e.to_string())?;
        let ordered_by = Vote::new_committed(order.term, from.get());
        let follows = raft.with_raft_state(|state| *state.vote_ref()).await;
        let follows = follows.map_err(|e| e.to_string())?;
        if follows != ordered_by {
            return Err(format!("the order is of {ordered_by}, this member follows {follows}"));
        }
    }
    raft.trigger().elect(true).await.map_err(|e| e.to_string())
}
