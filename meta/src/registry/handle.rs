//! The cluster as the leader knows it.

use super::heartbeat::NodeReport;
use super::pending_descriptors::PendingDescriptors;
use super::reports::Reports;
use super::view::View;
use crate::health::{Kind, Zones};
use crate::member::{Meta, unexpected};
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, NodeIntent, Reply};
use isotherm_types::labels::zone_of;
use isotherm_types::limits::RANGES_MAX;
use isotherm_types::{Incarnation, NodeId, RangeDescriptor, RangeId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// Maximum ids per request.
const IDS_MAX: u32 = 100_000;
const HEALTH_INTERVAL: Duration = Duration::from_millis(250);

/// Collects what nodes report, and adds changed descriptors to the map. Only the leader uses it: on other
/// members the reports are left from when the member last led.
///
/// Locks are taken in this order: the agreed state, the reports, the pending descriptors.
pub(crate) struct Registry {
    meta: Arc<Meta>,
    reports: Mutex<Reports>,
    pending: Mutex<PendingDescriptors>,
    /// Wakes the task of the leader.
    changed: Notify,
}

impl Registry {
    pub(crate) fn new(meta: Arc<Meta>) -> Self {
        let reports = Mutex::new(Reports::new(Instant::now()));
        Self { meta, reports, pending: Mutex::default(), changed: Notify::new() }
    }

    /// Forgets all reports: this member was elected just now.
    pub(crate) fn reset(&self) {
        *self.reports.lock() = Reports::new(Instant::now());
        *self.pending.lock() = PendingDescriptors::default();
    }

    /// The cluster now. The caller drops it before it waits for anything.
    pub(crate) fn view(&self) -> View<'_> {
        let state = self.meta.state();
        View { state, reports: self.reports.lock(), now: Instant::now() }
    }

    /// Returns when a heartbeat has changed something for the leader.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Notes the start of a node.
    pub(crate) fn register(&self, node: NodeId, incarnation: Incarnation) {
        let mut reports = self.reports.lock();
        reports.register(node, incarnation, Instant::now());
        reports.health.note_start(node, Instant::now());
    }

    /// Keeps the verdicts about the health of the nodes up to date, until dropped.
    pub(crate) async fn judge_health(&self) {
        loop {
            tokio::time::sleep(HEALTH_INTERVAL).await;
            let slow_above = self.meta.settings().slow_above;
            let View { state, mut reports, now } = self.view();
            let nodes = state
                .nodes()
                .iter()
                .filter(|(id, _)| state.intent(**id) != NodeIntent::Decommissioned);
            let zones: Zones = nodes
                .map(|(id, node)| (*id, zone_of(&node.details.labels).map(str::to_owned)))
                .collect();
            for (id, cause) in reports.health.update(zones, slow_above, now) {
                tracing::warn!("{} {cause}", Kind::Nodes.name(id));
            }
        }
    }

    /// Notes a heartbeat, whose sender was checked. Returns whether the node has to report all of its
    /// replicas again, because this leader does not know all of them.
    pub(crate) fn heartbeat(&self, mut report: NodeReport) -> bool {
        let (is_change, lacks_reports) = {
            let mut reports = self.reports.lock();
            let known = reports.nodes.heartbeat(report.node);
            let is_known = known.is_some_and(|(_, h)| h.seeded == report.heartbeat.seeded);
            reports.note(&mut report, Instant::now());
            (!is_known, reports.nodes.lacks_reports(report.node))
        };
        let replicas = report.replicas.into_iter();
        let is_new =
            self.buffer(replicas.flat_map(|r| [r.descriptor].into_iter().chain(r.children)));
        if is_new || is_change {
            self.changed.notify_one();
        }
        lacks_reports
    }

    /// Notes that a node does not start because its data are damaged. Does not count as a heartbeat: the
    /// replicas of a node that restarts and reports this repeatedly must still be replaced.
    pub(crate) fn note_damage(&self, node: NodeId, what: String) {
        self.reports.lock().damaged_nodes.insert(node, what);
    }

    /// Offers descriptors from the response of a node to the map.
    pub(crate) fn offer(&self, descriptors: Vec<RangeDescriptor>) {
        if self.buffer(descriptors.into_iter()) {
            self.changed.notify_one();
        }
    }

    /// Buffers descriptors that are newer than the map. Returns whether there are any.
    fn buffer(&self, descriptors: impl Iterator<Item = RangeDescriptor>) -> bool {
        let state = self.meta.state();
        if !state.is_bootstrapped() {
            return false;
        }
        let mut pending = self.pending.lock();
        let mut is_new = false;
        for descriptor in descriptors {
            is_new |= pending.offer(state.ranges(), descriptor);
        }
        is_new
    }

    /// Adds reported descriptors to the map, as far as they form complete changes.
    pub(crate) async fn propose_descriptors(&self, term: u64) -> Result<(), RequestError> {
        loop {
            let changes = {
                let state = self.meta.state();
                let mut pending = self.pending.lock();
                pending.prune(state.ranges());
                pending.changes(state.ranges())
            };
            if changes.is_empty() {
                return Ok(());
            }
            let proposed = changes.len();
            let command = Command::TakeDescriptors { changes };
            let reply = self.meta.propose(command, Some(term)).await?;
            tracing::debug!(proposed, ?reply, "reported descriptors were proposed");
            if !matches!(reply, Reply::Taken { taken } if taken > 0) {
                return Ok(());
            }
        }
    }

    /// Allocates `count` ids for new ranges, and returns the first.
    pub(crate) async fn allocate_range_ids(&self, count: u32) -> Result<RangeId, RequestError> {
        if !(1..=IDS_MAX).contains(&count) {
            let why = format!("{count} ids cannot be given, only 1 to {IDS_MAX}");
            return Err(RequestError::new(Reason::Invalid, why));
        }
        // All members keep the whole map in memory and send it to each other.
        let ranges = self.meta.state().ranges().len();
        if ranges + count as usize > RANGES_MAX {
            let why = format!(
                "the cluster has {ranges} ranges, and {count} more would be above the limit of \
                 {RANGES_MAX}: set split.size and split.hot_cores higher"
            );
            return Err(RequestError::new(Reason::Condition, why));
        }
        match self.meta.propose(Command::AllocateIds { count }, None).await? {
            Reply::Ids { first } => Ok(first),
            other => Err(unexpected(other)),
        }
    }

    /// Removes reports on ranges and nodes that no longer exist.
    pub(crate) fn forget_removed(&self) {
        let View { state, mut reports, .. } = self.view();
        reports.forget_ranges(|range| state.ranges().get(range).is_some());
        reports.forget_nodes(|node| state.nodes().contains_key(&node));
    }

    /// Call this when the leader receives heartbeats again after it could not.
    pub(crate) fn resume_listening(&self) {
        self.reports.lock().nodes.resume_listening(Instant::now());
    }

    /// Updates since when ranges have had no leader, or a replica that does not respond to it.
    pub(crate) fn update_ranges(
        &self,
        leaderless: impl Iterator<Item = RangeId>,
        silent_replicas: impl Iterator<Item = RangeId>,
    ) {
        self.reports.lock().update_ranges(leaderless, silent_replicas, Instant::now());
    }
}
