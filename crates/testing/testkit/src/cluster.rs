//! A cluster of real processes: members of the meta service and data nodes.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context;
use tempfile::TempDir;

use crate::binary::isotherm_binary;
use crate::certificates;
use crate::cut_network::CutNetwork;
use crate::disk_fault::{ActiveDiskFault, DiskFault};
use crate::fake_clock::FakeClock;
use crate::logs::{LogAlarm, alarms_in, tail};
use crate::member::Member;
use crate::ports::PortBlock;
use crate::power_loss_disk::{PowerLossDisk, sweep_stale_disks};
use crate::process::{Process, ProcessSpec};
use crate::redis::RedisClient;
use crate::spawner::Spawner;

/// Environment variable that keeps the logs and data of a cluster after the test, if set.
const KEEP_ENV: &str = "ISOTHERM_KEEP_DIR";
/// Directory with the certificate of all processes, below that of the cluster.
const NODE_CERTS: &str = "node-certs";

/// Size and settings of a [`ProcessCluster`].
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// Number of data nodes.
    pub nodes: usize,
    /// Number of members of the meta service: 1 or 3.
    pub meta_nodes: usize,
    /// Number of ranges at the start.
    pub ranges: usize,
    /// Number of replicas of each range.
    pub replicas: usize,
    /// Environment variables of every process.
    pub env: BTreeMap<String, String>,
    /// Environment variables of single members, added to `env`.
    pub member_env: BTreeMap<Member, BTreeMap<String, String>>,
    /// Additional arguments of single members, such as `--label zone=a`.
    pub member_args: BTreeMap<Member, Vec<OsString>>,
    /// Parent of the data directory of single members; the default is the cluster's temporary
    /// directory.
    pub data_parents: BTreeMap<Member, PathBuf>,
    /// Gives every member a [`PowerLossDisk`] of this size in MiB.
    pub disk_mib: Option<u64>,
    /// Gives every member an address of its own on a [`CutNetwork`].
    pub cut_network: bool,
    /// Gives every member a [`FakeClock`].
    pub fake_clocks: bool,
    /// Gives every node a Redis port.
    pub redis: bool,
    /// Gives every node a PostgreSQL port.
    pub postgres: bool,
    /// Directory with an authority in `ca` and an administrator in `admin`; `None`: connections are not encrypted. The
    /// default is `ISOTHERM_TEST_CERTS`.
    pub certs: Option<PathBuf>,
    /// The binary to run; the default is the result of [`isotherm_binary`].
    pub binary: Option<PathBuf>,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            nodes: 3,
            meta_nodes: 1,
            ranges: 8,
            replicas: 3,
            env: BTreeMap::new(),
            member_env: BTreeMap::new(),
            member_args: BTreeMap::new(),
            data_parents: BTreeMap::new(),
            disk_mib: None,
            cut_network: false,
            fake_clocks: false,
            redis: false,
            postgres: false,
            certs: certificates::from_environment(),
            binary: None,
        }
    }
}

/// A running cluster. Dropping it kills and reaps every process, unmounts its disks and deletes
/// its directories (unless `ISOTHERM_KEEP_DIR` is set).
// The fields are dropped in this order: processes before the spawner thread, whose end would kill
// them; both before the disks that they use; and the directory with the logs last.
#[derive(Debug)]
pub struct ProcessCluster {
    processes: BTreeMap<Member, Process>,
    spawner: Spawner,
    disks: BTreeMap<Member, PowerLossDisk>,
    network: Option<CutNetwork>,
    clocks: BTreeMap<Member, FakeClock>,
    ports: PortBlock,
    redis: BTreeMap<Member, SocketAddr>,
    postgres: BTreeMap<Member, SocketAddr>,
    /// What further processes are started with.
    options: ClusterOptions,
    binary: PathBuf,
    /// Former members, whose names are not used again.
    forgotten: Vec<Member>,
    dir: TempDir,
}

