//! Heartbeats: reports to the meta service, and the settings and instructions that it returns.
//!
//! A change of a range triggers a heartbeat at once; `reports` and `loads` decide what it reports.

use crate::NodeError;
use crate::activity::{ActivityMeter, stuck_job};
use crate::catalog::CatalogCopy;
use crate::disk::Disk;
use crate::high_water::HighWaterRecord;
use crate::loads::{LoadReporter, Measured};
use crate::meta_backup::MetaBackup;
use crate::policy::PolicyRecord;
use crate::postgres::PostgresHost;
use crate::redis::FrontEnd;
use crate::registration::{StartRecord, is_final};
use crate::reports::{Collected, ReportTracker, ReportedChanges};
use crate::request_meter::RequestMeter;
use crate::request_rates::RateMeter;
use isotherm_admission::AdmissionController;
use isotherm_client::Client;
use isotherm_gateway::{Declarations, RunningQueries};
use isotherm_net::Policy;
use isotherm_proto::WireError;
use isotherm_proto::internal::error::Code;
use isotherm_proto::internal::{
    ColumnMemory, HeartbeatRequest, HeartbeatResponse, RegisterNodeRequest, TransactionWaits,
};
use isotherm_rangestore::{RangeWaits, Store, StoreError};
use isotherm_storage::{KnownPeer, LogEngine, RocksLog};
use isotherm_telemetry::resident_bytes;
use isotherm_transport::{Incarnations, MetaLink, Peers};
use isotherm_types::limits::{DAMAGED_RANGES_MAX, WAITING_RANGES_MAX};
use isotherm_types::settings::{
    HISTORY_BEGINS, RANGE_HIBERNATE_AFTER, READ_CONFIRM, ReadConfirm, SPLIT_HOT_CORES,
};
use isotherm_types::{
    ClusterId, ClusterVersion, Incarnation, NodeId, RangeDescriptor, RangeId, Timestamp,
};
use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const FIRST_INTERVAL: Duration = Duration::from_millis(200);
const TIMEOUT: Duration = Duration::from_secs(2);
/// Longest interval between heartbeats while a range is hot.
const HOT_INTERVAL: Duration = Duration::from_millis(250);
/// Changes within this time are reported together.
const GATHER: Duration = Duration::from_millis(5);
/// Interval before the next heartbeat when the reports did not fit into one.
const MORE_INTERVAL: Duration = Duration::from_millis(50);

/// The task that sends heartbeats.
pub struct HeartbeatTask {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub incarnation: Incarnation,
    pub incarnations: Incarnations,
    pub start_record: Arc<StartRecord>,
    pub policy: PolicyRecord,
    pub address: String,
    pub registration: RegisterNodeRequest,
    pub high_water: HighWaterRecord,
    pub meta_backup: Arc<MetaBackup>,
    pub store: Arc<Store>,
    pub log: Arc<RocksLog>,
    pub meta: Arc<MetaLink>,
    pub peers: Peers,
    /// The client of the gRPC and PostgreSQL ports.
    pub client: Client,
    pub redis: Arc<FrontEnd>,
    pub postgres: Arc<PostgresHost>,
    pub disk: Arc<Disk>,
    pub requests: Arc<RequestMeter>,
    pub admission: Arc<AdmissionController>,
    pub running: RunningQueries,
    pub declarations: Declarations,
    pub state: Arc<HeartbeatState>,
}

/// State of the heartbeats that the health checks and the shutdown share.
#[derive(Debug, Default)]
pub struct HeartbeatState {
    /// Number of the newest seed order that was carried out.
    pub seeded: AtomicU64,
    /// Whether the last heartbeat succeeded.
    pub connected: AtomicBool,
    /// Whether the meta service has no (more) ranges to seed on this node.
    pub complete: AtomicBool,
    /// The meta leader does not know all ranges of this node: the next heartbeat reports all of them.
    pub report_all: AtomicBool,
    /// The process is shutting down.
    pub draining: AtomicBool,
}

