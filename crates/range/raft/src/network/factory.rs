//! Creates the connections of a replica to the others of its group.

use super::ack_tracker::{AckTracker, OnLogRegression};
use super::client::{Appends, Network};
use super::pacing::{Pacing, PeerTimes};
use super::snapshot::{DynSnapshotSender, SnapshotSender};
use crate::sender::PeerSender;
use crate::types::{Command, Host, TypeConfig};
use isotherm_types::{RangeId, ReplicaId};
use openraft::network::RaftNetworkFactory;
use std::sync::Arc;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Creates the connections of one replica. Opens no network connection: the sender has one link per node for
/// all groups.
pub struct Factory {
    sender: Arc<dyn PeerSender>,
    range: RangeId,
    replica: ReplicaId,
    snapshots: Arc<dyn DynSnapshotSender>,
    acks: Arc<AckTracker>,
    is_urgent: fn(&Command) -> bool,
    pacing: Arc<Pacing>,
    ended: CancellationToken,
    /// openraft drops the factory when its instance ends.
    _running: DropGuard,
}

impl Factory {
    /// A factory for `replica` of `range`. `snapshots` splits snapshots into chunks. `on_log_regression` is
    /// called with a follower that lacks entries it has acknowledged.
    pub fn new(
        sender: Arc<dyn PeerSender>,
        range: RangeId,
        replica: ReplicaId,
        snapshots: impl SnapshotSender,
        on_log_regression: OnLogRegression,
    ) -> Self {
        let acks = Arc::new(AckTracker::new(on_log_regression));
        let snapshots = Arc::new(snapshots);
        let ended = CancellationToken::new();
        let _running = ended.clone().drop_guard();
        Self {
            sender,
            range,
            replica,
            snapshots,
            acks,
            is_urgent: |_| true,
            pacing: Pacing::new(Arc::default()),
            ended,
            _running,
        }
    }

    /// Followers learn at once only that an `is_urgent` command is committed. They learn it of others with the next entry
    /// or heartbeat, and the slowest followers by `times` also get these entries later (`pacing.rs`).
    pub fn with_urgent_commands(
        self,
        is_urgent: fn(&Command) -> bool,
        times: Arc<PeerTimes>,
    ) -> Self {
        Self { is_urgent, pacing: Pacing::new(times), ..self }
    }

    pub(crate) fn pacing(&self) -> Arc<Pacing> {
        self.pacing.clone()
    }

    fn network(&self, target: u64, host: &Host, appends: Appends) -> Network {
        Network {
            sender: self.sender.clone(),
            range: self.range,
            from: self.replica,
            to: ReplicaId(target),
            node: host.node(),
            appends,
            snapshots: self.snapshots.clone(),
            acks: self.acks.clone(),
            is_urgent: self.is_urgent,
            pacing: self.pacing(),
            ended: self.ended.clone(),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Factory {
    type Network = Network;

    async fn new_client(&mut self, target: u64, host: &Host) -> Network {
        self.network(target, host, Appends::Streamed)
    }

    async fn new_heartbeat_client(&mut self, target: u64, host: &Host) -> Network {
        self.network(target, host, Appends::Called)
    }
}