impl ProcessCluster {
    /// Starts every process and returns at once; [`ProcessCluster::wait_ready`] waits for them.
    pub fn start(options: &ClusterOptions) -> anyhow::Result<Self> {
        let binary = match &options.binary {
            Some(path) => path.clone(),
            None => isotherm_binary()?,
        };
        let mut dir = tempfile::Builder::new().prefix("isotherm-cluster-").tempdir()?;
        dir.disable_cleanup(env::var_os(KEEP_ENV).is_some());
        let mut ports = PortBlock::take()?;
        let members = members_of(options);
        let mut addresses = BTreeMap::new();
        let network = match options.cut_network {
            true => Some(CutNetwork::create(ports.number(), &members)?),
            false => None,
        };
        for member in &members {
            let mut address = ports.next_address()?;
            if let Some(network) = &network {
                address.set_ip(network.address(*member).into());
            }
            addresses.insert(*member, address);
        }
        if let Some(certs) = &options.certs {
            certificates::secure(certs, &dir.path().join(NODE_CERTS), addresses.values())?;
        }
        let mut cluster = Self {
            processes: BTreeMap::new(),
            spawner: Spawner::start()?,
            disks: BTreeMap::new(),
            network,
            clocks: BTreeMap::new(),
            ports,
            redis: BTreeMap::new(),
            postgres: BTreeMap::new(),
            options: options.clone(),
            binary: binary.clone(),
            forgotten: Vec::new(),
            dir,
        };
        if options.fake_clocks {
            cluster.clocks = FakeClock::create_all(cluster.dir.path(), &members)?;
        }
        for member in members {
            let parent = cluster.data_parent(member, options)?;
            let spec = cluster.spec(member, options, &binary, &addresses, &parent);
            cluster.insert(member, spec)?;
        }
        cluster.start_all()?;
        Ok(cluster)
    }

    /// Prepares a further member of the meta service, whose `--join` names the present ones and itself.
    pub fn plan_meta(&mut self) -> anyhow::Result<Member> {
        self.plan(Member::Meta)
    }

    /// Starts a further member of the meta service. It waits for `isotherm meta add`.
    pub fn add_meta(&mut self) -> anyhow::Result<Member> {
        let member = self.plan_meta()?;
        self.start_member(member)?;
        Ok(member)
    }

    /// Starts a further node, with these additional arguments.
    pub fn add_node(&mut self, args: &[&str]) -> anyhow::Result<Member> {
        let node = self.plan(Member::Node)?;
        self.process_mut(node).spec_mut().args.extend(args.iter().map(OsString::from));
        self.start_member(node)?;
        Ok(node)
    }

    fn plan(&mut self, kind: fn(usize) -> Member) -> anyhow::Result<Member> {
        anyhow::ensure!(self.network.is_none(), "a cluster with a network of its own cannot grow");
        let is_free = |m: &Member| !self.processes.contains_key(m) && !self.forgotten.contains(m);
        let member = (0..usize::MAX).map(kind).find(is_free).context("no free name")?;
        let mut addresses: BTreeMap<_, _> =
            self.processes.iter().map(|(m, p)| (*m, p.spec().listen)).collect();
        addresses.insert(member, self.ports.next_address()?);
        let options = self.options.clone();
        let parent = self.data_parent(member, &options)?;
        let spec = self.spec(member, &options, &self.binary, &addresses, &parent);
        self.insert(member, spec)?;
        Ok(member)
    }

    fn insert(&mut self, member: Member, mut spec: ProcessSpec) -> anyhow::Result<()> {
        for (is_wanted, flag, addresses) in [
            (self.options.redis, "--redis-listen", &mut self.redis),
            (self.options.postgres, "--postgres-listen", &mut self.postgres),
        ] {
            if is_wanted && matches!(member, Member::Node(_)) {
                let address = SocketAddr::new(spec.listen.ip(), self.ports.next_address()?.port());
                spec.args.extend([flag.into(), address.to_string().into()]);
                addresses.insert(member, address);
            }
        }
        self.processes.insert(member, Process::new(spec));
        Ok(())
    }

