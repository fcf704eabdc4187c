//! Which nodes belong to the cluster.
//!
//! A process that is refused here ends, so a refusal must be certain: a member that has lost its leadership
//! without knowing it may lack a registration.

use super::decommission;
use crate::member::{Meta, unexpected};
use crate::node_logs::{LogCheck, LogPositions};
use crate::oracle::Oracle;
use crate::registry::{NodeReport, Registry};
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, LogPosition, NodeDetails, NodeIntent, NodeRecord, Reply};
use crate::upgrade::too_old;
use isotherm_types::limits::NODES_MAX;
use isotherm_types::{ClusterId, ClusterVersion, Incarnation, NodeId, RaftTiming, Timestamp};
use std::ops::RangeInclusive;
use std::sync::Arc;

/// A process that starts as a node.
#[derive(Debug)]
pub(crate) struct NodeStart {
    /// `None`: a new node.
    pub node: Option<NodeId>,
    /// The cluster that its data belong to.
    pub cluster: Option<ClusterId>,
    pub details: NodeDetails,
    /// The cluster versions that its software supports.
    pub supports: RangeInclusive<ClusterVersion>,
    /// Where its log ended when it was opened; zeros if the log is empty.
    pub log: LogPosition,
}

/// What a node gets with its registration.
#[derive(Debug)]
pub(crate) struct Registration {
    pub cluster: ClusterId,
    pub node: NodeId,
    pub incarnation: Incarnation,
    /// Raft timing of the data ranges.
    pub timing: RaftTiming,
    /// A timestamp that was issued after the node registered.
    pub ts: Timestamp,
    pub version: ClusterVersion,
    /// The log of the node is behind, and the node was admitted because its votes are needed.
    pub is_log_behind: bool,
}

/// Registers nodes, and checks who sends heartbeats.
pub(crate) struct NodeDirectory {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    log_positions: Arc<LogPositions>,
    oracle: Oracle,
    /// Held from the check of an intent until it is agreed, so that two nodes that leave do not count on each other.
    intents: tokio::sync::Mutex<()>,
}

fn not_found(why: String) -> RequestError {
    RequestError::new(Reason::NotFound, why)
}

/// Refuses a new node if there are too many `known` ones: responses list all nodes.
fn check_new(known: usize) -> Result<(), RequestError> {
    if known < NODES_MAX {
        return Ok(());
    }
    let why = format!(
        "the cluster knows {NODES_MAX} nodes, which is the limit: those that were decommissioned count as \
         well"
    );
    Err(RequestError::new(Reason::Condition, why))
}

/// Whether a process that supports these versions can be part of a cluster at `version`.
fn check_supported(
    version: ClusterVersion,
    supports: &RangeInclusive<ClusterVersion>,
) -> Result<(), RequestError> {
    // An older cluster is about to be raised, and needs the report of this node for that.
    let version = version.max(ClusterVersion::OLDEST);
    let why = if let Some(why) = too_old("this node", *supports.end()) {
        why
    } else if version > *supports.end() {
        format!(
            "the cluster is at version {version}, and this node supports {} at most: its software is \
             too old, an upgrade that is finalized cannot be taken back. Start it with the newer one",
            supports.end()
        )
    } else if version < *supports.start() {
        format!(
            "the cluster is at version {version}, and this node supports {} at least: its software \
             is too new. Upgrade step by step, and finalize each with `isotherm upgrade finalize`",
            supports.start()
        )
    } else {
        return Ok(());
    };
    Err(RequestError::new(Reason::Incompatible, why))
}

