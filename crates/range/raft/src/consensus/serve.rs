//! Serves the requests of other replicas (`network/serve.rs`).

use super::instance::Instance;
use super::state_machine::ReplicaStateMachine;
use crate::network::{self, Method, VoteGate};
use crate::sender::{FrameSink, FrameSource};
use crate::types::{Entry, Snapshot, SnapshotResponse, Vote};
use bytes::Bytes;
use isotherm_types::ReplicaId;
use std::sync::atomic::Ordering;

impl<S: ReplicaStateMachine> Instance<S> {
    /// Serves one call. An error is a refusal: the caller gets no response of openraft. Without disk space,
    /// entries are refused. Votes and heartbeats are accepted, because they are small and a group has no leader
    /// without them.
    pub async fn serve_call(
        &self,
        method: Method,
        payload: Bytes,
        gate: VoteGate,
        has_disk_space: impl Fn(&[Entry]) -> bool + Send,
    ) -> Result<Bytes, String> {
        if matches!(method, Method::Vote) {
            self.vote_requests.fetch_add(1, Ordering::Relaxed);
        }
        network::serve_call(&self.raft, &self.long_lease, method, payload, gate, has_disk_space)
            .await
    }

    /// Serves a replication stream until all requests have a response, or until openraft or the peer ends it,
    /// or entries arrive for which `has_disk_space` is false. Calls `taken` after each response of openraft.
    pub async fn serve_stream(
        &self,
        source: FrameSource,
        sink: FrameSink,
        has_disk_space: impl Fn(&[Entry]) -> bool + Send + Sync + 'static,
        taken: impl Fn(),
    ) {
        network::serve_stream(
            &self.raft,
            self.long_lease.clone(),
            source,
            sink,
            has_disk_space,
            taken,
        )
        .await;
    }

    /// Installs a snapshot of the leader with this `vote`, unless it is not newer than the applied state.
    pub async fn install_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot<S::SnapshotData>,
    ) -> Result<SnapshotResponse, String> {
        self.long_lease.renew(&vote);
        self.raft.install_full_snapshot(vote, snapshot).await.map_err(|fatal| fatal.to_string())
    }

    /// Campaigns by `order` ([`CampaignOrder`](network::CampaignOrder)) of the leader `from`. An error is the
    /// reason of a refusal.
    pub async fn campaign_for(&self, from: ReplicaId, order: &[u8]) -> Result<(), String> {
        network::campaign(&self.raft, from, order).await
    }
}