    /// The PostgreSQL port of `node`; panics without [`ClusterOptions::postgres`].
    pub fn postgres_address(&self, node: Member) -> SocketAddr {
        *self.postgres.get(&node).expect("the node was started with a PostgreSQL port")
    }

    /// The Redis port of `node`; panics without [`ClusterOptions::redis`].
    pub fn redis_address(&self, node: Member) -> SocketAddr {
        *self.redis.get(&node).expect("the node was started with a Redis port")
    }

    /// A new connection to the Redis port of `node`; panics if that fails.
    pub async fn redis(&self, node: Member) -> RedisClient {
        let connected = RedisClient::connect(self.redis_address(node)).await;
        connected.unwrap_or_else(|error| panic!("the Redis port of {node}: {error}"))
    }

    /// `ID=HOST:PORT` of a member of the meta service, for `--join` and `meta add`.
    pub fn join_entry(&self, member: Member) -> String {
        let (Member::Meta(index) | Member::Node(index)) = member;
        format!("{}={}", index + 1, self.process(member).spec().listen)
    }

    /// Kills `members` and deletes their data directories.
    pub fn lose(&mut self, members: &[Member]) -> anyhow::Result<()> {
        self.kill(members)?;
        for member in members {
            std::fs::remove_dir_all(&self.process(*member).spec().data_dir)?;
        }
        Ok(())
    }

    /// Kills `member`, which is then no longer listed, started or waited for.
    pub fn forget(&mut self, member: Member) -> anyhow::Result<()> {
        self.kill(&[member])?;
        self.processes.remove(&member);
        self.forgotten.push(member);
        Ok(())
    }

    /// All members, those of the meta service first.
    pub fn members(&self) -> Vec<Member> {
        self.processes.keys().copied().collect()
    }

    /// The data nodes.
    pub fn nodes(&self) -> Vec<Member> {
        self.members().into_iter().filter(|m| matches!(m, Member::Node(_))).collect()
    }

    /// The members of the meta service.
    pub fn metas(&self) -> Vec<Member> {
        self.members().into_iter().filter(|m| matches!(m, Member::Meta(_))).collect()
    }

    /// Addresses of the members of the meta service, for the option `--meta`.
    pub fn meta_addresses(&self) -> Vec<String> {
        self.metas().iter().map(|m| self.processes[m].spec().listen.to_string()).collect()
    }

    /// The process of `member`; panics for a member that the cluster does not have.
    pub fn process(&self, member: Member) -> &Process {
        &self.processes[&member]
    }

    /// The process of `member`; panics for a member that the cluster does not have.
    pub fn process_mut(&mut self, member: Member) -> &mut Process {
        self.processes.get_mut(&member).expect("members come from this cluster")
    }

    /// The cluster's network; panics without [`ClusterOptions::cut_network`].
    pub fn network(&self) -> &CutNetwork {
        self.network.as_ref().expect("the cluster was started with a network of its own")
    }

    /// The clock of `member`; panics without [`ClusterOptions::fake_clocks`].
    pub fn clock_mut(&mut self, member: Member) -> &mut FakeClock {
        self.clocks.get_mut(&member).expect("the cluster was started with fake clocks")
    }

    /// Directory with the logs and, unless the options place them elsewhere, the data directories.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Sends SIGKILL to all `members`, then waits for each of them to end.
    pub fn kill(&mut self, members: &[Member]) -> anyhow::Result<()> {
        for member in members {
            self.process_mut(*member).kill_no_wait()?;
        }
        for member in members {
            self.process_mut(*member).kill().with_context(|| format!("kill {member}"))?;
        }
        Ok(())
    }

