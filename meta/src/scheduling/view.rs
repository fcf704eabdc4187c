//! Builds the input of the scheduler: a view of the cluster.

use crate::operations::now_ms;
use crate::registry::{HEARTBEAT, NodeState, RangeHealth, Registry, View};
use crate::state::{Kind, MetaState, NodeIntent};
use isotherm_scheduler::{
    ClusterView, ColumnMemory, DesiredState, Liveness, NodeView, PendingMerge, PendingMove,
    RangeView, SharedPrefix,
};
use isotherm_schema::Tables;
use isotherm_types::{NodeId, RangeDescriptor, RangeId};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Cores of a node that did not report how much CPU it may use.
const CAPACITY_DEFAULT: f64 = 1.0;

/// A node without a heartbeat for this long may be down.
const QUIET_AFTER: Duration = HEARTBEAT.saturating_mul(3);

/// Builds views, whose times are all from the same clock.
#[derive(Debug)]
pub(crate) struct Views {
    /// Zero of the clock.
    began: Instant,
    /// The zone of this member.
    zone: Option<String>,
    /// Descriptors of the last view. Unchanged ones are shared with the next.
    known: HashMap<RangeId, Arc<RangeDescriptor>>,
    /// Since when the leader of a range has not heard of the replica that is being built on a node.
    stalled: HashMap<(RangeId, NodeId), u64>,
    /// The digest of the declared tables, and the prefixes that their rows share with counters.
    shared_prefixes: Option<(u128, Arc<[SharedPrefix]>)>,
}

impl Views {
    pub(crate) fn new(now: Instant, zone: Option<String>) -> Self {
        Self {
            began: now,
            zone,
            known: HashMap::new(),
            stalled: HashMap::new(),
            shared_prefixes: None,
        }
    }

