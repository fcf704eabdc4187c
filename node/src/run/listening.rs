//! The third stage: the gRPC server runs, the replicas do not yet.

use super::blocking;
use super::process::Process;
use super::running::Running;
use super::server::Server;
use crate::NodeError;
use crate::damage;
use crate::disk::{self, Disk};
use crate::heartbeat::HeartbeatTask;
use crate::log_check::record_start;
use crate::oracle::OracleStream;
use crate::policy::PolicyRecord;
use crate::port::Port;
use crate::registration::{NodeStart, Registrar, Registration};
use isotherm_raft_transport::Outbox;
use isotherm_rangestore::{Store, StoreOptions, StoreTuning};
use isotherm_storage::{DataEngine, DataOptions, Identity, LogEngine, NodeFormat};
use isotherm_task::{guarded, until};
use isotherm_transport::{Peers, exclusion_of};
use isotherm_types::Incarnation;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How long a start without the meta service waits for the other nodes.
const PEERS_TIMEOUT: Duration = Duration::from_secs(2);

/// A node that responds "starting" to the requests of others.
pub struct Listening {
    pub server: Server,
    pub ports: Vec<Port>,
    pub registrar: Registrar,
    pub start: NodeStart,
    pub process: Process,
}

impl Listening {
    /// Opens the data, starts the replicas, and then the tasks that need them: disk watch and heartbeats.
    pub async fn start_replicas(self) -> Result<Running, NodeError> {
        let Process { dir, health, log, meta, servers, .. } = &self.process;
        let (is_registered, services) = (self.start.is_registered, &self.server.services);
        let Registration { identity, incarnation } = self.start.registration;
        // Excluded nodes that start together have the quorums of their former ranges.
        if !is_registered && services.peers.is_excluded(PEERS_TIMEOUT).await {
            servers.cancel();
            return Err(NodeError::Refused(exclusion_of(identity.node)));
        }
        let high_water = self.registrar.high_water.clone();
        let oracle = OracleStream::start(
            meta.clone(),
            identity,
            high_water.clone(),
            services.declarations.clone(),
            is_registered,
            servers.clone(),
        );
        let opened = open_store(&self.process, identity, &services.peers, oracle.clone()).await;
        let store = opened.map_err(|error| damage::mark_if_damage(dir, error))?;
        damage::clear(dir)?;
        start_evacuation(store.clone(), servers.clone());
        watch_pauses(store.clone(), services.peers.clone(), servers.clone());
        let registered = Arc::new(OnceLock::new());
        if is_registered {
            let _ = registered.set(incarnation);
        }
        let _ = health.store.set(store.clone());
        services.open(&self.process, identity, &store, oracle, registered.clone());
        let disk = watch_disk(&self.process, &store);
        let heartbeat = HeartbeatTask {
            cluster: identity.cluster,
            node: identity.node,
            incarnation,
            incarnations: services.incarnations.clone(),
            policy: PolicyRecord::new(self.process.dir.clone()),
            start_record: self.registrar.start_record.clone(),
            address: self.process.address.clone(),
            registration: self.registrar.request(),
            meta_backup: self.registrar.meta_backup.clone(),
            high_water,
            store: store.clone(),
            log: log.clone(),
            meta: meta.clone(),
            peers: services.peers.clone(),
            client: services.client.clone(),
            redis: services.redis.clone(),
            postgres: services.postgres_host.clone(),
            disk,
            admission: services.admission.clone(),
            requests: services.requests.clone(),
            running: services.running.clone(),
            declarations: services.declarations.clone(),
            state: health.state.clone(),
        };
        let reporting = report(heartbeat, self.registrar, registered, servers.clone());
        // Not `until`: the task may end early, when the meta service refuses the node.
        let reporting = isotherm_task::spawn(guarded("heartbeats", reporting));
        Ok(Running {
            reporting,
            store,
            server: self.server,
            ports: self.ports,
            process: self.process,
        })
    }
}