    /// Simulates a power loss of `members`: kills them and remounts their disks with the synced data
    /// only. Does not start them again. Needs [`ClusterOptions::disk_mib`].
    ///
    /// The processes are killed a few milliseconds before the disks stop. An `fdatasync` that is in
    /// progress when ext4 shuts down may return success without having stored its data. That does
    /// not happen in a real power loss, and a running process would acknowledge the write.
    pub fn power_loss(&mut self, members: &[Member]) -> anyhow::Result<()> {
        self.kill(members)?;
        for member in members {
            let disk = self.disks.get(member).with_context(|| format!("{member} has no disk"))?;
            disk.shutdown().with_context(|| format!("shut down the disk of {member}"))?;
        }
        for member in members {
            let disk = self.disks.get_mut(member).expect("looked up above");
            disk.remount().with_context(|| format!("remount the disk of {member}"))?;
        }
        Ok(())
    }

    /// Injects a fault into the disk of a running `member`.
    pub fn disturb_disk(
        &self,
        member: Member,
        fault: DiskFault,
    ) -> anyhow::Result<ActiveDiskFault> {
        let process = &self.processes[&member];
        let pid = process.pid().with_context(|| format!("{member} does not run"))?;
        let log = process.spec().data_dir.join("raft");
        let calls = self.dir.path().join(format!("{member}.strace"));
        ActiveDiskFault::inject(&self.spawner, fault, (pid, &log), calls)
    }

    /// Starts every member that does not run.
    pub fn start_all(&mut self) -> anyhow::Result<()> {
        self.clocks.values().for_each(FakeClock::wait_for_changes);
        for process in self.processes.values_mut() {
            process.start(&self.spawner)?;
        }
        Ok(())
    }

    /// Starts `member` with the arguments of its first start, unless it runs.
    pub fn start_member(&mut self, member: Member) -> anyhow::Result<()> {
        // Otherwise a quick start would see a change of its downtime as a jump while it runs.
        if let Some(clock) = self.clocks.get(&member) {
            clock.wait_for_changes();
        }
        self.processes
            .get_mut(&member)
            .expect("members come from this cluster")
            .start(&self.spawner)
    }

    /// Ends every loss of packets, corrects the clocks, resumes paused members and starts those that do not run.
    pub fn heal(&mut self) -> anyhow::Result<()> {
        if let Some(network) = &self.network {
            network.heal()?;
        }
        for clock in self.clocks.values_mut() {
            clock.heal()?;
        }
        for process in self.processes.values_mut() {
            process.resume()?;
        }
        self.start_all()
    }

    /// Waits until every process is ready. The error contains the end of the log of the first
    /// process that is not.
    pub async fn wait_ready(&mut self, timeout: Duration) -> anyhow::Result<()> {
        let deadline = Instant::now() + timeout;
        for process in self.processes.values_mut() {
            if let Err(error) = process.wait_ready(deadline).await {
                let log = tail(process.log(), 20);
                return Err(error.context(format!("the log ends:\n{log}")));
            }
        }
        Ok(())
    }

    /// Members that do not run: ended by themselves, killed, or not started.
    pub fn ended(&mut self) -> anyhow::Result<Vec<Member>> {
        let mut ended = Vec::new();
        for (member, process) in &mut self.processes {
            if !process.is_running()? {
                ended.push(*member);
            }
        }
        Ok(ended)
    }

    /// Panics and lines of level ERROR in the logs of all members.
    pub fn log_alarms(&self) -> anyhow::Result<Vec<(Member, LogAlarm)>> {
        let mut alarms = Vec::new();
        for (member, process) in &self.processes {
            alarms.extend(alarms_in(process.log())?.into_iter().map(|alarm| (*member, alarm)));
        }
        Ok(alarms)
    }

    fn data_parent(&mut self, member: Member, options: &ClusterOptions) -> anyhow::Result<PathBuf> {
        if let Some(parent) = options.data_parents.get(&member) {
            return Ok(parent.clone());
        }
        let Some(size_mib) = options.disk_mib else { return Ok(self.dir.path().to_owned()) };
        sweep_stale_disks()?;
        // One process may run two clusters, so the directory's random name is part of the disk's name.
        let unique = self.dir.path().file_name().unwrap_or_default().to_string_lossy().into_owned();
        let disk = PowerLossDisk::create(&format!("{unique}-{member}"), size_mib)?;
        let path = disk.path().to_owned();
        self.disks.insert(member, disk);
        Ok(path)
    }

