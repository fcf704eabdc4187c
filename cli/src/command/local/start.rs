//! Starts a local cluster and waits until it is ready.

use super::cluster::{Cluster, save};
use super::process::Process;
use super::{POLL, ports};
use crate::command::healthcheck::readiness;
use crate::failure::{CONDITION, Failure, UNREACHABLE};
use crate::output;
use isotherm_client::{Client, ClientOptions, ClusterStatus, NodeState, NodeStatus};
use isotherm_meta::WAITS_FOR_CLOCK;
use isotherm_telemetry::available_memory;
use std::path::Path;
use std::time::{Duration, Instant};

const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit per range, used instead of [`READY_TIMEOUT`] for clusters with very many ranges.
const READY_TIMEOUT_PER_RANGE: Duration = Duration::from_millis(20);
/// How long a node may take to register, and the meta service to list the nodes.
const REGISTER_TIMEOUT: Duration = Duration::from_secs(15);

/// One start of a cluster.
pub struct ClusterStart<'a> {
    pub dir: &'a Path,
    /// The time limit, if `--timeout` is given.
    pub limit: Option<Duration>,
    /// The addresses of the processes that were started.
    pub started: Vec<String>,
}

impl ClusterStart<'_> {
    /// Starts the processes that are not running and waits until the cluster is ready.
    ///
    /// The meta service is started first, because it knows which nodes were decommissioned. Nodes are started
    /// only after the processes of this directory listen at the addresses of the meta service; otherwise they
    /// could permanently join another cluster. The nodes of a new cluster are started one by one, so that
    /// their ids have the order of their addresses.
    pub async fn run(&mut self, cluster: &mut Cluster) -> Result<(), Failure> {
        let ranges = u32::try_from(cluster.ranges()).unwrap_or(u32::MAX);
        let default_timeout = READY_TIMEOUT.max(READY_TIMEOUT_PER_RANGE * ranges);
        let timeout = self.limit.unwrap_or(default_timeout);
        let deadline = Instant::now() + timeout;
        // Saved before each start, so that after a crash the next command finds the processes.
        save(self.dir, cluster)?;
        for i in 0..cluster.meta.len() {
            self.start(&mut cluster.meta[i], None)?;
            save(self.dir, cluster)?;
        }
        for member in &cluster.meta {
            wait_serving(member, deadline, timeout).await?;
        }
        let client = admin_client(cluster)?;
        let register_deadline = || deadline.min(Instant::now() + REGISTER_TIMEOUT);
        if !cluster.is_unfinished && cluster.nodes.iter().any(|node| !node.is_running()) {
            let nodes =
                retry(register_deadline(), || async { client.admin().nodes().await.ok() }).await;
            let is_gone = |node: &Process| {
                // After a lost disk the address has several ids, and the directory belongs to the newest.
                let at_address = nodes.iter().flatten().filter(|n| n.address == node.address);
                let known = at_address.max_by_key(|n| n.id.get());
                known.is_some_and(|n| n.state == NodeState::Decommissioned)
            };
            cluster.nodes.retain(|node| node.is_running() || !is_gone(node));
        }
        for i in 0..cluster.nodes.len() {
            let share = available_memory().map(|bytes| bytes / cluster.nodes.len() as u64);
            self.start(&mut cluster.nodes[i], share)?;
            save(self.dir, cluster)?;
            if cluster.is_unfinished {
                let node = &cluster.nodes[i];
                let is_known = || async {
                    let nodes = client.admin().nodes().await.ok()?;
                    let found = nodes.iter().any(|n| n.address == node.address);
                    (found || !node.exists()).then_some(())
                };
                // A node that does not register causes an error in `wait_ready`, with its log.
                retry(register_deadline(), is_known).await;
            }
        }
        let status = wait_ready(&client, cluster, deadline, timeout).await?;
        let id = status.cluster_id.get().to_string();
        if cluster.cluster_id.as_ref().is_some_and(|known| *known != id) {
            let (shown, known) = (self.dir.display(), cluster.cluster_id.clone());
            let known = known.unwrap_or_default();
            let why = format!(
                "{shown} contains the cluster {known}, but the cluster {id} responds at its addresses"
            );
            return Err(Failure::new(CONDITION, why));
        }
        (cluster.cluster_id, cluster.is_unfinished) = (Some(id), false);
        // A node whose data directory was emptied has registered under a new id.
        for known in status.nodes.iter().filter(|n| n.state != NodeState::Decommissioned) {
            let of = cluster.nodes.iter_mut().find(|node| node.address == known.address);
            of.into_iter().for_each(|node| node.id = known.id.get());
        }
        save(self.dir, cluster)
    }

    fn start(&mut self, process: &mut Process, memory_bytes: Option<u64>) -> Result<(), Failure> {
        if !process.is_running() && !process.is_removed() {
            process.start(memory_bytes)?;
            self.started.push(process.address.clone());
        }
        Ok(())
    }
}

