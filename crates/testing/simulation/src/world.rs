//! The driver: gives every host its turn, one millisecond after the other.

use crate::disk::{self, Crash};
use crate::host::Host;
use crate::invariants::Invariants;
use crate::network::{HostId, Quality, STRAY_NODE, SimulatedNetwork, address};
use crate::{space, system};
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use isotherm_meta::recovery::{MetaRecovery, MetaRecoveryError, RecoveryOptions};
use isotherm_meta::{BootstrapConfig, MetaConfig};
use isotherm_node::{NodeConfig, NodeTuning};
use isotherm_types::KeyRange;
use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;

/// Simulated time from one turn of a host to the next: the granularity of tokio's timers.
const TURN: Duration = Duration::from_millis(1);
/// The host of the clients and of the scenario.
const CLIENTS: HostId = 200;
/// The host of the first node. The hosts of members have lower numbers.
pub const FIRST_NODE: HostId = 101;
/// The port of every process of the cluster.
pub const PORT: u16 = 7000;
/// Interval at which nodes flush their data, and then purge their logs.
pub const FLUSH_INTERVAL: Duration = Duration::from_secs(3);
/// Free space below which a node refuses writes. It matters only after [`Event::LimitDisk`]. It has to be well
/// above the blocks of 1 MiB by which each memtable grows.
pub const DISK_RESERVE_BYTES: u64 = 16 << 20;
/// Each node has one of these for columns: room for no chunk, so that every total reads the disk, for some, or for all.
const COLUMN_MEMORY_BYTES: [usize; 4] = [1, 8 << 10, 64 << 20, 64 << 20];

/// The addresses of the processes of `hosts`.
pub fn addresses(hosts: impl IntoIterator<Item = HostId>) -> Vec<String> {
    hosts.into_iter().map(|host| address(host, PORT).to_string()).collect()
}

/// Numbers of processes and ranges, and the speed of their machines.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    pub metas: u8,
    pub nodes: u8,
    pub ranges: usize,
    /// How late timers fire at most.
    pub timers_every: Duration,
    /// Longest duration of work that may wait for the disk.
    pub work_max: Duration,
    /// The same for the first node, whose disk can be slower.
    pub first_work_max: Duration,
    /// Whether logs keep flushed entries for followers that are behind. Otherwise such a follower needs a snapshot.
    pub keeps_log: bool,
}

/// A change of the world, made between two turns.
#[derive(Debug, Clone)]
pub enum Event {
    /// Ends a process where it is.
    Kill(HostId, Crash),
    /// The same, but its directory does not look like a copy afterwards, so a node can start without the meta service.
    KillInPlace(HostId, Crash),
    /// Starts a process that was killed.
    Start(HostId),
    /// Stops a process until it is resumed.
    Pause(HostId),
    /// The same, but all of its clocks stand still meanwhile, as in a virtual machine that its host pauses.
    PauseWithClocks(HostId),
    /// Resumes a process.
    Resume(HostId),
    /// Lets this much time pass while no host runs, as if all machines were suspended.
    Suspend(Duration),
    /// Replaces the set of ways that are cut.
    Cut(BTreeSet<(HostId, HostId)>),
    /// Replaces the set of ways on which connections are reset and refused.
    Reject(BTreeSet<(HostId, HostId)>),
    /// Replaces the set of ways that are slow or lossy.
    Degrade(BTreeMap<(HostId, HostId), Quality>),
    /// Sets the longest delay of a message.
    Delay(Duration),
    /// Makes the connection of one host slow, and that of all others fast.
    Slow(Option<HostId>),
    /// Sets how far the wall clock of a host differs, in milliseconds.
    Wall(HostId, i64),
    /// Sets the longest duration of work of a host that may wait for its disk.
    Disk(HostId, Duration),
    /// Makes each sync of the log of a host take this much longer.
    Syncs(HostId, Duration),
    /// Shrinks the disk of a host, so that this many bytes are free.
    LimitDisk(HostId, u64),
    /// Flips a bit at this offset of a file with rows of a node, whether it runs or not.
    DamageRows(HostId, u64),
    /// Starts a process that may end by itself, because its directory or its arguments are wrong.
    StartWrongly(HostId),
    /// Copies the directory of a process, as a snapshot of its disk would.
    CopyDirectory(HostId),
    /// Replaces the directory of a killed process by that copy.
    RestoreDirectory(HostId),
    /// Empties the directory of a killed process.
    EmptyDirectory(HostId),
    /// Sets the ids and hosts in `--join` for the next start of a member. It gets the id that its host has there.
    Join(HostId, Vec<(u64, HostId)>),
    /// Adds the host [`STRAY_NODE`], whose node knows only this member.
    AddStrayNode(HostId),
    /// Adds a host with an empty directory, whose member or node is given these members when it starts.
    AddHost(HostId, Vec<HostId>),
    /// Allows the current or next process of a host to end by itself.
    AllowEnd(HostId),
    /// Runs `recover meta` with these nodes on the host of a killed member. The host is in use until it is killed again.
    RecoverMeta(HostId, Vec<HostId>),
    /// Tells the invariants that a recovery gives these spans to new ranges.
    ReplaceRanges(Vec<KeyRange>),
}

