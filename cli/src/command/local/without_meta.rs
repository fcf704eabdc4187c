//! Runs only the nodes of a local cluster, for the recovery of its meta service. `up` cannot do that: an emptied member
//! would found another cluster, at which the nodes end.

use super::cluster::{Cluster, cluster_path, load, save};
use super::lock::DirectoryLock;
use super::process::Process;
use super::{POLL, STOP_TIMEOUT, certs, check_ports, stop_all};
use crate::args::Global;
use crate::failure::{CONDITION, Failure, NOT_FOUND};
use isotherm_meta::recovery::RecoveryOptions;
use isotherm_telemetry::available_memory;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const LISTEN_TIMEOUT: Duration = Duration::from_secs(30);
/// A node listens at once, but responds only after it has waited this long for the meta service.
const NODE_START: Duration = Duration::from_secs(3);

/// A local cluster whose members are stopped, and whose directory is locked.
pub struct WithoutMeta {
    dir: PathBuf,
    cluster: Cluster,
    /// The member that continues.
    member: Process,
    /// The addresses of the nodes that were started.
    started: Vec<String>,
    _lock: DirectoryLock,
}

fn has_state(process: &Process) -> bool {
    process.data_dir.join("identity.json").exists()
}

impl WithoutMeta {
    /// Changes nothing.
    pub async fn open(global: &Global, dir: &Path) -> Result<Self, Failure> {
        let shown = dir.display();
        let none = || Failure::new(NOT_FOUND, format!("{shown} holds no cluster of `isotherm up`"));
        if !cluster_path(dir).exists() {
            return Err(none());
        }
        let dir = dir.canonicalize()?;
        let lock =
            DirectoryLock::take(&dir, "recover meta", global.timeout(), &CancellationToken::new())
                .await?;
        let mut cluster = load(&dir)?.ok_or_else(none)?;
        cluster.check_place(&dir)?;
        cluster.find_running();
        if cluster.meta.iter().any(Process::is_running) {
            let why = format!(
                "a member of the meta service runs. If the quorum is lost for good, first run `isotherm down --dir {shown}`"
            );
            return Err(Failure::new(CONDITION, why));
        }
        check_ports(&cluster)?;
        certs::prepare(&dir, &cluster, false)?;
        let survivor = cluster.meta.iter().find(|member| has_state(member) && !member.is_removed());
        let member = survivor.or(cluster.meta.first()).ok_or_else(none)?.clone();
        Ok(Self { dir, cluster, member, started: Vec::new(), _lock: lock })
    }

    /// Starts the nodes that have data and do not run.
    pub async fn start_nodes(&mut self) -> Result<RecoveryOptions, Failure> {
        let share = available_memory().map(|bytes| bytes / self.cluster.nodes.len().max(1) as u64);
        for node in
            self.cluster.nodes.iter_mut().filter(|node| has_state(node) && !node.is_running())
        {
            node.start(share)?;
            self.started.push(node.address.clone());
        }
        let deadline = Instant::now() + LISTEN_TIMEOUT;
        let is_starting = |node: &Process| node.exists() && !node.is_serving();
        while self.cluster.nodes.iter().any(is_starting) && Instant::now() < deadline {
            tokio::time::sleep(POLL).await;
        }
        if !self.started.is_empty() {
            tokio::time::sleep(NODE_START).await;
        }
        Ok(RecoveryOptions {
            data_dir: self.member.data_dir.clone(),
            id: Some(self.member.id),
            address: self.member.address.clone(),
            nodes: self.cluster.nodes.iter().map(|node| node.address.clone()).collect(),
        })
    }

    /// Stops the nodes that were started. After a recovery, `up` starts only the member that continues.
    pub async fn close(mut self, is_recovered: bool) -> Result<(), Failure> {
        if is_recovered {
            self.cluster.meta = vec![self.member.clone()];
            save(&self.dir, &self.cluster)?;
        }
        stop_all(&self.cluster.only(&self.started), STOP_TIMEOUT).await
    }
}
