//! Creates a replica at the request of its leader.
//!
//! Steps: the leader adds a learner, or a follower has never answered → the leader sends its descriptor →
//! this node refuses while the span overlaps another range, while it has another replica of the range, or if
//! the requested replica was removed for good → it reserves the span, syncs a creation record and starts an
//! empty replica, which then receives a snapshot.

use super::Store;
use crate::context::{FreeSpace, Payload, StoreMethod, decode_payload, encode_payload};
use crate::replica::{Replica, has_tombstone};
use isotherm_codec as codec;
use isotherm_proto::{ConvertError, internal as pb};
use isotherm_raft::FrameHeader;
use isotherm_rangestate::state::ReplicaState;
use isotherm_storage::{LocalKey, ReplicaKey, StateKind};
use isotherm_types::{NodeId, RangeDescriptor, ReplicaId};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Synced before a replica that was created by a message may vote or accept entries.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct CreationRecord {
    /// The leader's descriptor, which includes the new replica.
    pub descriptor: RangeDescriptor,
}

impl Payload for CreationRecord {
    type Message = pb::CreateReplica;

    fn to_message(&self) -> pb::CreateReplica {
        pb::CreateReplica { descriptor: Some((&self.descriptor).into()) }
    }

    fn from_message(message: pb::CreateReplica) -> Result<Self, ConvertError> {
        let descriptor = message.descriptor.ok_or(ConvertError::Missing("descriptor"))?;
        Ok(Self { descriptor: descriptor.try_into()? })
    }
}

/// Has the node of `follower` create this replica, if the descriptor contains it.
pub async fn request_creation(replica: &Replica, follower: ReplicaId) {
    let descriptor = replica.descriptor();
    let Some(follower) = descriptor.replica(follower) else { return };
    let creation = CreationRecord { descriptor: (*descriptor).clone() };
    let payload = encode_payload(&creation);
    let response = replica.request(follower, StoreMethod::Create, payload);
    if let Err(error) = response.await {
        tracing::debug!(range_id = %replica.range, node_id = %follower.node, error = %error, "cannot create a missing replica");
    }
}

impl Store {
    /// Creates the empty replica that `header` addresses.
    pub(super) async fn create_replica(
        self: &Arc<Self>,
        from: NodeId,
        header: &FrameHeader,
        payload: &[u8],
    ) -> Result<(), String> {
        let (range, me) = (header.range, header.to_replica);
        let Some(_claim) = self.ctx.claims.take(range) else {
            return Err("the range is being created or destroyed on this node".into());
        };
        if let Some(replica) = self.replica(range) {
            let here = replica.id;
            return if here == me {
                Ok(())
            } else {
                Err(format!("this node still has replica {here} of {range}"))
            };
        }
        if self.ctx.free_space() != FreeSpace::Enough {
            return Err("the disk of this node is nearly full".into());
        }
        let record: CreationRecord = decode_payload(payload)?;
        let descriptor = Arc::new(record.descriptor.clone());
        let named = descriptor.replica_on(self.ctx.node).map(|r| r.id);
        if descriptor.id != range || named != Some(me) {
            return Err("the descriptor does not place this replica on this node".into());
        }
        let key = ReplicaKey { range, replica: me };
        if has_tombstone(&self.ctx, key).map_err(|e| e.to_string())? {
            return Err("this replica was removed for good".into());
        }
        let span =
            self.ctx.spans.reserve_new(range, &descriptor.span).map_err(|e| e.to_string())?;
        let row = self.ctx.data.local(&LocalKey::Descriptor(range)).map_err(|e| e.to_string())?;
        if row.is_some() {
            // A child of a split that was just applied: it starts with the rows that it already has.
            span.keep();
            return Err("the replica is starting".into());
        }
        let synced = self.ctx.put_record(key, StateKind::Creation, codec::encode(&record)).await;
        synced.map_err(|error| format!("the creation record was not synced: {error}"))?;
        let state = ReplicaState::empty((*descriptor).clone());
        if let Err(error) = self.start_replica(me, state).await.map(|new| new.expect_watches()) {
            // As long as the record exists, the next start of the store starts the replica, and its span must
            // not belong to another range.
            if self.ctx.delete_record(key, StateKind::Creation).await.is_err() {
                span.keep();
            }
            return Err(error.to_string());
        }
        span.keep();
        tracing::info!(
            range_id = %range,
            replica_id = %me,
            epoch = %descriptor.epoch,
            from_node = %from,
            "replica created"
        );
        self.ctx.events.descriptor_changed(descriptor);
        Ok(())
    }
}