impl Event {
    /// Cuts `host` from `others`, in both directions, and repairs all other ways.
    pub fn isolate(host: HostId, others: impl IntoIterator<Item = HostId>) -> Self {
        let others = others.into_iter().filter(|other| *other != host);
        Self::Cut(others.flat_map(|other| [(host, other), (other, host)]).collect())
    }
}

/// Sends events to the driver.
#[derive(Debug, Clone, Default)]
pub struct Control {
    events: Arc<Mutex<Vec<Event>>>,
    /// Hosts on which a process that was started wrongly has ended.
    ended: Arc<Mutex<BTreeSet<HostId>>>,
    recovered: Arc<Mutex<Option<Result<(), MetaRecoveryError>>>>,
}

impl Control {
    /// Makes `event` happen before the next turn.
    pub fn send(&self, event: Event) {
        tracing::info!(?event, "fault");
        self.events.lock().push(event);
    }

    /// The result of the last [`Event::RecoverMeta`], once it has ended.
    pub fn take_recovered(&self) -> Option<Result<(), MetaRecoveryError>> {
        self.recovered.lock().take()
    }

    /// Whether a process of `host` has ended by itself after [`Event::StartWrongly`] or [`Event::AllowEnd`].
    pub fn has_ended(&self, host: HostId) -> bool {
        self.ended.lock().contains(&host)
    }
}

/// What a process runs.
#[derive(Clone)]
enum Program {
    Meta(MetaConfig),
    Node(NodeConfig),
}

impl Program {
    fn dir(&mut self) -> &mut PathBuf {
        match self {
            Self::Meta(config) => &mut config.data_dir,
            Self::Node(config) => &mut config.data_dir,
        }
    }

    async fn run(self) -> String {
        let stop = CancellationToken::new();
        let no_console = |_| Ok(Default::default());
        match self {
            Self::Meta(config) => match isotherm_meta::run(config, no_console, stop).await {
                Ok(()) => "it ended".to_owned(),
                Err(error) => error.to_string(),
            },
            Self::Node(config) => match isotherm_node::run(config, stop).await {
                Ok(()) => "it ended".to_owned(),
                Err(error) => error.to_string(),
            },
        }
    }
}

/// A cluster, its clients, and the network between them.
pub struct World {
    network: SimulatedNetwork,
    hosts: BTreeMap<HostId, (Host, Program)>,
    clients: Host,
    /// Hosts of clients at other places in the network.
    further_clients: Vec<Host>,
    control: Control,
    /// Processes that ended by themselves, and why.
    ended: Arc<Mutex<Vec<(HostId, String)>>>,
    /// Hosts whose current process may end by itself.
    started_wrongly: BTreeSet<HostId>,
    size: Size,
    root: TempDir,
    kills: usize,
    invariants: Invariants,
}

