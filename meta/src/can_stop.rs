//! Whether a process may stop now: the gate of rolling restarts.
//!
//! The health of the cluster is a few seconds old, and a script asks right after it has stopped or started another process.
//! So only processes count that are heard of after the question, and that have no yes themselves. An answer and its
//! reservation are made under one lock, so questions that arrive together are judged one after the other.

use crate::member::{Meta, Roster};
use crate::registry::{HEARTBEAT, RangeHealth, Registry, View, is_quorum};
use crate::request_error::{Reason, RequestError};
use crate::stop_reservations::{RESERVED_FOR, StopReservations};
use isotherm_types::{Incarnation, NodeId, RangeDescriptor, ReplicaDescriptor};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Time that the other processes have to be heard of.
const HEARD_WITHIN: Duration = HEARTBEAT.saturating_mul(3);
const POLL: Duration = Duration::from_millis(250);

/// Repeats `find`, which gets the time of the question, until it finds no obstacle or the time is over.
async fn lasting(find: impl Fn(Instant) -> Option<String>) -> Option<String> {
    let asked = Instant::now();
    loop {
        tokio::time::sleep(POLL).await;
        let obstacle = find(asked);
        if obstacle.is_none() || asked.elapsed() >= HEARD_WITHIN {
            return obstacle;
        }
    }
}

/// The fault of a process with a reservation.
fn about_to_stop() -> String {
    format!(
        "was told that it may stop, which holds until it restarts or for {} s",
        RESERVED_FOR.as_secs()
    )
}

/// Answers the question on the leader. The caller has to confirm afterwards that this member still leads.
pub(crate) struct StopGate {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    roster: Arc<Roster>,
    /// Locked after the state, never before it.
    reserved: Mutex<StopReservations>,
}

impl StopGate {
    pub(crate) fn new(meta: Arc<Meta>, registry: Arc<Registry>, roster: Arc<Roster>) -> Self {
        Self { meta, registry, roster, reserved: Mutex::default() }
    }

    fn is_member(&self, member: NodeId) -> bool {
        self.meta.members().iter().any(|(id, _)| *id == member)
    }

    fn is_node(&self, node: NodeId) -> bool {
        self.meta.state().nodes().contains_key(&node)
    }

    /// Keeps a yes of the leader, in case this member succeeds it.
    pub(crate) fn copy_member(&self, member: NodeId) {
        if self.is_member(member) {
            self.reserved.lock().reserve_member(member, Instant::now());
        }
    }

    /// Like [`Self::copy_member`].
    pub(crate) fn copy_node(&self, node: NodeId, start: Incarnation) {
        if self.is_node(node) {
            self.reserved.lock().reserve_node(node, start, Instant::now());
        }
    }

    /// Why `member` must not stop; `None` if it may.
    pub(crate) async fn member_obstacle(
        &self,
        member: NodeId,
        reserves: bool,
    ) -> Result<Option<String>, RequestError> {
        if !self.is_member(member) {
            let why = format!("there is no meta member {}", member.get());
            return Err(RequestError::new(Reason::NotFound, why));
        }
        let lost = format!("the meta service has no quorum without member {}", member.get());
        if self.meta.minority() == 0 {
            return Ok(Some(format!("{lost}: it has fewer than three members")));
        }
        let last = self.meta.last_log_index();
        let judged = lasting(|asked| self.judge_member(member, last, asked, reserves));
        // The roster tells whether a member with a reservation has restarted.
        let (obstacle, ()) = tokio::join!(judged, self.roster.refresh(Duration::ZERO));
        Ok(obstacle.map(|why| format!("{lost}: {why}")))
    }

    fn judge_member(
        &self,
        member: NodeId,
        last: u64,
        asked: Instant,
        reserves: bool,
    ) -> Option<String> {
        let behind = self.meta.members_behind(last, asked.elapsed());
        let (members, minority) = (self.meta.members(), self.meta.minority());
        let (mut reserved, now) = (self.reserved.lock(), Instant::now());
        let fault = |id: NodeId| {
            if behind.contains(&id) {
                return Some(format!("member {} is down, or has not caught up", id.get()));
            }
            let has_restarted = self.roster.has_started_since(id, reserved.member_since(id, now)?);
            (!has_restarted).then(|| format!("member {} {}", id.get(), about_to_stop()))
        };
        let others = members.into_iter().map(|(id, _)| id).filter(|id| *id != member);
        let faults: Vec<String> = others.filter_map(fault).collect();
        let obstacle = faults.first().filter(|_| faults.len() >= minority).cloned();
        if reserves && obstacle.is_none() {
            reserved.reserve_member(member, now);
        }
        obstacle
    }