/// Starts the task that transfers leaderships away while this node refuses writes.
fn start_evacuation(store: Arc<Store>, stop: CancellationToken) {
    isotherm_task::spawn(until("evacuation", stop.clone(), async move {
        stop.run_until_cancelled(store.admin().evacuate_while_writes_are_refused()).await
    }));
}

/// Starts the task that asks the other nodes after each pause. Their refusal ends the node, and the task.
fn watch_pauses(store: Arc<Store>, peers: Peers, stop: CancellationToken) {
    isotherm_task::spawn(guarded("pause watch", async move {
        let ask =
            || async { if peers.is_excluded(PEERS_TIMEOUT).await { Err(()) } else { Ok(()) } };
        stop.run_until_cancelled(store.pause_gate().watch(ask)).await
    }));
}

/// Starts the disk watch, which measures into the returned value.
fn watch_disk(process: &Process, store: &Arc<Store>) -> Arc<Disk> {
    let (disk, stop) = (Arc::new(Disk::default()), &process.servers);
    let (dir, reserve) = (process.dir.clone(), process.disk_plan.reserve);
    let watch = disk::watch(disk.clone(), store.clone(), dir, reserve, stop.clone());
    isotherm_task::spawn(until("disk watch", stop.clone(), watch));
    // The sizes of real files would make two simulations differ.
    if !isotherm_task::is_simulated() {
        let (disk, dir, stop) = (disk.clone(), process.dir.path().to_owned(), stop.clone());
        isotherm_task::spawn(until("disk usage", stop.clone(), async move {
            stop.run_until_cancelled(disk.watch_usage(&dir)).await
        }));
    }
    let (store, stop) = (store.clone(), stop.clone());
    isotherm_task::spawn(until("reports of disk shortages", stop.clone(), async move {
        stop.run_until_cancelled(store.admin().report_disk_shortages()).await
    }));
    disk
}

/// Sends heartbeats until `stop`. If the node started without the meta service, `registered` is empty, and the
/// node is registered first.
async fn report(
    mut heartbeat: HeartbeatTask,
    registrar: Registrar,
    registered: Arc<OnceLock<Incarnation>>,
    stop: CancellationToken,
) -> Result<(), NodeError> {
    if registered.get().is_none() {
        let late = stop.run_until_cancelled(registrar.register_late()).await;
        let Some(late) = late else { return Ok(()) };
        heartbeat.incarnation = late?.incarnation;
        record_start(&heartbeat.log, heartbeat.incarnation).await?;
        tracing::info!(incarnation = %heartbeat.incarnation, "node registered");
        heartbeat.incarnations.set_own(heartbeat.incarnation);
        let _ = registered.set(heartbeat.incarnation);
    }
    let log = heartbeat.log.clone();
    tokio::select! {
        // Subscribes to the marks and the copy before the first heartbeat changes them.
        biased;
        Err(error) = registrar.high_water.keep_in(&log) => Err(error),
        Err(error) = registrar.meta_backup.keep() => Err(error),
        ended = heartbeat.run(stop) => ended,
    }
}

async fn open_store(
    process: &Process,
    identity: Identity,
    peers: &Peers,
    oracle: OracleStream,
) -> Result<Arc<Store>, NodeError> {
    let Process { config, dir, log, disk_plan, .. } = process;
    let tuning = &config.tuning;
    let data_options = disk_plan.data(tuning.data());
    let dir_of_data = dir.clone();
    let open = move || {
        // Otherwise the first compactions would enlarge the files that they rewrite.
        let uses_zstd = dir_of_data.has_format(NodeFormat::Zstandard)?;
        DataEngine::open(dir_of_data.data_dir(), &DataOptions { uses_zstd, ..data_options })
    };
    let data = blocking(open).await??;
    let options = StoreOptions {
        node: identity.node,
        cluster: identity.cluster,
        timing: identity.timing,
        tuning: StoreTuning { disk_reserve_bytes: disk_plan.reserve, ..tuning.store() },
        pacer: process.pacer.clone(),
    };
    let engine: Arc<dyn LogEngine> = log.clone();
    let sender = Arc::new(Outbox(peers.clone()));
    Ok(Store::open(options, dir, engine, data, sender, Arc::new(oracle)).await?)
}
