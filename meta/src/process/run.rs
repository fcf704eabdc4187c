//! The lifecycle of a member: open, serve, transfer leadership, close.

use super::follow_members::follow_members;
use super::generation_watch;
use super::health::MemberHealth;
use super::join::{check_members, check_releases, join_group};
use super::leader::Leader;
use super::own_members::OwnMembers;
use super::policy::follow_rights;
use super::removal::successors_of_removed;
use super::storage::{Storage, blocking, close_log};
use crate::config::MetaConfig;
use crate::error::MetaError;
use crate::member::{DiskWatch, MemberClient, Meta, VoterReadmission, initial_role};
use crate::oracle::Oracle;
use crate::parts::{Connectors, Parts};
use crate::service::{GrpcMembers, GrpcNodes, GrpcPings, Service, routes};
use crate::state::{Founding, MetaState};
use axum::Router;
use futures::future::{BoxFuture, OptionFuture, join};
use isotherm_raft::{Group, GroupOptions, MemberRole};
use isotherm_raft_transport::{Inbox, Outbox};
use isotherm_storage::{DataDir, Identity, LogEngine};
use isotherm_task::{JoinHandle, TaskTracker, guarded, until};
use isotherm_telemetry::{FileLimit, Health, MetricsHandle, notify_service_manager, serve_http};
use isotherm_transport::{
    Dispatch, Incarnations, Listener, Peers, PeersOptions, bind, raft_server, serve,
};
use isotherm_types::{ClusterId, Incarnation, RaftTiming};
use parking_lot::RwLock;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Entries between two snapshots of the state.
const SNAPSHOT_EVERY: u64 = 5_000;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);
const TASKS_TIMEOUT: Duration = Duration::from_secs(5);
const IDENTITY_POLL: Duration = Duration::from_millis(100);

/// Makes the routes of the console from the addresses of the members: those for users, and those for administrators. The
/// caller provides it, so that this crate does not depend on the gateway and on SQL.
pub type ConsoleRoutes = fn(Vec<String>) -> Result<(Router, Router), String>;

/// Runs one member until `stop`, and returns after a clean shutdown. Boxed, so that crates which await it do not compile all
/// of it again.
pub fn run(
    config: MetaConfig,
    console: ConsoleRoutes,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), MetaError>> {
    Box::pin(async move {
        config.check()?;
        if successors_of_removed(&config.data_dir).is_some() {
            return Err(MetaError::Removed { member: config.member() });
        }
        // The ports are bound first, so that a port in use is reported before the group starts.
        let (grpc, http) = (listen(config.listen)?, listen(config.http_addr())?);
        let (member, joining) = Member::open(&config).await?;
        let ended = member.serve(grpc, http, console, joining, stop).await;
        member.close().await;
        tracing::info!(member = config.id, "meta member stopped");
        ended
    })
}

fn listen(address: SocketAddr) -> Result<Listener, MetaError> {
    bind(address).map_err(|source| MetaError::Listen { address, source })
}

/// The task that makes a member part of the group, if its data directory is empty.
type Joining = Option<JoinHandle<Result<(), MetaError>>>;

/// A running member.
struct Member {
    parts: Parts,
    group: Arc<Group<MetaState>>,
    peers: Peers,
    dir: Arc<DataDir>,
    log: Arc<dyn LogEngine>,
    /// Cluster id that the transport sends; 0 until it is known.
    cluster: Arc<AtomicU64>,
    /// Members have no incarnations: the transport sends their generation in that place.
    generation: Incarnations,
    tasks: TaskTracker,
    /// Ends the tasks.
    work: CancellationToken,
    /// Ends the servers.
    servers: CancellationToken,
}

/// Links to the other members. `cluster`: the id that they send.
fn connect(config: &MetaConfig, cluster: Arc<AtomicU64>, incarnations: Incarnations) -> Peers {
    let me = config.member();
    let peers = Peers::new(PeersOptions { cluster, from: me, incarnations });
    for (id, address) in config.members().iter().filter(|(id, _)| *id != me) {
        peers.set_address(*id, address);
    }
    peers
}

