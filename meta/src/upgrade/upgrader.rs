//! Raises the cluster version.

use super::inventory::{Process, ProcessKind, VersionInventory};
use crate::member::{MemberClient, Meta, unexpected};
use crate::registry::{DOWN_AFTER, Registry};
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, NodeIntent, Reply};
use isotherm_types::limits::{self, LABEL_BYTES_MAX};
use isotherm_types::{ClusterVersion, NodeId};
use std::sync::Arc;
use std::time::Duration;

/// Time limit of another member to report what it supports.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause between two checks of a cluster that has yet to raise itself.
const CHECK_PAUSE: Duration = Duration::from_millis(250);

/// Finds out what the processes of the cluster support, and raises the version.
pub(crate) struct Upgrader {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    client: Arc<dyn MemberClient>,
}

impl Upgrader {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        client: Arc<dyn MemberClient>,
    ) -> Self {
        Self { meta, registry, client }
    }

    /// Asks every member which version it supports. Nodes report it with their heartbeats.
    pub(crate) async fn inventory(&self) -> VersionInventory {
        let members = self.meta.members();
        let members = members.iter().map(|(id, address)| async move {
            let report = if *id == self.meta.me() {
                Some(self.meta.report())
            } else {
                let report = tokio::time::timeout(QUERY_TIMEOUT, self.client.report(address)).await;
                report.ok().and_then(Result::ok).filter(|report| {
                    report.member == *id
                        && report.cluster.is_none_or(|of| Some(of) == self.meta.cluster())
                })
            };
            let supports = report.as_ref().map(|report| report.supports);
            let mut software = report.map_or_else(String::new, |report| report.software);
            limits::cut_to(&mut software, LABEL_BYTES_MAX);
            let (kind, address) = (ProcessKind::Meta, address.clone());
            Process { kind, id: id.get(), address, software, supports }
        });
        let mut processes = futures::future::join_all(members).await;
        let view = self.registry.view();
        let mut replicas_behind = 0;
        for (id, record) in view.state.nodes() {
            if view.state.intent(*id) == NodeIntent::Decommissioned {
                continue;
            }
            let heartbeat = view.reports.nodes.heartbeat(*id);
            let heartbeat = heartbeat
                .filter(|(at, _)| view.now.saturating_duration_since(*at) < DOWN_AFTER)
                .map(|(_, heartbeat)| heartbeat);
            let ahead = &view.reports.ahead;
            let supports = heartbeat.map(|heartbeat| heartbeat.supports).or(ahead.get(id).copied());
            // An older copy of the state can list nodes that are gone, and cannot remove them before the upgrade.
            if supports.is_none() && !ahead.is_empty() {
                continue;
            }
            // If a node does not know the version yet, none of its replicas can have been raised to it.
            replicas_behind += heartbeat.map_or(0, |heartbeat| {
                let knows_version = heartbeat.knows >= view.state.version();
                if knows_version { heartbeat.replicas_behind } else { heartbeat.replicas }
            });
            processes.push(Process {
                kind: ProcessKind::Node,
                id: id.get(),
                address: record.details.address.clone(),
                software: record.details.version.clone(),
                supports,
            });
        }
        let (version, starts) = (view.state.version(), view.state.starts());
        VersionInventory { version, processes, replicas_behind, starts }
    }

    /// Raises an older cluster to [`ClusterVersion::OLDEST`] as soon as every process has reported that it supports that
    /// version. Returns once the cluster has it.
    pub(crate) async fn raise_to_oldest(&self, term: u64) {
        let (to, mut logged) = (ClusterVersion::OLDEST, Vec::new());
        while self.meta.state().version() < to {
            let mut inventory = self.inventory().await;
            inventory.processes.retain(|process| !self.is_given_up(process));
            // Replicas that are behind do not count: one entry raises a range by any number of versions.
            let unfit = inventory.unfit_processes();
            if unfit.is_empty() {
                if let Err(error) = self.raise(term, to, inventory.starts).await {
                    tracing::debug!(%error, "the cluster version was not raised, trying again");
                }
            } else if unfit != logged {
                tracing::warn!(
                    cluster_version = inventory.version.0,
                    blockers = unfit.join("; "),
                    "writes wait until the cluster can be raised to version {to}"
                );
                logged = unfit;
            }
            tokio::time::sleep(CHECK_PAUSE).await;
        }
    }

    /// Whether `process` is a node that the operator is decommissioning. If it had the quorum of a range, that ends only
    /// with a recovery, which needs the raise.
    fn is_given_up(&self, process: &Process) -> bool {
        process.kind == ProcessKind::Node
            && self.meta.state().intent(NodeId(process.id)) == NodeIntent::Decommissioning
    }

    /// Raises the version. `starts`: the number of node starts when the caller chose `to`. Refused if a node has started
    /// since.
    pub(crate) async fn raise(
        &self,
        term: u64,
        to: ClusterVersion,
        starts: u64,
    ) -> Result<(), RequestError> {
        let from = self.meta.state().version();
        match self.meta.propose(Command::RaiseVersion { to, starts }, Some(term)).await? {
            Reply::Done => {
                tracing::info!(from = from.0, to = to.0, "the cluster version was raised");
                Ok(())
            }
            other => Err(unexpected(other)),
        }
    }

    /// Raises the version as far as all processes support it, by order of the operator. Returns the version
    /// that the cluster uses then.
    pub(crate) async fn finalize(&self) -> Result<ClusterVersion, RequestError> {
        let term = self.meta.ensure_leading().await?;
        let inventory = self.inventory().await;
        let blockers = inventory.blockers();
        if !blockers.is_empty() {
            let why = format!("the upgrade cannot be finalized: {}", blockers.join("; "));
            return Err(RequestError::new(Reason::Condition, why));
        }
        let to = inventory.supported_by_all();
        if to > inventory.version {
            self.raise(term, to, inventory.starts).await?;
        }
        Ok(to)
    }
}
