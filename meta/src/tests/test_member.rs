//! Members in one process.

#![allow(clippy::unwrap_used)]
use crate::member::{DiskWatch, Meta};
use crate::oracle::Oracle;
use crate::parts::{Connectors, Parts};
use crate::process::{Leader, close_log};
use crate::service::{GrpcMembers, GrpcNodes, Service};
use crate::state::{Command, Founding, MetaState};
use isotherm_local_net::Net;
use isotherm_raft::{Group, GroupOptions, MemberRole};
use isotherm_storage::{LogEngine, LogOptions, RocksLog};
use isotherm_task::TaskTracker;
use isotherm_transport::{Incarnations, Peers, PeersOptions};
use isotherm_types::{NodeId, RaftTiming};
use parking_lot::{RwLock, RwLockReadGuard};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Waits until `condition` holds. Panics with `what` after [`TIMEOUT`].
pub(super) async fn eventually(what: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "not within {TIMEOUT:?}: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// A member without servers.
pub(super) struct TestMember {
    pub parts: Parts,
    pub service: Service,
    pub group: Arc<Group<MetaState>>,
    log: Arc<dyn LogEngine>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl TestMember {
    /// Opens member `me` of `members` members with its log in `dir`.
    pub(super) async fn open(
        net: &Arc<Net>,
        me: u64,
        members: u64,
        dir: &Path,
        configured: Founding,
    ) -> Self {
        Self::open_after(net, me, members, dir, configured, Vec::new()).await
    }

    /// Opens a single member after appending `earlier` to its log, as another release has left it.
    pub(super) async fn open_after(
        net: &Arc<Net>,
        me: u64,
        members: u64,
        dir: &Path,
        configured: Founding,
        earlier: Vec<Command>,
    ) -> Self {
        let me = NodeId(me);
        let log: Arc<dyn LogEngine> = Arc::new(RocksLog::open(dir, LogOptions::default()).unwrap());
        let sender = net.sender(me);
        let (timing, role) = (RaftTiming::META, MemberRole::Votes);
        let options = GroupOptions { member: me, timing, snapshot_every: 50, role };
        let state = Arc::new(RwLock::new(MetaState::default()));
        let group = Group::open(options, log.clone(), state, sender).await.unwrap();
        net.attach(me, group.clone());
        let members: Vec<_> = (1..=members).map(NodeId).collect();
        if me == NodeId(1) {
            group.initialize(&members).await.unwrap();
        }
        for command in earlier {
            eventually("the member leads", || group.leadership().borrow().is_leader).await;
            group.propose(command.encode().into(), None).await.unwrap();
        }
        let (tasks, stop) = (TaskTracker::new(), CancellationToken::new());
        let oracle = Oracle::start(me, group.clone(), &tasks, stop.clone());
        let (cluster, incarnations) = (Arc::default(), Incarnations::default());
        let peers = Peers::new(PeersOptions { cluster, from: me, incarnations });
        let members = members.into_iter().map(|id| (id, format!("meta:{}", id.get()))).collect();
        let meta = Arc::new(Meta::new(me, members, group.clone(), Arc::default()));
        let disk = Arc::new(DiskWatch::new(group.clone()));
        let (members, nodes) = (Arc::new(GrpcMembers), Arc::new(GrpcNodes(meta.clone())));
        let connections = Connectors { peers, members, history: Arc::new(GrpcMembers), nodes };
        let parts = Parts::new(meta, oracle, disk, connections, None);
        let lead = Leader::new(parts.clone(), configured, false).run(stop.clone());
        tasks.spawn(isotherm_task::until("meta leader", stop.clone(), lead));
        let service = Service::new(parts.clone(), stop.clone());
        Self { parts, service, group, log, tasks, stop }
    }

    pub(super) fn id(&self) -> NodeId {
        self.parts.meta.me()
    }

    /// Whether the member leads and serves requests.
    pub(super) fn leads(&self) -> bool {
        self.parts.meta.leading().is_ok()
    }

    pub(super) fn state(&self) -> RwLockReadGuard<'_, MetaState> {
        self.parts.meta.state()
    }

    pub(super) async fn close(self) {
        self.stop.cancel();
        self.group.shutdown().await;
        self.tasks.close();
        self.tasks.wait().await;
        drop((self.parts, self.service, self.group));
        close_log(self.log).await;
    }
}