impl World {
    /// Creates a cluster, which does not run yet. Its files are in memory.
    pub fn new(network: SimulatedNetwork, size: Size, seed: u64) -> anyhow::Result<Self> {
        // The random part of the name is the same in all lives. After three names that are taken, `tempfile` would read
        // the simulated randomness, and the life would depend on how many others are running.
        let prefix = format!("isotherm-simulation-{:010}-", std::process::id());
        let root = tempfile::Builder::new().prefix(&prefix).tempdir_in("/dev/shm")?;
        let metas: Vec<HostId> = (1..=size.metas).collect();
        let peers: Vec<_> =
            metas.iter().map(|id| (u64::from(*id), address(*id, PORT).to_string())).collect();
        let mut hosts = BTreeMap::new();
        for id in metas {
            let config = MetaConfig {
                id: id.into(),
                listen: address(id, PORT),
                http: None,
                advertise: None,
                data_dir: root.path().join(format!("meta-{id}")),
                peers: peers.clone(),
                zone: None,
                bootstrap: BootstrapConfig {
                    nodes: size.nodes.into(),
                    ranges: size.ranges,
                    is_automatic: false,
                    replicas: size.nodes.min(3).into(),
                },
                disk_reserve_bytes: Some(0),
                disk_stall_limit_ms: Some(0),
            };
            hosts.insert(
                id,
                (Host::new(id, size.timers_every, size.work_max), Program::Meta(config)),
            );
        }
        let mut rng = Rng::with_seed(seed).fork();
        for number in 1..=size.nodes {
            let (id, usual) = (FIRST_NODE + number - 1, NodeTuning::default());
            let config = NodeConfig {
                listen: address(id, PORT),
                redis_listen: None,
                postgres_listen: None,
                http: None,
                advertise: None,
                data_dir: root.path().join(format!("node-{number}")),
                meta: peers.iter().map(|(_, address)| address.clone()).collect(),
                labels: BTreeMap::new(),
                clear_damage: false,
                tuning: NodeTuning {
                    block_cache_bytes: 4 << 20,
                    column_chunk_rows: 4,
                    // Most ranges have only a few rows.
                    total_chunks_min: 0,
                    change_page_keys: 3,
                    column_memory_bytes: COLUMN_MEMORY_BYTES
                        [rng.usize(..COLUMN_MEMORY_BYTES.len())],
                    verify_indexes: true,
                    flush_interval_ms: FLUSH_INTERVAL.as_millis() as u64,
                    log_retain_bytes: if size.keeps_log { usual.log_retain_bytes } else { 0 },
                    log_file_bytes: 1 << 20,
                    disk_reserve_bytes: Some(DISK_RESERVE_BYTES),
                    disk_stall_limit_ms: 0,
                    ..usual
                },
            };
            let work_max = if number == 1 { size.first_work_max } else { size.work_max };
            hosts.insert(id, (Host::new(id, size.timers_every, work_max), Program::Node(config)));
        }
        let clients = Host::new(CLIENTS, size.timers_every, size.work_max);
        Ok(Self {
            network,
            hosts,
            clients,
            further_clients: Vec::new(),
            control: Control::default(),
            ended: Arc::default(),
            started_wrongly: BTreeSet::new(),
            size,
            root,
            kills: 0,
            invariants: Invariants::observe(),
        })
    }

    /// Gives the node of a host the label `zone`, from its next start on.
    pub fn set_zone(&mut self, id: HostId, zone: &str) -> anyhow::Result<()> {
        let Program::Node(config) = self.program(id)? else { bail!("host {id} is no node") };
        config.labels.insert("zone".to_owned(), zone.to_owned());
        Ok(())
    }

    /// Has all nodes keep flushed entries for followers that are behind, whatever [`Size::keeps_log`] says.
    pub fn keep_logs(&mut self) {
        for (_, program) in self.hosts.values_mut() {
            if let Program::Node(config) = program {
                config.tuning.log_retain_bytes = NodeTuning::default().log_retain_bytes;
            }
        }
    }

    /// Lets the timers of the cluster and of the scenario fire in time. A late timer also delays the arrival of a message.
    pub fn make_timers_exact(&mut self) {
        let hosts = self.hosts.values_mut().map(|(host, _)| host);
        hosts.chain([&mut self.clients]).for_each(|host| host.timers_every = TURN);
    }

    /// Adds a host of clients that runs `main`.
    pub fn add_clients(
        &mut self,
        id: HostId,
        main: impl Future<Output = ()> + 'static,
    ) -> anyhow::Result<()> {
        let mut host = Host::new(id, self.size.timers_every, self.size.work_max);
        host.start(main)?;
        self.further_clients.push(host);
        Ok(())
    }

    /// Sends events to this world.
    pub fn control(&self) -> Control {
        self.control.clone()
    }

    /// Addresses of the meta service.
    pub fn metas(&self) -> Vec<String> {
        let is_meta = |program: &Program| matches!(program, Program::Meta(_));
        let metas = self.hosts.iter().filter(|(_, (_, program))| is_meta(program));
        metas.map(|(id, _)| address(*id, PORT).to_string()).collect()
    }

    /// All hosts with a process of the cluster.
    pub fn processes(&self) -> Vec<HostId> {
        self.hosts.keys().copied().collect()
    }