    fn spec(
        &self,
        member: Member,
        options: &ClusterOptions,
        binary: &Path,
        addresses: &BTreeMap<Member, SocketAddr>,
        parent: &Path,
    ) -> ProcessSpec {
        let listen = addresses[&member];
        let data_dir = parent.join(format!("{member}-data"));
        let mut args: Vec<OsString> = match member {
            Member::Meta(index) => meta_args(index, options, addresses),
            Member::Node(_) => node_args(addresses),
        };
        args.extend(["--listen".into(), listen.to_string().into()]);
        args.extend(["--data-dir".into(), data_dir.clone().into()]);
        if options.certs.is_some() {
            args.extend(["--certs".into(), self.dir.path().join(NODE_CERTS).into()]);
        } else if !listen.ip().is_loopback() {
            args.push("--insecure".into());
        }
        args.extend(options.member_args.get(&member).into_iter().flatten().cloned());
        let mut env = BTreeMap::from([("ISOTHERM_VERIFY_INDEXES".to_owned(), "true".to_owned())]);
        env.insert("ISOTHERM_STOP_DELAY".to_owned(), "0s".to_owned());
        env.extend(options.env.clone());
        env.extend(options.member_env.get(&member).cloned().unwrap_or_default());
        env.extend(self.clocks.get(&member).map(FakeClock::env).into_iter().flatten());
        let log = self.dir.path().join(format!("{member}.log"));
        let mut program = binary.to_owned();
        if let Some(network) = &self.network {
            // `nsenter` replaces itself by the program, so the process id stays the same.
            let mut prefix = network.prefix(member);
            let first = prefix.remove(0);
            args = prefix.into_iter().chain([program.into()]).chain(args).collect();
            program = first.into();
        }
        ProcessSpec { name: member.to_string(), program, args, env, listen, data_dir, log }
    }
}

fn members_of(options: &ClusterOptions) -> Vec<Member> {
    let metas = (0..options.meta_nodes).map(Member::Meta);
    metas.chain((0..options.nodes).map(Member::Node)).collect()
}

fn metas_in(addresses: &BTreeMap<Member, SocketAddr>) -> impl Iterator<Item = (usize, SocketAddr)> {
    addresses.iter().filter_map(|(member, address)| match member {
        Member::Meta(index) => Some((*index, *address)),
        Member::Node(_) => None,
    })
}

fn meta_args(
    index: usize,
    options: &ClusterOptions,
    addresses: &BTreeMap<Member, SocketAddr>,
) -> Vec<OsString> {
    let join: Vec<String> = metas_in(addresses).map(|(i, a)| format!("{}={a}", i + 1)).collect();
    let args = [
        "meta".to_owned(),
        "--id".to_owned(),
        (index + 1).to_string(),
        "--join".to_owned(),
        join.join(","),
        "--bootstrap-nodes".to_owned(),
        options.nodes.to_string(),
        "--bootstrap-ranges".to_owned(),
        options.ranges.to_string(),
        "--replicas".to_owned(),
        options.replicas.to_string(),
    ];
    args.into_iter().map(OsString::from).collect()
}