/// Waits until `process`, and not another one, listens at its address.
async fn wait_serving(
    process: &Process,
    deadline: Instant,
    timeout: Duration,
) -> Result<(), Failure> {
    loop {
        if process.is_serving() || process.is_removed() {
            return Ok(());
        }
        if !process.exists() {
            return Err(process.exit_failure());
        }
        if Instant::now() >= deadline {
            let address = &process.address;
            let why = match ports::owner(address) {
                Some(owner) => format!("{owner} listens at {address}"),
                None => format!("no process listens at {address}"),
            };
            return Err(not_ready(timeout, &why));
        }
        tokio::time::sleep(POLL).await;
    }
}

fn not_ready(timeout: Duration, why: &str) -> Failure {
    let timeout = humantime::format_duration(timeout);
    Failure::new(UNREACHABLE, format!("not ready after {timeout}: {why}"))
}

fn admin_client(cluster: &Cluster) -> Result<Client, Failure> {
    let meta = cluster.meta_addresses();
    let timeout = Duration::from_millis(500);
    Ok(Client::connect(ClientOptions { meta, timeout, ..ClientOptions::default() })?)
}

/// Repeats `request` until it returns a value, or until `deadline`.
async fn retry<T, F: Future<Output = Option<T>>>(
    deadline: Instant,
    mut request: impl FnMut() -> F,
) -> Option<T> {
    loop {
        match request().await {
            Some(found) => return Some(found),
            None if Instant::now() >= deadline => return None,
            None => tokio::time::sleep(POLL).await,
        }
    }
}

/// Waits until every process is ready and every range has a leader.
async fn wait_ready(
    client: &Client,
    cluster: &Cluster,
    deadline: Instant,
    timeout: Duration,
) -> Result<ClusterStatus, Failure> {
    let mut why = "the meta service does not respond".to_owned();
    let mut has_advised = false;
    while Instant::now() < deadline {
        if let Some(ended) =
            cluster.processes().find(|process| !process.exists() && !process.is_removed())
        {
            return Err(ended.exit_failure());
        }
        match client.admin().status().await {
            Ok(status) => {
                let is_up =
                    |n: &&NodeStatus| matches!(n.state, NodeState::Up | NodeState::ReadOnly);
                let up = status.nodes.iter().filter(is_up).count();
                let clock = status.problems.iter().find(|p| p.starts_with(WAITS_FOR_CLOCK));
                // At once, because the operator can respond only while the meta service runs.
                if let Some(problem) = clock
                    && !has_advised
                {
                    let meta = cluster.meta_addresses().join(",");
                    output::stderr_line(&format!(
                        "{problem} with --meta {meta} in another terminal"
                    ));
                    has_advised = true;
                }
                if clock.is_none()
                    && status.bootstrapped
                    && up >= cluster.nodes.len()
                    && all_ready(cluster).await
                {
                    return Ok(status);
                }
                why = match status.problems.first() {
                    Some(problem) => problem.clone(),
                    None => "not all processes are ready".to_owned(),
                };
            }
            Err(error) => why = error.message,
        }
        tokio::time::sleep(POLL).await;
    }
    Err(not_ready(timeout, &why))
}

/// Whether every process reports that it is ready and listens at its own address.
async fn all_ready(cluster: &Cluster) -> bool {
    for process in cluster.wanted() {
        if !matches!(readiness(&process.http).await, Ok((true, _))) || !process.is_serving() {
            return false;
        }
    }
    true
}