    /// Starts all processes, runs `scenario` on the host of the clients, and returns its output.
    pub fn run<T: 'static>(
        mut self,
        scenario: impl Future<Output = anyhow::Result<T>> + 'static,
        limit: Duration,
    ) -> anyhow::Result<T> {
        for id in self.processes() {
            self.start(id)?;
        }
        let output = Rc::new(RefCell::new(None));
        let result = output.clone();
        self.clients.start(async move {
            let ended = scenario.await;
            *result.borrow_mut() = Some(ended);
        })?;
        while system::now() < limit {
            for (host, _) in self.hosts.values_mut() {
                host.run_if_due();
            }
            // Before the scenario, so that its events take effect before the work that it gives them in the same turn.
            self.further_clients.iter_mut().for_each(Host::run_if_due);
            self.clients.run_if_due();
            self.invariants.check()?;
            space::check()?;
            system::advance(TURN);
            let ended = std::mem::take(&mut *self.ended.lock());
            for (id, why) in ended {
                ensure!(self.started_wrongly.contains(&id), "host {id} ended by itself: {why}");
                tracing::info!(host = id, %why, "a process that was started wrongly has ended");
                // Its other tasks end with it, as in a real process.
                self.apply(Event::Kill(id, Crash::Process))?;
                self.control.ended.lock().insert(id);
            }
            if let Some(output) = output.borrow_mut().take() {
                let output = output?;
                return self.invariants.finish().map(|()| output);
            }
            let events = std::mem::take(&mut *self.control.events.lock());
            for event in events {
                self.apply(event)?;
            }
        }
        bail!("the scenario did not end within {limit:?}")
    }

    fn start(&mut self, id: HostId) -> anyhow::Result<()> {
        let ended = self.ended.clone();
        let (host, program) = self.hosts.get_mut(&id).context("no such host")?;
        if host.is_running() {
            return Ok(());
        }
        let main = program.clone().run();
        host.start(async move {
            let why = main.await;
            ended.lock().push((id, why));
        })
    }

    fn apply(&mut self, event: Event) -> anyhow::Result<()> {
        match event {
            Event::Kill(id, crash) => self.kill(id, crash, false)?,
            Event::KillInPlace(id, crash) => self.kill(id, crash, true)?,
            Event::Start(id) => self.start(id)?,
            Event::Pause(id) => self.host(id)?.is_paused = true,
            Event::PauseWithClocks(id) => self.host(id)?.pause_with_clocks(),
            Event::Resume(id) => self.host(id)?.resume(),
            Event::Suspend(time) => system::advance(time),
            Event::Cut(cuts) => self.network.set_cuts(cuts),
            Event::Reject(ways) => self.network.set_rejected(ways),
            Event::Degrade(ways) => self.network.set_degraded(ways),
            Event::Delay(delay) => self.network.set_delay_max(delay),
            Event::Slow(id) => self.network.set_slow(id),
            Event::Wall(id, ms) => self.host(id)?.wall_offset_ns = ms * 1_000_000,
            Event::Disk(id, work_max) => self.host(id)?.work_max = work_max,
            Event::Syncs(id, delay) => self.host(id)?.sync_delay = delay,
            Event::LimitDisk(id, free_bytes) => space::limit(self.program(id)?.dir(), free_bytes),
            Event::DamageRows(id, offset) => disk::damage_rows(self.program(id)?.dir(), offset)?,
            Event::StartWrongly(id) => {
                self.started_wrongly.insert(id);
                self.start(id)?;
            }
            Event::CopyDirectory(id) => {
                let copy = self.older_copy(id);
                disk::copy(self.program(id)?.dir(), &copy, Crash::Process)?;
            }
            Event::RestoreDirectory(id) => {
                let dir = self.empty_directory(id)?;
                disk::copy(&self.older_copy(id), &dir, Crash::Process)?;
            }
            Event::EmptyDirectory(id) => {
                self.empty_directory(id)?;
            }
            Event::Join(id, members) => self.set_join(id, &members)?,
            Event::AddStrayNode(member) => self.add_stray_node(member)?,
            Event::AddHost(id, members) => self.add_host(id, members)?,
            Event::AllowEnd(id) => {
                self.started_wrongly.insert(id);
            }
            Event::RecoverMeta(id, nodes) => self.recover_meta(id, nodes)?,
            Event::ReplaceRanges(spans) => self.invariants.replace(&spans),
        }
        Ok(())
    }

    fn kill(&mut self, id: HostId, crash: Crash, keeps_place: bool) -> anyhow::Result<()> {
        self.kills += 1;
        self.started_wrongly.remove(&id);
        let copy = self.root.path().join(format!("{id}-{}", self.kills));
        let (host, program) = self.hosts.get_mut(&id).context("no such host")?;
        if host.is_running() {
            disk::copy(program.dir(), &copy, crash)?;
            space::pass_on(program.dir(), &copy);
            host.kill();
            // A new directory, because parts of the killed process may still have the old files open.
            let old = std::mem::replace(program.dir(), copy);
            if keeps_place {
                disk::take_place(&old, program.dir())?;
            } else {
                std::fs::remove_dir_all(old)?;
            }
        }
        Ok(())
    }

    fn add_host(&mut self, id: HostId, members: Vec<HostId>) -> anyhow::Result<()> {
        let mut program = self.program(if id < FIRST_NODE { 1 } else { FIRST_NODE })?.clone();
        *program.dir() = self.root.path().join(format!("added-{id}"));
        std::fs::create_dir(program.dir())?;
        let known = addresses(members.iter().copied());
        match &mut program {
            Program::Meta(config) => {
                config.id = id.into();
                config.listen = address(id, PORT);
                config.peers = members.into_iter().map(u64::from).zip(known).collect();
            }
            Program::Node(config) => {
                config.listen = address(id, PORT);
                config.meta = known;
            }
        }
        self.hosts.insert(id, (Host::new(id, self.size.timers_every, self.size.work_max), program));
        Ok(())
    }

    fn recover_meta(&mut self, id: HostId, nodes: Vec<HostId>) -> anyhow::Result<()> {
        ensure!(!self.host(id)?.is_running(), "host {id} still uses its directory");
        let options = RecoveryOptions {
            data_dir: self.program(id)?.dir().clone(),
            id: Some(id.into()),
            address: address(id, PORT).to_string(),
            nodes: addresses(nodes),
        };
        let recovered = self.control.recovered.clone();
        *recovered.lock() = None;
        self.host(id)?.start(async move {
            let ended = match MetaRecovery::plan(options).await {
                Ok(recovery) => recovery.apply().await.map(drop),
                Err(error) => Err(error),
            };
            *recovered.lock() = Some(ended);
        })
    }

    fn older_copy(&self, id: HostId) -> PathBuf {
        self.root.path().join(format!("{id}-older"))
    }

    /// Empties the directory of a killed process, and returns it.
    fn empty_directory(&mut self, id: HostId) -> anyhow::Result<PathBuf> {
        ensure!(!self.host(id)?.is_running(), "host {id} still uses its directory");
        let dir = self.program(id)?.dir().clone();
        std::fs::remove_dir_all(&dir)?;
        std::fs::create_dir(&dir)?;
        Ok(dir)
    }

    fn set_join(&mut self, id: HostId, members: &[(u64, HostId)]) -> anyhow::Result<()> {
        let Program::Meta(config) = self.program(id)? else { bail!("host {id} is no member") };
        let own = members.iter().find(|(_, host)| *host == id);
        config.id = own.context("--join lacks the member itself")?.0;
        config.peers =
            members.iter().map(|(id, host)| (*id, address(*host, PORT).to_string())).collect();
        Ok(())
    }

    fn add_stray_node(&mut self, member: HostId) -> anyhow::Result<()> {
        // The cluster that the member founds at its next start must not wait for more nodes.
        if let Program::Meta(config) = self.program(member)? {
            config.bootstrap =
                BootstrapConfig { nodes: 1, ranges: 1, is_automatic: false, replicas: 1 };
        }
        let Some((_, Program::Node(usual))) = self.hosts.values().next_back() else {
            bail!("there is no node")
        };
        let config = NodeConfig {
            listen: address(STRAY_NODE, PORT),
            data_dir: self.root.path().join("stray-node"),
            meta: vec![address(member, PORT).to_string()],
            ..usual.clone()
        };
        let host = Host::new(STRAY_NODE, self.size.timers_every, self.size.work_max);
        self.hosts.insert(STRAY_NODE, (host, Program::Node(config)));
        Ok(())
    }

    fn program(&mut self, id: HostId) -> anyhow::Result<&mut Program> {
        self.hosts.get_mut(&id).map(|(_, program)| program).context("no such host")
    }

    fn host(&mut self, id: HostId) -> anyhow::Result<&mut Host> {
        self.hosts.get_mut(&id).map(|(host, _)| host).context("no such host")
    }
}