fn node_args(addresses: &BTreeMap<Member, SocketAddr>) -> Vec<OsString> {
    let meta: Vec<String> = metas_in(addresses).map(|(_, a)| a.to_string()).collect();
    vec!["node".into(), "--meta".into(), meta.join(",").into()]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    /// Writes a script that takes the place of the binary: it prints its arguments and then sleeps.
    fn stand_in(dir: &Path) -> PathBuf {
        let path = dir.join("stand-in");
        fs::write(&path, "#!/bin/sh\necho \"$FLAG $@\"\nexec sleep 60\n").unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    fn options(dir: &Path) -> ClusterOptions {
        let env = BTreeMap::from([("FLAG".to_owned(), "set".to_owned())]);
        ClusterOptions {
            nodes: 2,
            meta_nodes: 3,
            binary: Some(stand_in(dir)),
            member_env: BTreeMap::from([(Member::Node(1), env)]),
            ..ClusterOptions::default()
        }
    }

    fn wait_for_log(cluster: &ProcessCluster, member: Member, lines: usize) -> String {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            let log = fs::read_to_string(cluster.process(member).log()).unwrap_or_default();
            if log.lines().count() >= lines || Instant::now() > deadline {
                return log;
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    #[test]
    fn members_get_their_arguments_and_their_own_environment() {
        let dir = tempfile::tempdir().unwrap();
        let cluster = ProcessCluster::start(&options(dir.path())).unwrap();
        let metas = cluster.meta_addresses();
        let log = wait_for_log(&cluster, Member::Meta(1), 1);
        let join = format!("--join 1={},2={},3={}", metas[0], metas[1], metas[2]);
        assert!(log.starts_with(" meta --id 2 ") && log.contains(&join), "{log}");
        let log = wait_for_log(&cluster, Member::Node(1), 1);
        assert!(log.starts_with("set node --meta "), "{log}");
        assert!(log.contains(&metas.join(",")), "{log}");
    }

    #[test]
    fn a_killed_member_starts_again_with_the_same_arguments() {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = ProcessCluster::start(&options(dir.path())).unwrap();
        wait_for_log(&cluster, Member::Node(0), 1);
        cluster.kill(&[Member::Node(0)]).unwrap();
        assert_eq!(cluster.ended().unwrap(), vec![Member::Node(0)]);
        cluster.heal().unwrap();
        assert!(cluster.ended().unwrap().is_empty());
        let log = wait_for_log(&cluster, Member::Node(0), 2);
        let lines: Vec<&str> = log.lines().collect();
        assert_eq!(lines.len(), 2);
        assert_eq!(lines[0], lines[1]);
    }

    #[test]
    fn a_paused_member_is_stopped_until_it_is_resumed() {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = ProcessCluster::start(&options(dir.path())).unwrap();
        let node = cluster.process_mut(Member::Node(0));
        node.pause().unwrap();
        let pid = node.pid().unwrap();
        let state = |pid: u32| {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
            stat.rsplit(") ").next().unwrap().chars().next().unwrap()
        };
        let deadline = Instant::now() + Duration::from_secs(5);
        while state(pid) != 'T' && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(5));
        }
        assert_eq!(state(pid), 'T');
        cluster.heal().unwrap();
        assert!(!cluster.process(Member::Node(0)).is_paused());
        assert_ne!(state(pid), 'T');
    }

    #[test]
    fn dropping_the_cluster_ends_its_processes_and_deletes_its_files() {
        let dir = tempfile::tempdir().unwrap();
        let mut cluster = ProcessCluster::start(&options(dir.path())).unwrap();
        cluster.process_mut(Member::Node(0)).pause().unwrap();
        let members = cluster.members();
        let pids: Vec<u32> = members.iter().filter_map(|m| cluster.process(*m).pid()).collect();
        let directory = cluster.dir().to_owned();
        assert_eq!(pids.len(), 5);
        drop(cluster);
        assert!(pids.iter().all(|pid| !Path::new(&format!("/proc/{pid}")).exists()));
        assert!(!directory.exists());
    }

    #[tokio::test]
    async fn wait_ready_reports_the_log_of_a_member_that_ended() {
        let dir = tempfile::tempdir().unwrap();
        let options = options(dir.path());
        let script = "#!/bin/sh\necho no such flag\nexit 2\n";
        fs::write(options.binary.as_ref().unwrap(), script).unwrap();
        let mut cluster = ProcessCluster::start(&options).unwrap();
        let error = cluster.wait_ready(Duration::from_secs(10)).await.unwrap_err();
        let text = format!("{error:#}");
        assert!(text.contains("no such flag") && text.contains("meta-1 ended"), "{text}");
    }
}