impl Member {
    async fn open(config: &MetaConfig) -> Result<(Self, Joining), MetaError> {
        // Before any task starts: a gauge that is set earlier is lost.
        MetricsHandle::install();
        let me = config.member();
        let Storage { dir, log, is_new } = Storage::open(config).await?;
        let known = dir.identity().map_or(0, |identity| identity.cluster.get());
        let cluster = Arc::new(AtomicU64::new(known));
        let (tasks, work) = (TaskTracker::new(), CancellationToken::new());
        let generation = Incarnations::default();
        let peers = connect(config, cluster.clone(), generation.clone());
        let role = initial_role(&*log, is_new)
            .map_err(|source| MetaError::Storage { path: config.data_dir.clone(), source })?;
        let (timing, snapshot_every) = (RaftTiming::META, SNAPSHOT_EVERY);
        let options = GroupOptions { member: me, timing, snapshot_every, role };
        let (state, sender) = (Arc::new(RwLock::default()), Arc::new(Outbox(peers.clone())));
        let group = Group::open(options, log.clone(), state, sender).await?;
        let members = config.members();
        let ids: Vec<_> = members.iter().map(|(id, _)| *id).collect();
        let client: Arc<dyn MemberClient> = Arc::new(GrpcMembers);
        let meta = Arc::new(Meta::new(me, members, group.clone(), cluster.clone()));
        // At once: former members with the same ids would accept messages without it.
        generation.set_own(Incarnation(meta.generation()));
        let checked = check_members(&meta, &*log, &*client, &ids).await;
        if let Err(error) = checked {
            group.shutdown().await;
            drop((meta, group));
            close_log(log).await;
            return Err(error);
        }
        let joining = (role != MemberRole::Votes).then(|| {
            let (group, log, client) = (group.clone(), log.clone(), client.clone());
            let readmission = VoterReadmission { group, log, meta: meta.clone(), client };
            let join = join_group(readmission, ids, me, work.clone());
            tasks.spawn(guarded("readmission to the meta group", join))
        });
        let oracle = Oracle::start(me, group.clone(), &tasks, work.clone());
        let disk = Arc::new(DiskWatch::new(group.clone()));
        let (history, nodes) = (Arc::new(GrpcMembers), Arc::new(GrpcNodes(meta.clone())));
        let connections = Connectors { peers: peers.clone(), members: client, history, nodes };
        let parts = Parts::new(meta, oracle, disk, connections, config.zone.clone());
        let servers = CancellationToken::new();
        let member =
            Self { parts, group, peers, dir, log, cluster, generation, tasks, work, servers };
        member.spawn_tasks(config);
        Ok((member, joining))
    }

    /// Starts the tasks that last until shutdown.
    fn spawn_tasks(&self, config: &MetaConfig) {
        let (tasks, work) = (&self.tasks, &self.work);
        let founding = Founding {
            nodes: config.bootstrap.nodes,
            ranges: config.bootstrap.ranges,
            replicas: config.bootstrap.replicas,
        };
        let lead = Leader::new(self.parts.clone(), founding, config.bootstrap.is_automatic)
            .run(work.clone());
        tasks.spawn(until("meta leader", work.clone(), lead));
        let following = follow_rights(self.parts.meta.clone(), self.group.clone(), work.clone());
        tasks.spawn(until("rights of users", work.clone(), following));
        let (recorder, dir, stop) = (self.parts.recorder.clone(), self.dir.clone(), work.clone());
        let recording = async move { recorder.run(dir, stop).await };
        tasks.spawn(until("load history", work.clone(), recording));
        let (disk, path, stop) =
            (self.parts.disk.clone(), self.dir.path().to_owned(), work.clone());
        let reserve = config.disk_reserve_bytes;
        let watch = async move { disk.run(path, reserve, stop).await };
        tasks.spawn(until("disk watch", work.clone(), watch));
        let (roster, stop) = (self.parts.roster.clone(), work.clone());
        let watch = async move {
            stop.run_until_cancelled(roster.run()).await;
        };
        tasks.spawn(until("zones of members", work.clone(), watch));
        let (clocks, stop) = (self.parts.clocks.clone(), work.clone());
        let watch = async move {
            stop.run_until_cancelled(clocks.run()).await;
        };
        tasks.spawn(until("clock watch", work.clone(), watch));
        let (group, stop, limit) = (self.group.clone(), work.clone(), config.disk_stall_limit());
        let watch = async move {
            stop.run_until_cancelled(group.watch_disk(limit)).await;
        };
        tasks.spawn(until("watch of syncs", work.clone(), watch));
        let (group, links, log, stop) =
            (self.group.clone(), self.parts.links.clone(), self.log.clone(), work.clone());
        let watch = async move {
            let both = join(links.run(GrpcPings::default()), group.detector().measure(log));
            stop.run_until_cancelled(both).await;
        };
        tasks.spawn(until("failure detector", work.clone(), watch));
    }

