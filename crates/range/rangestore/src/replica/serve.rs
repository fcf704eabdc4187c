//! Serves the requests of other replicas of the range.

use super::{Instance, Replica};
use bytes::Bytes;
use isotherm_raft::network::Method;
use isotherm_raft::types::Entry;
use isotherm_raft::{CheckClaim, FrameHeader, FrameSink, FrameSource};
use isotherm_types::NodeId;
use std::sync::Arc;

impl Replica {
    /// The instance that handles a frame. Refuses frames for an earlier or later replica of the range, and
    /// frames of a removed one.
    pub(crate) fn addressed_by(&self, header: &FrameHeader) -> Result<Arc<Instance>, String> {
        if self.id != header.to_replica {
            return Err(format!(
                "this node does not have replica {} of {}",
                header.to_replica, header.range
            ));
        }
        if self.descriptor().has_passed(header.from_replica) {
            // The sender was removed from the range, possibly without knowing it: its requests must not
            // disturb the group. (A leader is never removed: it transfers its leadership first.)
            return Err(format!("replica {} was removed from its range", header.from_replica));
        }
        self.instance().ok_or_else(|| format!("{} is starting", header.range))
    }

    /// Serves one request of consensus.
    pub(crate) async fn serve_call(
        self: &Arc<Self>,
        instance: &Instance,
        from: NodeId,
        method: Method,
        payload: Bytes,
    ) -> Result<Bytes, String> {
        if method == Method::TransferLeader && !self.may_lead() {
            return Err("this replica is damaged or lost log entries: it cannot lead".into());
        }
        self.wake_for_request(from, method)?;
        if method == Method::PreVote {
            self.note_pre_vote(instance, &payload);
        }
        let gate = instance.vote_gate(self.is_voting_disabled());
        let has_disk_space = |entries: &[Entry]| self.has_space_for(entries);
        let response = instance.serve_call(method, payload, gate, &has_disk_space).await;
        self.appended();
        // Only now, so that the heartbeat still prevents an election: the disks of all replicas may stall together.
        if method == Method::AppendEntries && self.is_stalled(instance) {
            return Err("the disk of this process does not respond".into());
        }
        response
    }

    /// Whether entries wait for a disk that does not respond. openraft still acknowledges requests without entries, so the
    /// leader would count on a follower that cannot help it to commit.
    fn is_stalled(&self, instance: &Instance) -> bool {
        self.ctx.log.waiting() >= self.ctx.tuning.stall_after && instance.log.has_unflushed()
    }

    /// Serves a replication stream until it ends, or until entries arrive without disk space for them.
    pub(crate) async fn serve_stream(
        self: &Arc<Self>,
        instance: &Instance,
        source: FrameSource,
        sink: FrameSink,
    ) {
        if self.is_stalled(instance) {
            return;
        }
        let appended = || self.appended();
        let follower = Arc::clone(self);
        let has_disk_space = move |entries: &[Entry]| follower.has_space_for(entries);
        let ctx = self.ctx.clone();
        let check: CheckClaim = Box::new(move |issuer: &[u8]| ctx.oracle.confirm_issuer(issuer));
        instance.serve_stream(source, sink, Box::new(has_disk_space), check, &appended).await;
    }
}