impl NodeDirectory {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        log_positions: Arc<LogPositions>,
        oracle: Oracle,
    ) -> Self {
        Self { meta, registry, log_positions, oracle, intents: tokio::sync::Mutex::new(()) }
    }

    /// Registers a node that starts. `None`: its log is behind, and it is not known yet whether it may join.
    /// Nothing was registered, and the process tries again.
    pub(crate) async fn register(
        &self,
        start: NodeStart,
    ) -> Result<Option<Registration>, RequestError> {
        let NodeStart { node, cluster, details, supports, log } = start;
        let (cluster, timing) = self.check_start(node, cluster, &supports)?;
        let log_check = match node {
            Some(node) => match self.log_positions.check(node, log) {
                Ok(checked) => checked,
                Err(refused) => {
                    self.meta.ensure_leading().await?;
                    return Err(refused);
                }
            },
            None => LogCheck::Complete,
        };
        if log_check == LogCheck::Pending {
            return Ok(None);
        }
        // Otherwise every attempt would register a start, and then fail for lack of a timestamp.
        self.oracle.check_clock()?;
        let command = Command::RegisterNode { node, details };
        let (node, incarnation) = match self.meta.propose(command, None).await? {
            Reply::Node { id, incarnation } => (id, incarnation),
            Reply::Refused(why) => return Err(RequestError::new(Reason::Incompatible, why)),
            other => return Err(unexpected(other)),
        };
        // Check again: the version may have been raised meanwhile, without regard to this node.
        let version = self.meta.state().version();
        check_supported(version, &supports)?;
        self.registry.register(node, incarnation);
        let is_log_behind = log_check == LogCheck::Needed;
        self.log_positions.note_admission(node, is_log_behind);
        tracing::info!(node_id = %node, %incarnation, "node registered");
        let ts = self.oracle.timestamps(1).await?;
        Ok(Some(Registration { cluster, node, incarnation, timing, ts, version, is_log_behind }))
    }

    /// Refuses nodes of other clusters, software that does not fit, and more nodes than there may be.
    fn check_start(
        &self,
        node: Option<NodeId>,
        cluster: Option<ClusterId>,
        supports: &RangeInclusive<ClusterVersion>,
    ) -> Result<(ClusterId, RaftTiming), RequestError> {
        let state = self.meta.state();
        let founded = state.cluster().zip(state.timing()).ok_or_else(|| {
            RequestError::new(Reason::Unavailable, "the cluster does not exist yet")
        })?;
        let ours = founded.0;
        if let Some(other) = cluster.filter(|cluster| *cluster != ours) {
            let why = format!(
                "the node's data belongs to cluster {other}, this is {ours}: start it with the meta \
                 service of its own cluster or with an empty data directory"
            );
            return Err(RequestError::new(Reason::Incompatible, why));
        }
        if let Some(why) = node.and_then(|node| state.recoveries().refusal_of(node)) {
            return Err(RequestError::new(Reason::Incompatible, why));
        }
        check_supported(state.version(), supports)?;
        if node.is_none() {
            check_new(state.nodes().len())?;
        }
        Ok(founded)
    }

    /// Whether the agreed state lacks this start of a node, because it is an older copy.
    pub(crate) fn lacks(&self, node: NodeId, incarnation: Incarnation, address: &str) -> bool {
        let state = self.meta.state();
        let is_missing = match state.nodes().get(&node) {
            Some(known) => known.incarnation < incarnation,
            // Otherwise it was removed on purpose, when the later one registered.
            None => !state.nodes().range(node..).any(|(_, later)| later.details.address == address),
        };
        is_missing && state.version() >= ClusterVersion::OLDER_COPIES
    }

    /// Registers a start that the agreed state [lacks](Self::lacks).
    pub(crate) async fn adopt(&self, node: NodeId, record: NodeRecord) -> Result<(), RequestError> {
        check_new(self.meta.state().nodes().keys().filter(|id| **id != node).count())?;
        tracing::warn!(node_id = %node, incarnation = %record.incarnation, "adopting a node that the state lacks");
        match self.meta.propose(Command::AdoptNode { node, record }, None).await? {
            Reply::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Refuses heartbeats of other clusters, of unknown nodes, and of incarnations that are not the last.
    pub(crate) fn check_sender(
        &self,
        cluster: Option<ClusterId>,
        node: NodeId,
        incarnation: Incarnation,
    ) -> Result<(), RequestError> {
        self.meta.check_cluster(cluster)?;
        let state = self.meta.state();
        if let Some(why) = state.recoveries().refusal_of(node) {
            return Err(RequestError::new(Reason::Incompatible, why));
        }
        let Some(record) = state.nodes().get(&node) else {
            return Err(not_found(format!(
                "node {node} is not registered: it had no replicas when another node registered with \
                 its address. Start it with an empty data directory to make a new node of it"
            )));
        };
        let last = record.incarnation;
        let why = if last > incarnation {
            format!(
                "node {node} was started again as {last}: {incarnation} is an earlier start of it, \
                 or its data directory is used twice. Keep one of the two"
            )
        } else if last < incarnation {
            format!(
                "the last start of node {node} that this meta service knows is {last}, and this is \
                 {incarnation}: the meta service was restored from an old state. Restore its newest \
                 state"
            )
        } else {
            return Ok(());
        };
        Err(RequestError::new(Reason::Condition, why))
    }

    /// Takes a heartbeat, whose sender was checked. Returns whether the node has to report all of its
    /// replicas again.
    pub(crate) fn heartbeat(&self, report: NodeReport) -> Result<bool, RequestError> {
        let supports = ClusterVersion::FIRST..=report.heartbeat.supports;
        check_supported(self.meta.state().version(), &supports)?;
        self.log_positions.note(report.node, report.incarnation, report.heartbeat.log_synced);
        Ok(self.registry.heartbeat(report))
    }

    /// Notes that a node does not start because its data are damaged. `what`: a description.
    pub(crate) fn report_damage(&self, node: NodeId, what: String) -> Result<(), RequestError> {
        if !self.meta.state().nodes().contains_key(&node) {
            return Err(not_found(format!("node {node} is not registered")));
        }
        tracing::error!(node_id = %node, what, "a node does not start because its data are damaged");
        self.registry.note_damage(node, what);
        Ok(())
    }

    /// Refuses an intent that the cluster cannot carry out now. Changes nothing.
    pub(crate) fn check_intent(
        &self,
        node: NodeId,
        intent: NodeIntent,
        allows_zone_risk: bool,
    ) -> Result<(), RequestError> {
        if !self.meta.state().nodes().contains_key(&node) {
            return Err(not_found(format!("there is no node {node}")));
        }
        if intent == NodeIntent::Draining && !self.may_others_lead(node) {
            let why = format!(
                "node {node} is the last that may lead: its ranges would have no leader. Start or undrain \
                 another node first"
            );
            return Err(RequestError::new(Reason::Condition, why));
        }
        if intent == NodeIntent::Decommissioning {
            // Before the view: both lock the state.
            let settings = self.meta.settings();
            decommission::check(
                &self.registry.view(),
                node,
                &settings.scheduler,
                allows_zone_risk,
            )?;
        }
        Ok(())
    }

    /// Changes the intent of a node, by order of the operator.
    pub(crate) async fn set_intent(
        &self,
        node: NodeId,
        intent: NodeIntent,
        allows_zone_risk: bool,
    ) -> Result<(), RequestError> {
        let changed = self.change_intent(node, intent, allows_zone_risk).await;
        // An earlier order can be carried out at any moment, also between the check of its repeat and the proposal.
        let is_carried_out = intent == NodeIntent::Decommissioning
            && self.meta.state().intent(node) == NodeIntent::Decommissioned;
        if is_carried_out { Ok(()) } else { changed }
    }

    async fn change_intent(
        &self,
        node: NodeId,
        intent: NodeIntent,
        allows_zone_risk: bool,
    ) -> Result<(), RequestError> {
        let _guard = self.intents.lock().await;
        self.check_intent(node, intent, allows_zone_risk)?;
        match self.meta.propose(Command::SetIntent { node, intent }, None).await? {
            Reply::Done => {
                tracing::info!(node_id = %node, %intent, "the intent of a node was changed");
                Ok(())
            }
            other => Err(unexpected(other)),
        }
    }

    /// Whether another node than `node` is alive and may lead.
    fn may_others_lead(&self, node: NodeId) -> bool {
        let view = self.registry.view();
        view.state.nodes().keys().any(|other| {
            *other != node
                && view.state.intent(*other) == NodeIntent::Active
                && view.reports.nodes.state(*other, view.now).counts_as_alive()
        })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn number_of_nodes_is_limited() {
        assert!(check_new(NODES_MAX - 1).is_ok(), "the last one");
        let refused = check_new(NODES_MAX).unwrap_err();
        assert_eq!(refused.reason, Reason::Condition);
        assert!(refused.message.contains("knows 2000 nodes"), "{refused}");
    }
}
