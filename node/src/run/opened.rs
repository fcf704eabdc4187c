//! The first stage: ports, data directory and log are open.

use super::blocking;
use super::health::NodeHealth;
use super::process::Process;
use super::registered::Registered;
use crate::damage;
use crate::disk::DiskPlan;
use crate::high_water::HighWaterRecord;
use crate::log_check::{LogPosition, record_start, record_unchecked};
use crate::meta_backup::MetaBackup;
use crate::policy::PolicyRecord;
use crate::registration::{Registrar, Registration, StartRecord};
use crate::{NodeConfig, NodeError};
use isotherm_memory::Pool;
use isotherm_rangestore::distrust_all;
use isotherm_storage::{DataDir, LogOptions, RocksLog};
use isotherm_task::until;
use isotherm_telemetry::{MetricsHandle, build_info, notify_service_manager, serve_http};
use isotherm_transport::{Listener, MetaLink, bind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// A node that has opened its ports, its directory and its log, and responds to health checks.
pub struct Opened {
    process: Process,
    /// The advertised HTTP address.
    http_address: String,
    grpc: Listener,
    grpc_address: SocketAddr,
    redis: Option<Listener>,
    postgres: Option<Listener>,
}

impl Opened {
    /// Opens ports, data directory and log, and starts the HTTP server.
    pub async fn open(mut config: NodeConfig, stop: &CancellationToken) -> Result<Self, NodeError> {
        let metrics = MetricsHandle::install();
        crate::metrics::register();
        let (pools, memory_bytes) = (config.tuning.memory(), config.tuning.memory_bytes);
        pools.publish();
        if pools.total() as u64 > memory_bytes {
            tracing::warn!(
                pools_bytes = pools.total(),
                memory_bytes,
                "the pools together can exceed the memory of this node: give it 512 MiB or more, and lower the flags that size them"
            );
        }
        let (grpc, grpc_address) = listen(config.listen)?;
        let (http, http_address) = listen(config.http_addr())?;
        let bind_port = |flag, address: Option<SocketAddr>| {
            let bound = |address| {
                bind(address).map_err(|source| NodeError::BindPort { flag, address, source })
            };
            address.map(bound).transpose()
        };
        let redis = bind_port("--redis-listen", config.redis_listen)?;
        let postgres = bind_port("--postgres-listen", config.postgres_listen)?;
        let dir = {
            let path = config.data_dir.clone();
            Arc::new(blocking(move || DataDir::open(path, "node")).await??)
        };
        let disk_plan = {
            let (dir, reserve) = (dir.clone(), config.tuning.disk_reserve_bytes);
            blocking(move || DiskPlan::prepare(&dir, reserve)).await?
        };
        let starts_over = damage::awaits_start_over(&dir)?;
        damage::check(&dir, config.clear_damage || starts_over)?;
        let meta = Arc::new(MetaLink::new(config.meta.clone()));
        meta.pin(dir.identity().map_or(0, |identity| identity.cluster.get()));
        crate::meta_members::attach(&dir, &meta, &mut config.meta);
        let address = config.address(grpc_address);
        let health =
            Arc::new(NodeHealth::new(meta.clone(), dir.identity().map(|identity| identity.node)));
        let servers = CancellationToken::new();
        let notifying = notify_service_manager(health.clone(), stop.clone());
        let notifier = isotherm_task::spawn(until("service manager", stop.clone(), notifying));
        let console = isotherm_console::routes(config.meta.clone(), "");
        let console = console.map_err(|e| NodeError::Config(e.to_string()))?;
        let http = serve_http(http, health.clone(), metrics, console, servers.clone());
        isotherm_task::spawn(until("HTTP server", servers.clone(), http));
        let accepts_loss = config.clear_damage && dir.damage()?.is_some();
        if accepts_loss {
            damage::check_quorums(&dir, &config.meta, stop).await?;
        }
        // Reading the log may take long: health checks get responses meanwhile.
        let log = open_log(&config, &dir, disk_plan, accepts_loss).await;
        let log = log.map_err(|error| damage::mark_if_damage(&dir, error))?;
        if starts_over {
            damage::start_over(&dir, &log, &config.meta, stop).await?;
        }
        let http_address = config.http_address(http_address, &address);
        let pacer = isotherm_pacer::Pacer::new(isotherm_telemetry::cpu_capacity());
        let process = Process {
            notifier,
            servers,
            health,
            address,
            meta,
            log,
            dir,
            pacer,
            disk_plan,
            config,
        };
        Ok(Self { process, http_address, grpc, grpc_address, redis, postgres })
    }

    /// Registers the node at the meta service, or continues with the registration of the last start. Returns
    /// `None` if `stop` was cancelled before.
    pub async fn register(self, stop: &CancellationToken) -> Result<Option<Registered>, NodeError> {
        let process = &self.process;
        let opened = LogPosition::of(&*process.log)?;
        let (log, dir) = (process.log.clone(), process.dir.clone());
        let high_water = blocking(move || HighWaterRecord::load(&log, &dir)).await??;
        let (log, meta) = (process.log.clone(), process.meta.clone());
        let meta_backup = blocking(move || MetaBackup::load(&log, &meta)).await??;
        let registrar = Registrar {
            meta_backup,
            high_water,
            config: process.config.clone(),
            dir: process.dir.clone(),
            meta: process.meta.clone(),
            address: process.address.clone(),
            http_address: self.http_address,
            start_record: StartRecord::new(process.dir.clone())?,
            log: opened,
            is_pending: AtomicBool::new(false),
        };
        let Some(started) = stop.run_until_cancelled(registrar.start()).await else {
            let _ = self.process.notifier.await;
            return Ok(None);
        };
        let start = started?;
        let Registration { identity, incarnation } = start.registration;
        let _ = process.health.node.set(identity.node);
        if start.is_registered {
            record_start(&process.log, incarnation).await?;
        } else {
            PolicyRecord::install_stored(&process.dir);
            record_unchecked(&process.log, opened).await?;
        }
        tracing::info!(
            node_id = %identity.node,
            cluster_id = %identity.cluster,
            incarnation = %incarnation,
            registered = start.is_registered,
            listen = %self.grpc_address,
            version = build_info().version,
            tz_database = isotherm_gateway::Zones::RELEASE,
            faults = build_info().faults,
            "node started"
        );
        Ok(Some(Registered {
            registrar,
            start,
            process: self.process,
            grpc: self.grpc,
            redis: self.redis,
            postgres: self.postgres,
        }))
    }
}

fn listen(address: SocketAddr) -> Result<(Listener, SocketAddr), NodeError> {
    let failed = |source| NodeError::Bind { address, source };
    let listener = bind(address).map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    Ok((listener, bound))
}

/// Opens the log. Done before the registration, which includes the position of the log.
async fn open_log(
    config: &NodeConfig,
    dir: &Arc<DataDir>,
    disk_plan: DiskPlan,
    accepts_loss: bool,
) -> Result<Arc<RocksLog>, NodeError> {
    let options = LogOptions {
        write_buffer_bytes: config.tuning.log_file_bytes.min(disk_plan.file_bytes),
        block_cache_bytes: config.tuning.log_file_bytes,
        tails_bytes_max: config.tuning.memory().bytes(Pool::LogEntries),
        // A simulated power failure cuts files to their synced length, so it would take nothing from a prepared file.
        prepares_files: !isotherm_task::is_simulated(),
        sync_delay: Duration::from_micros(config.tuning.log_sync_delay_us),
        accepts_loss,
        on_fatal: damage::on_fatal(dir.clone()),
        ..LogOptions::default()
    };
    let raft_dir = dir.raft_dir().to_owned();
    blocking(move || {
        let log = RocksLog::open(&raft_dir, options)?;
        if accepts_loss {
            let replicas = distrust_all(&log)?;
            tracing::warn!(replicas, "damage cleared by the operator: every replica is rebuilt");
        }
        Ok(Arc::new(log))
    })
    .await?
}