    /// `at` on the clock of the views, in milliseconds.
    pub(super) fn clock(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.began).as_millis()).unwrap_or(u64::MAX)
    }

    /// The current view; `None` before the bootstrap, and while a new leader waits for heartbeats.
    pub(crate) fn view(&mut self, registry: &Registry) -> Option<ClusterView> {
        let known = registry.view();
        let state = &known.state;
        if known.reports.nodes.is_in_grace(known.now) || !state.is_bootstrapped() {
            return None;
        }
        let states = known.node_states();
        let nodes = state.nodes().keys();
        let nodes = nodes.filter(|id| state.intent(**id) != NodeIntent::Decommissioned);
        let mut nodes: BTreeMap<_, _> =
            nodes.map(|id| (*id, self.node(*id, &known, states[id]))).collect();
        let hosts = state.ranges().iter().flat_map(|d| &d.replicas).map(|replica| replica.node);
        for id in hosts.chain(state.moves().running().map(|operation| operation.to)) {
            nodes.entry(id).or_insert_with(|| self.former_node(id, &known));
        }
        let wanted = state.replicas_wanted();
        let ranges =
            state.ranges().iter().map(|d| self.range(d, &known, &states, wanted)).collect();
        if self.known.len() > state.ranges().len() {
            self.known.retain(|range, _| state.ranges().get(*range).is_some());
        }
        let (clock, wall) = (self.clock(known.now), now_ms());
        let started = |started_ms: u64| clock.saturating_sub(wall.saturating_sub(started_ms));
        self.note_stalls(&known);
        let moves = state.moves().running().map(|o| PendingMove {
            range: o.range,
            from: Some(o.from).filter(|from| from.get() != 0),
            to: o.to,
            started_ms: started(o.started_ms),
            stalled_ms: self.stalled.get(&(o.range, o.to)).map_or(0, |since| clock - since),
        });
        let merges = state.merges().running().map(|m| PendingMerge {
            left: m.left,
            right: m.right,
            started_ms: started(m.started_ms),
        });
        Some(ClusterView {
            now_ms: clock,
            nodes,
            ranges,
            moves: moves.collect(),
            merges: merges.collect(),
            replicas_wanted: wanted,
            replicas_max: state.replicas_max(),
            meta_zone: self.zone.clone(),
            shared_prefixes: self.shared_prefixes(state),
        })
    }

    fn shared_prefixes(&mut self, state: &MetaState) -> Arc<[SharedPrefix]> {
        let digest = state.catalog().tables_digest();
        self.shared_prefixes.take_if(|(known, _)| *known != digest);
        let (_, all) = self.shared_prefixes.get_or_insert_with(|| {
            let declared: BTreeMap<String, String> = state.catalog().texts(Kind::Table).collect();
            let all = Tables::of_settings(&declared).shared_prefixes().into_iter();
            (
                digest,
                all.map(|(start, slashes)| SharedPrefix { start: start.into(), slashes }).collect(),
            )
        });
        all.clone()
    }

    fn note_stalls(&mut self, known: &View<'_>) {
        let is_stalled = |(range, to): &(RangeId, NodeId)| {
            let replica = known.state.ranges().get(*range).and_then(|d| d.replica_on(*to));
            let leader = known.reports.leaders.of(*range);
            leader.is_some_and(|leader| {
                replica.is_none_or(|replica| !leader.live.contains(&replica.id))
            })
        };
        let (before, now) = (std::mem::take(&mut self.stalled), self.clock(known.now));
        let stalled = known.state.moves().running().map(|o| (o.range, o.to)).filter(is_stalled);
        self.stalled = stalled.map(|key| (key, before.get(&key).copied().unwrap_or(now))).collect();
    }

    fn node(&self, id: NodeId, known: &View<'_>, state: NodeState) -> NodeView {
        let last = known.reports.nodes.heartbeat(id);
        let is_quiet =
            last.is_some_and(|(at, _)| known.now.saturating_duration_since(at) >= QUIET_AFTER);
        let heartbeat = last.map(|(_, h)| h).unwrap_or_default();
        let silent_since = || self.clock(known.reports.nodes.silent_since(id, known.now));
        let details = &known.state.nodes()[&id].details;
        NodeView {
            id,
            address: Some(details.address.clone()),
            liveness: match state {
                // A node whose process is about to end counts as unknown.
                NodeState::Up | NodeState::ReadOnly if heartbeat.draining => Liveness::Unknown,
                NodeState::Up | NodeState::ReadOnly => Liveness::Up,
                NodeState::Down => Liveness::Down { since_ms: silent_since() },
                NodeState::Joining | NodeState::Unknown => Liveness::Unknown,
            },
            intent: match known.state.intent(id) {
                NodeIntent::Active => DesiredState::Active,
                NodeIntent::Draining => DesiredState::Draining,
                NodeIntent::Decommissioning | NodeIntent::Decommissioned => {
                    DesiredState::Decommissioning
                }
            },
            labels: Arc::new(details.labels.clone()),
            capacity_cores: match heartbeat.capacity_cores {
                cores if cores > 0.0 => cores,
                _ => CAPACITY_DEFAULT,
            },
            load_cores: heartbeat.load,
            machine: heartbeat.machine,
            quota: heartbeat.quota,
            requests: heartbeat.requests,
            columns: heartbeat.columns,
            disk_total_bytes: heartbeat.disk_total_bytes,
            disk_free_bytes: heartbeat.disk_free_bytes,
            is_read_only: heartbeat.read_only,
            is_quiet,
            impairment: known.reports.health.impairment(id),
            is_reached: known.reports.health.is_reached(id),
            is_repairing_file: heartbeat.repair_waits,
            is_prompt: known.reports.health.is_prompt(id),
        }
    }

    /// A node that has left the cluster, but is the target of a move or has a replica. That happens if the map did
    /// not show its new replica yet when it left, for example because another node registered at its address. It
    /// cannot return, so the scheduler must give up the move and replace the replica.
    fn former_node(&self, id: NodeId, known: &View<'_>) -> NodeView {
        let since_ms = self.clock(known.reports.nodes.silent_since(id, known.now));
        NodeView {
            id,
            address: None,
            liveness: Liveness::Down { since_ms },
            intent: DesiredState::Decommissioning,
            labels: Arc::default(),
            capacity_cores: CAPACITY_DEFAULT,
            load_cores: 0.0,
            machine: None,
            quota: None,
            requests: None,
            columns: ColumnMemory::default(),
            disk_total_bytes: 0,
            disk_free_bytes: 0,
            is_read_only: false,
            is_quiet: true,
            impairment: None,
            is_reached: false,
            is_repairing_file: false,
            is_prompt: false,
        }
    }

    fn range(
        &mut self,
        d: &RangeDescriptor,
        known: &View<'_>,
        states: &HashMap<NodeId, NodeState>,
        wanted: usize,
    ) -> RangeView {
        let unchanged = self.known.get(&d.id).filter(|before| before.epoch == d.epoch);
        let descriptor = match unchanged {
            Some(unchanged) => unchanged.clone(),
            None => {
                let descriptor = Arc::new(d.clone());
                self.known.insert(d.id, descriptor.clone());
                descriptor
            }
        };
        let reports = &known.reports;
        let health = RangeHealth::of(d, reports, states, wanted);
        let load = reports.loads.of(d.id);
        RangeView {
            descriptor,
            leader: health.leader.map(|leader| leader.node),
            size_bytes: health.leader.map_or(0, |leader| leader.size_bytes),
            history_bytes: health.leader.map_or(0, |leader| leader.history_bytes),
            catching_up: health
                .live
                .iter()
                .copied()
                .filter(|id| !health.in_sync.contains(id))
                .collect(),
            live: health.live,
            load: load.map(|reported| reported.load.clone()).unwrap_or_default(),
            cost: load.map(|reported| reported.cost).unwrap_or_default(),
            has_columns: load.is_some_and(|reported| reported.has_columns),
            kept_totals: load.map_or(0, |reported| reported.kept_totals),
            stored_on: load.map(|reported| reported.stored_on.clone()).unwrap_or_default(),
            storing_on: load.map(|reported| reported.storing_on.clone()).unwrap_or_default(),
            is_automatic: known.state.is_automatic(d.id),
            middle: load.and_then(|reported| reported.middle.clone()),
            may_split: reports.nodes.have_applied(d, states),
        }
    }
}
