//! Everything that nodes have reported to one leader.

use super::activities::Activities;
use super::heartbeat::{Hosted, NodeReport, StuckJob, Waits};
use super::leaders::Leaders;
use super::loads::{Load, Loads};
use super::nodes::NodeReports;
use crate::health::HealthView;
use crate::metrics as names;
use isotherm_types::{ClusterVersion, Incarnation, NodeId, RangeId};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The reports of nodes. In memory only, and only while this member leads.
#[derive(Debug)]
pub struct Reports {
    pub nodes: NodeReports,
    pub leaders: Leaders,
    pub loads: Loads,
    pub activities: Activities,
    pub(crate) health: HealthView,
    /// Nodes that do not start because their data are damaged, with a description.
    pub damaged_nodes: BTreeMap<NodeId, String>,
    /// For each node the ranges whose replicas there cannot be read.
    pub damaged_ranges: BTreeMap<NodeId, Vec<RangeId>>,
    /// From the last heartbeat of each node.
    pub waits: BTreeMap<NodeId, Vec<Waits>>,
    /// From the last heartbeat of each node.
    pub stuck_jobs: BTreeMap<NodeId, StuckJob>,
    /// Nodes that wait because they know a newer state than the agreed one, with the version that each supports.
    pub ahead: BTreeMap<NodeId, ClusterVersion>,
}

impl Reports {
    /// For a leader that was elected `now`.
    pub fn new(now: Instant) -> Self {
        Self {
            nodes: NodeReports::new(now),
            leaders: Leaders::new(now),
            loads: Loads::default(),
            activities: Activities::new(now),
            health: HealthView::default(),
            damaged_nodes: BTreeMap::new(),
            damaged_ranges: BTreeMap::new(),
            waits: BTreeMap::new(),
            stuck_jobs: BTreeMap::new(),
            ahead: BTreeMap::new(),
        }
    }

    /// Notes the start of a node. Reports of its earlier incarnations are removed.
    pub fn register(&mut self, node: NodeId, incarnation: Incarnation, now: Instant) {
        self.nodes.register(node, incarnation, now);
        self.leaders.forget_node(node);
        self.waits.remove(&node);
        self.stuck_jobs.remove(&node);
    }

    /// Notes a heartbeat, except for its descriptors. The caller has checked that it is from the last
    /// incarnation of the node.
    pub fn note(&mut self, report: &mut NodeReport, now: Instant) {
        let node = report.node;
        if !self.nodes.is_known(node, report.incarnation) {
            self.register(node, report.incarnation, now);
        }
        self.nodes.note_heartbeat(node, report.heartbeat, now);
        self.waits.insert(node, std::mem::take(&mut report.waits));
        match report.stuck_job.take() {
            Some(job) => self.stuck_jobs.insert(node, job),
            None => self.stuck_jobs.remove(&node),
        };
        if let Some(activity) = report.activity.take() {
            self.activities.note(node, activity, now);
        }
        self.health.note_sync_wait(
            node,
            Duration::from_millis(report.heartbeat.log_waiting_ms),
            now,
        );
        if let Some(health) = report.health.take() {
            self.health.note_report(node, health, now);
        }
        self.damaged_nodes.remove(&node);
        if report.damaged.is_empty() {
            self.damaged_ranges.remove(&node);
        } else {
            self.damaged_ranges.insert(node, std::mem::take(&mut report.damaged));
        }
        for replica in &mut report.replicas {
            let range = replica.descriptor.id;
            self.nodes.note_replica(node, range, Some(Hosted::from(&*replica)));
            self.leaders.report(node, range, replica.term, replica.led.take());
        }
        for (range, term, load) in report.loads.drain(..) {
            self.loads.note(range, term, load);
        }
        for range in &report.gone {
            self.nodes.note_replica(node, *range, None);
        }
    }

    /// The load that `range` serves. The report of a dead leader is never withdrawn, so it ends when no election has replaced it.
    pub fn served_load(&self, range: RangeId) -> Option<&Load> {
        self.loads.of(range).filter(|_| !self.leaders.is_leaderless(range))
    }