    /// Serves until `stop`, or until a server fails.
    async fn serve(
        &self,
        grpc: Listener,
        http: Listener,
        console: ConsoleRoutes,
        joining: Joining,
        stop: CancellationToken,
    ) -> Result<(), MetaError> {
        generation_watch::check_at_start(&self.parts).await?;
        let members = self.parts.meta.member_table().addresses.into_values();
        let console =
            console(members.collect()).map_err(|why| MetaError::Server { what: "console", why })?;
        let connections_max = FileLimit::now().connections_max();
        let served = serve(grpc, self.routes()?, connections_max, self.servers.clone());
        let mut grpc = isotherm_task::spawn(served);
        let health = Arc::new(MemberHealth(self.parts.meta.clone()));
        let notifier = notify_service_manager(health.clone(), self.work.clone());
        let notifier = isotherm_task::spawn(until("service manager", self.work.clone(), notifier));
        let servers = self.servers.clone();
        let metrics = MetricsHandle::install();
        let mut http = isotherm_task::spawn(serve_http(http, health, metrics, console, servers));
        let removed =
            follow_members(&self.parts.meta, &*self.parts.members, &self.peers, self.dir.path());
        let ended = tokio::select! {
            () = stop.cancelled() => Ok(()),
            ended = &mut grpc => Err(server_ended("gRPC", ended)),
            ended = &mut http => Err(server_ended("HTTP", ended)),
            error = removed => Err(error),
            Err(error) = generation_watch::watch(&self.parts) => Err(error),
            error = generation_watch::check_after_pauses(&self.parts) => Err(error),
            Err(error) = check_releases(&self.parts.meta, &*self.parts.members) => Err(error),
            Err(error) = self.remember_cluster() => Err(error),
            Some(Ok(Err(error))) = OptionFuture::from(joining) => Err(error),
        };
        // The tasks end first. Then leadership is transferred, while the transport still works.
        self.work.cancel();
        let transferred = self.group.transfer_away();
        if tokio::time::timeout(TRANSFER_TIMEOUT, transferred).await.is_err() {
            tracing::warn!("leadership was not transferred in time");
        }
        let _ = notifier.await;
        self.servers.cancel();
        finish(grpc).await;
        finish(http).await;
        ended
    }

    fn routes(&self) -> Result<Dispatch, MetaError> {
        let service = Service::new(self.parts.clone(), self.work.clone());
        let health = MemberHealth(self.parts.meta.clone());
        let mut routes = routes(service, move || health.ready().is_ok(), self.servers.clone())?;
        let frames = Inbox::default();
        frames.open(self.group.clone());
        let frames = OwnMembers::new(frames, self.parts.meta.clone(), Arc::new(GrpcMembers));
        let (cluster, me) = (self.cluster.clone(), self.parts.meta.me());
        let (incarnations, servers) = (Incarnations::default(), self.servers.clone());
        routes.add_service(raft_server(Arc::new(frames), cluster, me, incarnations, servers));
        let meta = self.parts.meta.clone();
        Ok(Dispatch::from(routes.routes()).only_for(move || meta.recipient(me)))
    }

    /// Writes the cluster id into the data directory once the group knows it. Returns only with an
    /// error.
    async fn remember_cluster(&self) -> Result<(), MetaError> {
        let cluster = loop {
            if let Some(cluster) = self.parts.meta.state().cluster() {
                break cluster;
            }
            tokio::time::sleep(IDENTITY_POLL).await;
        };
        self.generation.set_own(Incarnation(self.parts.meta.generation()));
        match self.dir.identity() {
            Some(identity) if identity.cluster != cluster => {
                let path = self.dir.path().to_owned();
                let found = identity.cluster;
                return Err(MetaError::OtherCluster { path, found, ours: cluster });
            }
            Some(_) => {}
            None => self.write_identity(cluster).await?,
        }
        self.cluster.store(cluster.get(), Ordering::Release);
        std::future::pending().await
    }

    async fn write_identity(&self, cluster: ClusterId) -> Result<(), MetaError> {
        let identity = Identity { cluster, node: self.parts.meta.me(), timing: RaftTiming::META };
        let (dir, path) = (self.dir.clone(), self.dir.path().to_owned());
        blocking(move || dir.set_identity(identity))
            .await
            .map_err(|source| MetaError::Storage { path, source })
    }

    /// Ends the tasks and the group, and closes the log.
    async fn close(self) {
        self.work.cancel();
        self.servers.cancel();
        self.group.shutdown().await;
        self.tasks.close();
        if tokio::time::timeout(TASKS_TIMEOUT, self.tasks.wait()).await.is_err() {
            tracing::warn!("some tasks of the meta member did not end in time");
        }
        drop((self.parts, self.group));
        close_log(self.log).await;
    }
}

fn server_ended<E: std::fmt::Display>(
    what: &'static str,
    ended: Result<Result<(), E>, tokio::task::JoinError>,
) -> MetaError {
    let why = match ended {
        Ok(Ok(())) => "it ended without being stopped".to_owned(),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    MetaError::Server { what, why }
}

/// Waits for a server that is stopping. One that ended before may have been awaited already: skip it.
async fn finish<T: Send + 'static>(server: JoinHandle<T>) {
    if !server.is_finished()
        && let Err(error) = server.await
    {
        tracing::warn!(%error, "a server did not end cleanly");
    }
}
