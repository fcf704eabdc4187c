//! What nodes have done in the last seconds, as their heartbeats report it.

use super::heartbeat::Heartbeat;
use super::nodes::{HEARTBEAT, NodeReports};
use isotherm_types::NodeId;
use isotherm_types::activity::{Activity, Figures};
use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

/// The time that counts as now.
pub const RECENT: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
struct Reported {
    /// Heartbeats that follow each other closely share an element.
    recent: VecDeque<(Instant, Activity)>,
    unrecorded: Activity,
}

/// The reports of all nodes. Those with older software send none.
#[derive(Debug)]
pub struct Activities {
    by_node: BTreeMap<NodeId, Reported>,
    elected: Instant,
    recorded: Instant,
}

/// What one node did during an interval, and its state at the end.
#[derive(Debug, Clone, Default)]
pub struct NodeActivity {
    pub id: NodeId,
    pub activity: Activity,
    pub heartbeat: Heartbeat,
}

impl Activities {
    pub fn new(now: Instant) -> Self {
        Self { by_node: BTreeMap::new(), elected: now, recorded: now }
    }

    pub fn note(&mut self, node: NodeId, activity: Activity, now: Instant) {
        let Reported { recent, unrecorded } = self.by_node.entry(node).or_default();
        unrecorded.add(&activity);
        while recent.pop_front_if(|(at, _)| now.saturating_duration_since(*at) >= RECENT).is_some()
        {
        }
        match recent.back_mut() {
            Some((at, last)) if now.saturating_duration_since(*at) < HEARTBEAT => {
                last.add(&activity)
            }
            _ => recent.push_back((now, activity)),
        }
    }

    /// What each node has done within [`RECENT`].
    pub fn recent(&self, nodes: &NodeReports, now: Instant) -> Vec<NodeActivity> {
        let interval = now.saturating_duration_since(self.elected).min(RECENT);
        let sum = |(node, reported): (&NodeId, &Reported)| {
            let mut sum = Activity::default();
            let recent = reported
                .recent
                .iter()
                .filter(|(at, _)| now.saturating_duration_since(*at) < RECENT);
            recent.for_each(|(_, activity)| sum.add(activity));
            NodeActivity::during(interval, *node, sum, nodes)
        };
        self.by_node.iter().filter_map(sum).collect()
    }

    /// What each node has done since the last call.
    pub fn take_unrecorded(&mut self, nodes: &NodeReports, now: Instant) -> Vec<NodeActivity> {
        let interval = now.saturating_duration_since(std::mem::replace(&mut self.recorded, now));
        let take = |(node, reported): (&NodeId, &mut Reported)| {
            NodeActivity::during(interval, *node, std::mem::take(&mut reported.unrecorded), nodes)
        };
        self.by_node.iter_mut().filter_map(take).collect()
    }

    /// Removes nodes that are no longer registered.
    pub fn retain(&mut self, is_registered: impl Fn(NodeId) -> bool) {
        self.by_node.retain(|node, _| is_registered(*node));
    }
}

impl NodeActivity {
    /// `None` if the node has reported nothing.
    fn during(
        interval: Duration,
        id: NodeId,
        mut activity: Activity,
        nodes: &NodeReports,
    ) -> Option<Self> {
        if activity.micros == 0 {
            return None;
        }
        // A node that was down for a part of the interval did nothing then. Otherwise its own time is the more exact one.
        if Duration::from_micros(activity.micros) < interval.saturating_sub(2 * HEARTBEAT) {
            activity.micros = interval.as_micros() as u64;
        }
        let heartbeat = nodes.heartbeat(id).map(|(_, heartbeat)| heartbeat).unwrap_or_default();
        Some(Self { id, activity, heartbeat })
    }

    pub fn figures(&self) -> Figures {
        let Heartbeat { load, memory_bytes, disk_total_bytes, disk_free_bytes, .. } =
            self.heartbeat;
        let mut figures = self.activity.figures();
        figures.cores = if load.is_finite() { load as f32 } else { 0.0 };
        figures.memory_bytes = memory_bytes as f32;
        figures.disk_used_bytes = disk_total_bytes.saturating_sub(disk_free_bytes) as f32;
        figures.disk_free_bytes = disk_free_bytes as f32;
        figures.data_dir_bytes = self.heartbeat.data_dir_bytes as f32;
        figures
    }

    /// The counts of all `nodes` together.
    pub fn sum(nodes: &[Self]) -> Activity {
        let mut all = Activity::default();
        nodes.iter().for_each(|node| all.add(&node.activity));
        // They ran side by side.
        all.micros /= nodes.len().max(1) as u64;
        all
    }

    /// The figures of all `nodes` together.
    pub fn cluster_figures(nodes: &[Self]) -> Figures {
        let mut cluster = Self::sum(nodes).figures();
        for node in nodes.iter().map(Self::figures) {
            cluster.cores += node.cores;
            cluster.memory_bytes += node.memory_bytes;
            cluster.disk_used_bytes += node.disk_used_bytes;
            cluster.disk_free_bytes += node.disk_free_bytes;
        }
        // The sum of only some nodes would look like lost data.
        if nodes.iter().all(|node| node.heartbeat.data_dir_bytes > 0) {
            cluster.data_dir_bytes =
                nodes.iter().map(|node| node.heartbeat.data_dir_bytes as f32).sum();
        }
        cluster
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn older_node_has_used_space_but_no_size_of_its_directory() {
        let node = |data_dir_bytes| NodeActivity {
            heartbeat: Heartbeat {
                disk_total_bytes: 100,
                disk_free_bytes: 30,
                data_dir_bytes,
                ..Heartbeat::default()
            },
            ..NodeActivity::default()
        };
        let disk = |sizes: [u64; 2]| {
            let all = NodeActivity::cluster_figures(&sizes.map(node));
            (all.disk_used_bytes as u64, all.data_dir_bytes as u64)
        };
        assert_eq!([[5, 6], [5, 0]].map(disk), [(140, 11), (140, 0)]);
    }

    #[test]
    fn every_count_is_recorded_once_and_is_recent_for_five_seconds() {
        let start = Instant::now();
        let (mut activities, nodes) = (Activities::new(start), NodeReports::new(start));
        let at = |beat: u32| start + Duration::from_millis(100) * beat;
        let report = |errors| Activity { micros: 100_000, errors, ..Activity::default() };
        for beat in 1..=100 {
            activities.note(NodeId(1), report(u64::from(beat <= 40)), at(beat));
            // This one fails after two seconds.
            if beat <= 20 {
                activities.note(NodeId(2), report(1), at(beat));
            }
        }
        assert!(activities.by_node[&NodeId(1)].recent.len() <= 10);
        let errors =
            |all: &[NodeActivity]| Vec::from_iter(all.iter().map(|node| node.figures().errors));
        assert_eq!(errors(&activities.recent(&nodes, at(100))), [0.0]);
        let recorded = activities.take_unrecorded(&nodes, at(100));
        assert_eq!(errors(&recorded), [4.0, 2.0]);
        assert_eq!(NodeActivity::cluster_figures(&recorded).errors, 6.0);
        assert!(activities.take_unrecorded(&nodes, at(200)).is_empty());
    }
}
