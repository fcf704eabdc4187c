//! Founds a new cluster: its id, its first ranges, and their first replicas.

use crate::bootstrap;
use crate::history::begin_history;
use crate::member::Meta;
use crate::oracle::Oracle;
use crate::registry::{NodeState, Registry};
use crate::request_error::RequestError;
use crate::state::{Command, Founding, Reply, SEED_NUMBER};
use crate::upgrade::Upgrader;
use isotherm_types::settings::REDIS_SCRIPTS;
use isotherm_types::{ClusterId, ClusterVersion, KeyRange, NodeId, ScriptAccess};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long a new cluster with enough nodes waits for meta members that are still starting.
const BOOTSTRAP_DELAY_MAX: Duration = Duration::from_secs(5);
/// Delay before the cluster is founded again after a failure.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Founds the cluster while this member leads.
pub(crate) struct Founder {
    meta: Arc<Meta>,
    oracle: Oracle,
    registry: Arc<Registry>,
    upgrader: Arc<Upgrader>,
    /// Configured initial layout; used only if this member founds the cluster.
    configured: Founding,
    /// Whether no operator asked for the configured number of ranges.
    is_automatic: bool,
    /// Since when a new cluster has had enough nodes for its initial ranges.
    nodes_complete_since: Mutex<Option<Instant>>,
}

impl Founder {
    pub(crate) fn new(
        meta: Arc<Meta>,
        oracle: Oracle,
        registry: Arc<Registry>,
        upgrader: Arc<Upgrader>,
        configured: Founding,
        is_automatic: bool,
    ) -> Self {
        Self {
            meta,
            oracle,
            registry,
            upgrader,
            configured,
            is_automatic,
            nodes_complete_since: Mutex::default(),
        }
    }

