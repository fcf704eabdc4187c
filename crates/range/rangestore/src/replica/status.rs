//! The status of a replica.

use super::Replica;
use isotherm_types::{RangeDescriptor, RangeEpoch, RangeId, ReplicaId};
use std::time::Duration;

/// A follower that lacks more entries is catching up. Far more than are in flight to one that keeps up.
const LAG_MAX: u64 = 1000;

/// Status of a replica, for the `status` command, heartbeats and metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStatus {
    /// The applied descriptor.
    pub descriptor: RangeDescriptor,
    /// Id of the replica.
    pub replica: ReplicaId,
    /// Whether the replica leads.
    pub is_leader: bool,
    /// The leader, as far as this replica knows.
    pub leader_replica: Option<ReplicaId>,
    /// Current Raft term.
    pub term: u64,
    /// Index of the last applied entry.
    pub applied_index: u64,
    /// Index up to which the applied state survives a crash without the log.
    pub durable_index: u64,
    /// Index of the first entry that is still in the log.
    pub first_log_index: u64,
    /// Index of the last entry in the log.
    pub last_log_index: u64,
    /// On the leader: the replicas that responded recently, itself included.
    pub live_replicas: Vec<ReplicaId>,
    /// On the leader: the replicas that lost log entries or cannot be read. They are removed and rebuilt.
    pub lossy_replicas: Vec<ReplicaId>,
    /// On the leader: the live voters that need a snapshot or many entries, or have not acknowledged any yet. A write
    /// that depends on one of them waits until it has caught up.
    pub catching_up: Vec<ReplicaId>,
    /// If the range is frozen for a merge: the range that may absorb it, and at which epoch.
    pub frozen_into: Option<(RangeId, RangeEpoch)>,
}

impl ReplicaStatus {
    /// On the leader: the replicas that responded recently and lost nothing, itself included.
    pub fn intact_replicas(&self) -> Vec<ReplicaId> {
        let live = self.live_replicas.iter().copied();
        live.filter(|id| !self.lossy_replicas.contains(id)).collect()
    }
}

/// Version of a sleeping replica's status: while it is equal, the status has not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StatusVersion {
    is_leader: bool,
    /// Number of changes of the hibernation phase.
    changes: u64,
    /// Number of changes in the liveness of nodes.
    nodes: u64,
    /// Number of known lossy replicas.
    lossy: usize,
}

impl StatusVersion {
    /// Whether the replica leads.
    pub fn is_leader(&self) -> bool {
        self.is_leader
    }
}

impl Replica {
    /// The version of a sleeping replica's status. `None` while it is awake: its status may have changed.
    pub fn status_version(&self) -> Option<StatusVersion> {
        let hibernation = &self.hibernation;
        hibernation.is_asleep().then(|| StatusVersion {
            is_leader: hibernation.is_leading(),
            changes: hibernation.changes(),
            nodes: if hibernation.is_leading() { self.ctx.liveness.changes() } else { 0 },
            lossy: self.lossy_count(),
        })
    }

    /// The current status. Does not read from disk.
    pub fn status(&self) -> ReplicaStatus {
        let descriptor = (*self.descriptor()).clone();
        let mut status = ReplicaStatus {
            replica: self.id,
            is_leader: false,
            leader_replica: None,
            term: 0,
            applied_index: self.applied_index(),
            durable_index: self.durable_index(),
            first_log_index: 0,
            last_log_index: 0,
            live_replicas: Vec::new(),
            lossy_replicas: Vec::new(),
            catching_up: Vec::new(),
            frozen_into: self.frozen().map(|frozen| (frozen.into, frozen.into_epoch)),
            descriptor,
        };
        let Some(instance) = self.instance() else { return status };
        let current = instance.status();
        status.is_leader = current.is_leader();
        status.leader_replica = current.leader();
        status.term = current.term();
        status.first_log_index = instance.log.first_index();
        status.last_log_index = current.last_log_index().unwrap_or(0);
        if status.is_leader {
            status.lossy_replicas = self.lossy_members().iter().map(|r| r.id).collect();
            let period = Duration::from_millis(2 * self.ctx.timing.election_max_ms);
            // There are no recent heartbeats after the replica slept, and no responses in the first moments
            // of a range. Then a replica counts as live if its node responds.
            let slept = self.slept_within(period) || instance.built.elapsed() < period;
            let node_responds = |id: ReplicaId| {
                let host = status.descriptor.replica(id);
                host.is_some_and(|host| self.ctx.liveness.is_responding(host.node))
            };
            let heard = current.silences().filter(|(id, silence)| {
                *id == self.id
                    || silence.is_some_and(|silence| silence < period)
                    || (slept && node_responds(*id))
            });
            status.live_replicas = heard.map(|(id, _)| id).collect();
            if !status.live_replicas.contains(&self.id) {
                status.live_replicas.push(self.id);
            }
            let purged = status.first_log_index.saturating_sub(1).min(status.last_log_index);
            let needed = purged.max(status.last_log_index.saturating_sub(LAG_MAX));
            let voters = status.descriptor.voters().map(|voter| voter.id);
            status.catching_up = voters
                .filter(|id| *id != self.id && status.live_replicas.contains(id))
                .filter(|id| current.matched_index(*id) < Some(needed))
                .collect();
        }
        status
    }
}