impl HeartbeatTask {
    /// Sends heartbeats until `stop`, or until the meta service refuses this node for good: the node then
    /// belongs to another cluster, or a newer start has replaced this one, and it must not continue.
    pub async fn run(self, stop: CancellationToken) -> Result<(), NodeError> {
        let mut reports = ReportTracker::new(&self.store);
        let mut interval = FIRST_INTERVAL;
        let mut count = 0;
        let mut loads = LoadReporter::default();
        let mut catalog = CatalogCopy::default();
        let mut activity =
            ActivityMeter::new(self.requests.clone(), self.admission.clone(), self.running.clone());
        let mut rates = RateMeter::new(Instant::now());
        loop {
            if self.state.report_all.swap(false, Ordering::AcqRel) {
                reports.forget();
                loads.forget_reports();
            }
            let measured = loads.measure(&self.store).await;
            let begun = Instant::now();
            match stop
                .run_until_cancelled(self.send(
                    count,
                    &measured,
                    &reports,
                    &mut catalog,
                    &mut activity,
                    &mut rates,
                ))
                .await
            {
                None => return Ok(()),
                Some(Ok((wanted, changes))) => {
                    interval = if measured.is_hot { wanted.min(HOT_INTERVAL) } else { wanted };
                    loads.acknowledge(measured, Instant::now());
                    loads.note_sizes(&changes.sizes);
                    if !self.state.connected.swap(true, Ordering::AcqRel) {
                        tracing::info!("connected to the meta service");
                    }
                    reports.acknowledge(changes);
                }
                Some(Err(error)) if is_final(&error) => {
                    return Err(NodeError::Refused(error.0.message.clone()));
                }
                Some(Err(error)) => {
                    self.note_failure(&error);
                    // Open connections end only when their token leaves the policy.
                    Policy::drop_expired();
                    // A new meta leader starts without any reports.
                    reports.forget();
                    loads.forget_reports();
                    if stop.run_until_cancelled(tokio::time::sleep(FIRST_INTERVAL)).await.is_none()
                    {
                        return Ok(());
                    }
                }
            }
            let took = begun.elapsed().min(FIRST_INTERVAL);
            count += 1;
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                // With thousands of changes a heartbeat takes long: limit the share of time spent on it.
                () = reports.changed() => tokio::time::sleep(GATHER.max(took * 4)).await,
                () = tokio::time::sleep(interval) => {}
            }
            reports.skip_events();
        }
    }

    fn note_failure(&self, error: &WireError) {
        if self.state.connected.swap(false, Ordering::AcqRel) {
            tracing::warn!(error = %error, "the meta service does not respond to heartbeats");
        } else {
            tracing::debug!(error = %error, "heartbeat failed");
        }
        self.meta.forget_leader();
    }

    /// Sends heartbeat number `count`, and applies the response. Returns the interval before the next one, and
    /// what was acknowledged.
    async fn send(
        &self,
        count: u64,
        measured: &Measured,
        reports: &ReportTracker,
        catalog: &mut CatalogCopy,
        activity: &mut ActivityMeter,
        rates: &mut RateMeter,
    ) -> Result<(Duration, ReportedChanges), WireError> {
        let Collected { replicas, leaders, reports, has_more, mut changes } =
            reports.collect(&self.store, count).await;
        let (space, waits) = (self.disk.space(), self.store.transaction_waits());
        let repairs = self.store.repairs();
        // The memory of the machine would make two simulations differ.
        let memory_bytes = (!isotherm_task::is_simulated()).then(resident_bytes).flatten();
        let activity = activity.take(&self.store, &self.log, &waits);
        let entered = self.client.requests_sent() + self.redis.commands_answered();
        let columns = self.store.column_memory();
        let request = HeartbeatRequest {
            node_id: self.node.get(),
            incarnation: self.incarnation.get(),
            address: self.address.clone(),
            reports,
            replicas,
            leaders,
            disk_total_bytes: space.total_bytes,
            disk_free_bytes: space.free_bytes,
            data_dir_bytes: self.disk.used_bytes(),
            disk_growth_bytes_per_second: self.disk.growth_bytes_per_second(),
            certificate_until: isotherm_net::valid_until_secs(),
            damaged_files: repairs.damaged_files,
            repair_waits: repairs.is_waiting,
            read_only: self.disk.is_full(),
            draining: self.state.draining.load(Ordering::Acquire),
            seeded: self.state.seeded.load(Ordering::Acquire),
            load: measured.cores,
            loads: measured.loads.clone(),
            capacity_cores: measured.capacity_cores,
            machine: measured.machine.map(Into::into),
            quota: measured.quota.map(Into::into),
            gone: changes.gone.iter().map(|range| range.get()).collect(),
            supports_version: ClusterVersion::newest().to_wire(),
            replicas_behind: self.store.replicas_behind(),
            knows_version: self.store.cluster_version().to_wire(),
            cluster_id: self.cluster.get(),
            catalog_digest: catalog.digest.clone(),
            copy_revision: Some(catalog.revision),
            damaged_ranges: self.damaged_ranges(),
            activity: Some((&activity).into()),
            requests: Some(rates.measure(entered, activity.writes.timed().count, Instant::now())),
            columns: Some(ColumnMemory {
                used_bytes: columns.used_bytes,
                limit_bytes: columns.limit_bytes,
                is_short: columns.is_short,
            }),
            stuck_job: stuck_job(self.store.pacer()),
            memory_bytes: memory_bytes.unwrap_or(0),
            log_waiting_ms: self.log.waiting().as_millis() as u64,
            health: Some((&self.store.health()).into()),
            waits: Self::longest_waits(waits),
            scripts_refused: self.redis.scripts_refused(),
            log_synced: self.log.synced_group(),
            high_water: Some(self.high_water.get().into()),
            registration: (!self.state.connected.load(Ordering::Acquire))
                .then(|| self.registration.clone()),
        };
        let response = self.exchange(request).await?;
        self.meta_backup.note_served();
        self.high_water.raise(response.high_water.unwrap_or_default().into());
        self.learn(&response, catalog).await;
        self.destroy_removed(response.removed);
        if let Err(error) = self.store.raise_safe_point(Timestamp(response.safe_point)).await {
            tracing::error!(%error, "raising the safe point failed: old versions are kept");
        }
        // With `has_more`, the reports that the meta service misses may be those that are still to be sent.
        if response.report_all && !has_more {
            changes.forget_ranges();
            self.state.report_all.store(true, Ordering::Release);
        }
        self.seed(response.seed, response.seed_number).await;
        let wanted = Duration::from_millis(response.heartbeat_ms.clamp(50, 5000));
        Ok((if has_more { MORE_INTERVAL } else { wanted }, changes))
    }

    /// Sends a request to the leader of the meta service.
    async fn exchange(&self, request: HeartbeatRequest) -> Result<HeartbeatResponse, WireError> {
        let mut leader = self.meta.leader().await?;
        let generation = self.meta.generation().number();
        let response = tokio::time::timeout(TIMEOUT, leader.heartbeat(request)).await;
        let unavailable = |why: String| WireError::new(Code::Unavailable, why);
        let mut response = response
            .map_err(|_| unavailable("no response in time".to_owned()))?
            .map_err(|status| unavailable(status.message().to_owned()))?
            .into_inner();
        // A recovery may have reached this node while the request was under way.
        self.meta.generation().admit(generation).map_err(unavailable)?;
        self.meta.check(response.error.take())?;
        self.meta.learn_members(response.member_table.clone().unwrap_or_default());
        response.nodes.iter().for_each(|node| self.meta.note_node(NodeId(node.id), &node.address));
        Ok(response)
    }

    /// Learns the other nodes, the settings and the version of the cluster.
    async fn learn(&self, response: &HeartbeatResponse, catalog: &mut CatalogCopy) {
        let has_changed = catalog.learn(response);
        // Without a digest, the cluster has no catalog yet.
        if (response.catalog.is_some() || catalog.digest.is_empty())
            && !self.declarations.learn(&catalog.tables)
        {
            // An idle node would otherwise get no timestamp, which brings the tables.
            let client = self.client.clone();
            isotherm_task::spawn(async move { client.timestamp().await });
        }
        // Before the policy: what this node has begun to refuse stays refused after a recovery.
        if let Some(copy) = catalog.complete_copy(response) {
            self.meta_backup.offer(copy);
        }
        self.policy.update(&catalog.policy, has_changed).await;
        let version = ClusterVersion::from_wire(response.cluster_version);
        // Recorded before it is used: a start without the meta service checks whether the software supports
        // this version.
        self.learn_peers(&response.nodes, version).await;
        let version = self.start_record.prepare(version).await;
        // Nodes that are not in the list were removed for good: their connections are closed.
        let nodes = response.nodes.iter().map(|node| NodeId(node.id)).collect();
        self.peers.keep_only(&nodes);
        self.store.learn_nodes(&nodes);
        self.apply_settings(&response.settings, catalog);
        self.store.set_cluster_version(version);
        // A new cluster gets its settings with its first ranges. Until then it is starting.
        if response.seed_number > 0 {
            self.redis.learn(&response.settings);
        }
    }

    /// Applies the settings that concern nodes. Values that this version cannot parse are ignored.
    fn apply_settings(&self, settings: &HashMap<String, String>, catalog: &CatalogCopy) {
        self.store.set_read_quorum(READ_CONFIRM.get(settings) == ReadConfirm::Quorum);
        self.running.learn(settings);
        self.postgres.note_heartbeat();
        self.store.note_history_beginning(Timestamp(HISTORY_BEGINS.get(settings)));
        if let Some(cores) = SPLIT_HOT_CORES.get(settings).or(SPLIT_HOT_CORES.default_value()) {
            self.store.set_hot_cores(cores);
        }
        if let Some(idle) = RANGE_HIBERNATE_AFTER.given(settings) {
            self.store.set_hibernate_after(idle);
        }
        // In the order of their names, so that the same definitions are recognized.
        let parsed = catalog.indexes.values().filter_map(|definition| definition.parse().ok());
        self.store.set_indexes(parsed.map(Arc::new).collect());
    }

    fn longest_waits(mut ranges: Vec<RangeWaits>) -> Vec<TransactionWaits> {
        ranges.retain(|waits| waits.intents > 0);
        ranges.sort_by_key(|waits| Reverse(waits.oldest_ms));
        let message = |waits: RangeWaits| TransactionWaits {
            range_id: waits.range.get(),
            intents: waits.intents,
            longest_queue: waits.longest_queue,
            waiting_writes: waits.parked_writes,
            waiting_reads: waits.waiting_reads,
            oldest_ms: waits.oldest_ms,
            key: waits.key,
            home: waits.primary,
            ..TransactionWaits::default()
        };
        ranges.into_iter().take(WAITING_RANGES_MAX).map(message).collect()
    }

    fn damaged_ranges(&self) -> Vec<u64> {
        let damaged = self.store.damaged_ranges().into_iter();
        damaged.map(RangeId::get).take(DAMAGED_RANGES_MAX).collect()
    }

    /// Updates the addresses and incarnations of the other nodes, in memory and in the start record.
    async fn learn_peers(
        &self,
        nodes: &[isotherm_proto::internal::NodeAddress],
        version: ClusterVersion,
    ) {
        let mut known = Vec::with_capacity(nodes.len());
        for node in nodes.iter().filter(|node| node.id != self.node.get()) {
            let (id, incarnation) = (NodeId(node.id), Incarnation(node.incarnation));
            self.peers.set_address(id, &node.address);
            self.incarnations.learn(id, incarnation);
            known.push(KnownPeer { node: id, address: node.address.clone(), incarnation });
        }
        self.start_record.update(self.incarnation, version, known).await;
    }

    /// Destroys replicas that the descriptors in the map of the meta service no longer contain, if those
    /// descriptors are newer than the replicas.
    fn destroy_removed(&self, removed: Vec<isotherm_proto::internal::Descriptor>) {
        let removed: Result<Vec<RangeDescriptor>, _> =
            removed.into_iter().map(TryInto::try_into).collect();
        match removed {
            Ok(removed) => self.store.take_newer(removed),
            Err(error) => {
                tracing::error!(%error, "unknown format of removed replicas: update this node");
            }
        }
    }

    /// Creates the replicas that the cluster bootstrap placed on this node.
    async fn seed(&self, descriptors: Vec<isotherm_proto::internal::Descriptor>, number: u64) {
        if number == 0 {
            // The bootstrap waits for more nodes.
            return;
        }
        if number <= self.state.seeded.load(Ordering::Acquire) || descriptors.is_empty() {
            self.state.seeded.fetch_max(number, Ordering::AcqRel);
            self.state.complete.store(true, Ordering::Release);
            return;
        }
        self.state.complete.store(false, Ordering::Release);
        let descriptors: Result<Vec<RangeDescriptor>, _> =
            descriptors.into_iter().map(TryInto::try_into).collect();
        let seeded = match descriptors {
            Ok(descriptors) => match self.store.seed(&descriptors).await {
                // Its leader creates that replica. The request stays open, in case the range needs this node to elect one.
                Err(StoreError::Overlap(overlap)) => {
                    return tracing::info!(%overlap, "a first range has changed before this node got it");
                }
                seeded => seeded.map_err(|e| e.to_string()),
            },
            Err(error) => Err(error.to_string()),
        };
        match seeded {
            Ok(()) => self.state.seeded.store(number, Ordering::Release),
            Err(error) => tracing::error!(error, "seeding the bootstrap ranges failed"),
        }
    }
}