    /// Founds the cluster if it is new.
    pub(crate) async fn found(&self, term: u64) {
        let replicas = Some(self.meta.state().replica_count()).filter(|count| *count > 0);
        if let Some(replicas) = replicas.filter(|replicas| *replicas != self.configured.replicas) {
            tracing::warn!(
                replicas,
                configured = self.configured.replicas,
                "--replicas has no effect on a cluster that exists: for another number, run \
                 `isotherm config set replica.count N`"
            );
        }
        while self.meta.state().cluster().is_none() {
            let founding = self.configured;
            let timing = bootstrap::timing(founding.nodes, founding.ranges, founding.replicas);
            let cluster = ClusterId(fastrand::u64(1..));
            let found = Command::Found { cluster, timing, founding };
            match self.meta.propose(found, Some(term)).await {
                Ok(_) => tracing::info!(%cluster, ?timing, "a new cluster was founded"),
                Err(error) => {
                    tracing::debug!(%error, "the cluster was not founded, trying again");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        // No process is asked: the cluster has no rows yet, so no process can need an older version.
        while let Some(starts) = self.starts_if_new_and_too_old() {
            if let Err(error) = self.upgrader.raise(term, ClusterVersion::OLDEST, starts).await {
                tracing::debug!(%error, "the new cluster did not get its version, trying again");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    /// The number of node starts, if the cluster has neither ranges nor a version that takes writes.
    fn starts_if_new_and_too_old(&self) -> Option<u64> {
        let state = self.meta.state();
        (!state.is_bootstrapped() && state.version() < ClusterVersion::OLDEST)
            .then(|| state.starts())
    }

    /// Creates the initial ranges once enough nodes are up, and clears the seeds once every node has created
    /// its replicas.
    pub(crate) async fn bootstrap(&self, term: u64) -> Result<(), RequestError> {
        if let Some(ranges) = self.initial_ranges() {
            self.create_ranges(term, ranges).await?;
        }
        if self.is_seeded() {
            self.meta.propose(Command::SeedingDone, Some(term)).await?;
            tracing::info!("all nodes have created their initial replicas");
        }
        Ok(())
    }

    /// The initial ranges with the nodes of their replicas, once enough nodes are up. Nodes that registered
    /// but send no heartbeats do not count.
    fn initial_ranges(&self) -> Option<Vec<(KeyRange, Vec<NodeId>)>> {
        let view = self.registry.view();
        let founding = view.state.founding()?;
        if view.state.is_bootstrapped() {
            return None;
        }
        let nodes = view.state.nodes().iter();
        let is_up = |id: &NodeId| view.reports.nodes.state(*id, view.now) == NodeState::Up;
        let up = nodes.filter(|(id, _)| is_up(id));
        let up = up.map(|(id, record)| (*id, &record.details));
        let up: Vec<_> =
            up.map(|(id, node)| (id, node.labels.clone(), Some(node.address.clone()))).collect();
        let is_complete = up.len() >= founding.nodes;
        is_complete.then(|| bootstrap::plan(founding.ranges, founding.replicas, &up))
    }

    async fn create_ranges(
        &self,
        term: u64,
        ranges: Vec<(KeyRange, Vec<NodeId>)>,
    ) -> Result<(), RequestError> {
        let inventory = self.upgrader.inventory().await;
        let since = *self.nodes_complete_since.lock().get_or_insert_with(Instant::now);
        let blockers = inventory.blockers();
        if blockers.is_empty() {
            if inventory.supported_by_all() > inventory.version {
                self.upgrader.raise(term, inventory.supported_by_all(), inventory.starts).await?;
            }
        } else if since.elapsed() < BOOTSTRAP_DELAY_MAX {
            return Ok(());
        } else {
            tracing::warn!(
                cluster_version = inventory.version.0,
                blockers = blockers.join("; "),
                "the cluster starts at an old version, because some processes did not report \
                 which version they support: raise it later with `isotherm upgrade finalize`"
            );
        }
        self.allow_scripts(term).await?;
        begin_history(&self.meta, &self.oracle).await?;
        let count = ranges.len();
        match self.meta.propose(Command::Bootstrap { ranges }, Some(term)).await? {
            Reply::Refused(why) => tracing::warn!(why, "the bootstrap was refused"),
            _ => {
                tracing::info!(ranges = count, "the cluster was bootstrapped");
                if self.is_automatic && count == self.configured.ranges {
                    self.mark_automatic(term).await;
                }
            }
        }
        Ok(())
    }

    /// Stores the setting, because another default would also change the clusters that exist.
    async fn allow_scripts(&self, term: u64) -> Result<(), RequestError> {
        let _guard = self.meta.lock_settings().await;
        let is_set = self.meta.state().settings().contains_key(REDIS_SCRIPTS.name);
        if !is_set {
            let (name, value) =
                (REDIS_SCRIPTS.name.into(), ScriptAccess::FullRights.as_str().into());
            self.meta.propose(Command::SetSetting { name, value }, Some(term)).await?;
        }
        Ok(())
    }

    /// Lets the scheduler merge the initial ranges under load.
    async fn mark_automatic(&self, term: u64) {
        let ranges: Vec<_> = self.meta.state().seeds().iter().map(|d| d.id).collect();
        if let Err(error) = self.meta.propose(Command::MarkAutomatic { ranges }, Some(term)).await {
            tracing::info!(%error, "the initial boundaries count as an operator's");
        }
    }

    /// Whether all nodes have created their initial replicas, and the seeds are still there. If a node dies
    /// before, its replicas are moved to other nodes after a while, and the node is no longer waited for.
    fn is_seeded(&self) -> bool {
        let view = self.registry.view();
        let replicas = view.state.seeds().iter().flat_map(|d| &d.replicas);
        let nodes: BTreeSet<_> = replicas.map(|r| r.node).collect();
        let mut holders = nodes.iter().filter(|node| view.state.seeds_of(**node).next().is_some());
        let seeded = |node: &NodeId| {
            let heartbeat = view.reports.nodes.heartbeat(*node);
            heartbeat.is_some_and(|(_, h)| h.seeded >= SEED_NUMBER)
        };
        !nodes.is_empty() && holders.all(seeded)
    }
}