    /// Updates since when ranges have had problems, see [`Leaders::update_problems`], and removes the loads
    /// of former leaders.
    pub fn update_ranges(
        &mut self,
        leaderless: impl Iterator<Item = RangeId>,
        silent_replicas: impl Iterator<Item = RangeId>,
        now: Instant,
    ) {
        let leaders = &self.leaders;
        self.loads.expire(|range| leaders.of(range).map(|leader| leader.term), now);
        self.leaders.update_problems(leaderless, silent_replicas, now);
    }

    /// Removes reports on ranges that no longer exist. The leader of a range that is not in the map yet is
    /// kept as long as a node reports the range, because leaders report only changes.
    pub fn forget_ranges(&mut self, exists: impl Fn(RangeId) -> bool) {
        self.loads.retain(&exists);
        let nodes = &self.nodes;
        self.leaders.retain(|range| exists(range) || nodes.is_reported(range));
        metrics::gauge!(names::REPORTED_REPLICAS).set(self.nodes.replicas() as f64);
        metrics::gauge!(names::REPORTED_LEADERS).set(self.leaders.len() as f64);
        metrics::gauge!(names::LOAD_KEYS_BYTES).set(self.loads.keys_bytes() as f64);
    }

    /// Removes nodes that are no longer registered.
    pub fn forget_nodes(&mut self, is_registered: impl Fn(NodeId) -> bool) {
        self.nodes.retain(&is_registered);
        self.activities.retain(&is_registered);
        self.waits.retain(|node, _| is_registered(*node));
        self.damaged_nodes.retain(|node, _| is_registered(*node));
        self.damaged_ranges.retain(|node, _| is_registered(*node));
    }
}

#[cfg(test)]
mod tests {
    use super::super::heartbeat::{Heartbeat, ReplicaReport};
    use super::super::leaders::LeaderReport;
    use super::*;
    use isotherm_types::{KeyRange, RangeDescriptor, ReplicaId};

    const N: NodeId = NodeId(1);
    const R: RangeId = RangeId(5);

    /// A heartbeat of a node that leads `led` and no longer has `gone`.
    fn report(led: &[RangeId], gone: &[RangeId]) -> NodeReport {
        let replica = ReplicaId(1);
        let leads =
            || LeaderReport { node: N, term: 4, replica, live: Vec::new(), ..Default::default() };
        let replicas = led.iter().map(|range| ReplicaReport {
            replica,
            term: 4,
            led: Some(leads()),
            descriptor: RangeDescriptor::first(*range, KeyRange::all(), &[N]),
            children: Vec::new(),
        });
        NodeReport {
            node: N,
            incarnation: Incarnation(1),
            heartbeat: Heartbeat::default(),
            replicas: replicas.collect(),
            loads: Vec::new(),
            gone: gone.to_vec(),
            damaged: Vec::new(),
            waits: Vec::new(),
            activity: None,
            health: None,
            stuck_job: None,
        }
    }

    #[test]
    fn leader_is_kept_for_reported_ranges_that_the_map_lacks() {
        let now = Instant::now();
        let (child, gone) = (RangeId(6), RangeId(7));
        let mut reports = Reports::new(now);
        reports.note(&mut report(&[R, child, gone], &[]), now);
        reports.note(&mut report(&[], &[gone]), now);
        reports.forget_ranges(|range| range == R);
        let led = [R, child, gone].map(|range| reports.leaders.of(range).is_some());
        assert_eq!(led, [true, true, false]);
        reports.forget_nodes(|_| false);
        assert!(!reports.nodes.has_heard_of(N));
    }

    #[test]
    fn restarted_node_leads_nothing_until_it_reports_it() {
        let now = Instant::now();
        let mut reports = Reports::new(now);
        reports.note(&mut report(&[R], &[]), now);
        reports.register(N, Incarnation(2), now);
        assert_eq!(reports.leaders.of(R), None);
    }
}
