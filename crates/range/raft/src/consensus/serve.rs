//! Serves the requests of other replicas (`network/serve.rs`).

use super::instance::Instance;
use crate::condition::CheckClaim;
use crate::entry_codec::decode_message;
use crate::messages::VoteRequest;
use crate::network::{self, Method, VoteGate};
use crate::sender::{FrameSink, FrameSource};
use crate::types::{BoxedSnapshot, Entry, Snapshot, SnapshotResponse, Vote};
use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_types::ReplicaId;
use std::sync::atomic::Ordering;

/// Whether the disk has space for these entries.
type HasDiskSpace<'a> = dyn Fn(&[Entry]) -> bool + Send + Sync + 'a;

impl Instance {
    /// Serves one call. An error is a refusal: the caller gets no response of openraft. Without disk space,
    /// entries are refused. Votes and heartbeats are accepted, because they are small and a group has no leader
    /// without them.
    pub fn serve_call<'a>(
        &'a self,
        method: Method,
        payload: Bytes,
        gate: VoteGate,
        has_disk_space: &'a HasDiskSpace<'a>,
    ) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            if matches!(method, Method::Vote) {
                self.vote_requests.fetch_add(1, Ordering::Relaxed);
            }
            if matches!(method, Method::PreVote) && self.has_more_than_candidate(&payload) {
                self.outranks.notify_waiters();
            }
            network::serve_call(&self.raft, &self.ignored, method, payload, gate, has_disk_space)
                .await
        })
    }

    fn has_more_than_candidate(&self, request: &Bytes) -> bool {
        decode_message::<VoteRequest>(request).is_ok_and(|request| {
            let status = self.status();
            // With more voters the candidate can win without this one, and a second campaign would depose it.
            let is_needed = status.membership().voter_ids().count() <= 4;
            // With entries of another term, the longer log need not be the better one.
            is_needed
                && request.last_log_id.is_some_and(|last| {
                    last.leader_id.term == status.term()
                        && Some(last.index) < status.last_log_index()
                })
        })
    }

    /// Whether the candidate of the pre-vote `request` is behind this replica, and could catch up without a snapshot.
    pub fn can_complete_log_of(&self, request: &Bytes) -> bool {
        decode_message::<VoteRequest>(request)
            .is_ok_and(|request| self.log.can_complete(request.last_log_id))
    }

    /// Serves a replication stream until all requests have a response, or until openraft or the peer ends it,
    /// or entries arrive for which `has_disk_space` is false. `check` gets the claims of provisional entries.
    /// Calls `taken` after each response of openraft.
    pub fn serve_stream<'a>(
        &'a self,
        source: FrameSource,
        sink: FrameSink,
        has_disk_space: Box<HasDiskSpace<'static>>,
        check: CheckClaim,
        taken: &'a (dyn Fn() + Sync),
    ) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            network::serve_stream(
                &self.raft,
                self.ignored.clone(),
                source,
                sink,
                has_disk_space,
                check,
                taken,
            )
            .await;
        })
    }

    /// Installs a snapshot of the leader with this `vote`, unless it is not newer than the applied state.
    /// Its data must have the type that the state machine takes.
    pub fn install_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot<impl Send + 'static>,
    ) -> BoxFuture<'_, Result<SnapshotResponse, String>> {
        self.install_boxed(vote, BoxedSnapshot::wrap(snapshot))
    }

    fn install_boxed(
        &self,
        vote: Vote,
        snapshot: Snapshot<BoxedSnapshot>,
    ) -> BoxFuture<'_, Result<SnapshotResponse, String>> {
        Box::pin(async move {
            self.raft.install_full_snapshot(vote, snapshot).await.map_err(|fatal| fatal.to_string())
        })
    }

    /// Campaigns by `order` ([`CampaignOrder`](network::CampaignOrder)) of the leader `from`. An error is the
    /// reason of a refusal.
    pub fn campaign_for<'a>(
        &'a self,
        from: ReplicaId,
        order: &'a [u8],
    ) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move { network::campaign(&self.raft, from, order).await })
    }
}