    /// Why `node` must not stop; `None` if it may.
    pub(crate) async fn node_obstacle(
        &self,
        node: NodeId,
        reserves: bool,
    ) -> Result<Option<String>, RequestError> {
        if !self.is_node(node) {
            return Err(RequestError::new(Reason::NotFound, format!("there is no node {node}")));
        }
        Ok(lasting(|asked| self.judge_node(node, asked, reserves)).await)
    }

    fn judge_node(&self, node: NodeId, asked: Instant, reserves: bool) -> Option<String> {
        let view = self.registry.view();
        let mut reserved = self.reserved.lock();
        let obstacle = ranges_obstacle(&view, &reserved, node, asked);
        if reserves
            && obstacle.is_none()
            && let Some(record) = view.state.nodes().get(&node)
        {
            reserved.reserve_node(node, record.incarnation, view.now);
        }
        obstacle
    }
}

fn ranges_obstacle(
    view: &View<'_>,
    reserved: &StopReservations,
    node: NodeId,
    asked: Instant,
) -> Option<String> {
    let states = view.node_states();
    let hosted = view.state.ranges().iter().filter(|d| d.voters().any(|r| r.node == node));
    let mut obstacles = hosted.filter_map(|d| {
        let health = RangeHealth::of(d, &view.reports, &states, 0);
        range_obstacle(view, reserved, d, &health, node, asked)
    });
    let first = obstacles.next()?;
    Some(match obstacles.count() {
        0 => format!("a range has no quorum without node {node}: {first}"),
        more => format!("{} ranges have no quorum without node {node}: {first}, …", more + 1),
    })
}

fn range_obstacle(
    view: &View<'_>,
    reserved: &StopReservations,
    d: &RangeDescriptor,
    health: &RangeHealth<'_>,
    node: NodeId,
    asked: Instant,
) -> Option<String> {
    if !is_quorum(d, |r| r.node != node) {
        return Some(format!("{} has fewer than three replicas", d.id));
    }
    let nodes = &view.reports.nodes;
    let heartbeat = |node| nodes.heartbeat(node).filter(|(at, _)| *at > asked).map(|(_, h)| h);
    let fault = |r: &ReplicaDescriptor| match heartbeat(r.node) {
        None => Some("is down"),
        Some(heartbeat) if heartbeat.draining => Some("is stopping"),
        Some(heartbeat) if heartbeat.read_only => Some("has a full disk"),
        _ if nodes.hosted(r.node, d.id).is_none() => Some("has not started"),
        _ if !health.live.contains(&r.id) => Some("does not respond to its leader"),
        _ if !health.in_sync.contains(&r.id) => Some("is catching up"),
        _ => None,
    };
    if !is_quorum(d, |r| r.node != node && fault(r).is_none()) {
        let mut others = d.voters().filter(|r| r.node != node);
        return others
            .find_map(|r| Some(format!("the replica of {} on {} {}", d.id, r.node, fault(r)?)));
    }
    let is_reserved = |id: NodeId| {
        view.state.nodes().get(&id).is_some_and(|n| reserved.has_node(id, n.incarnation, view.now))
    };
    if !is_quorum(d, |r| r.node != node && fault(r).is_none() && !is_reserved(r.node)) {
        let other = d.voters().map(|r| r.node).find(|id| *id != node && is_reserved(*id));
        return other.map(|other| format!("{} needs {other}, but that {}", d.id, about_to_stop()));
    }
    // Only a leader knows which replicas have caught up.
    let is_led = health.leader.is_some_and(|leader| heartbeat(leader.node).is_some());
    (!is_led).then(|| format!("{} has no leader", d.id))
}
