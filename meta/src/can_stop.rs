//! Whether a process may stop now: the gate of rolling restarts.
//!
//! The health of the cluster is a few seconds old, and a script asks right after it has stopped or started another process.
//! So only processes count that are heard of after the question.

use crate::member::Meta;
use crate::registry::{HEARTBEAT, RangeHealth, Registry, View, is_quorum};
use crate::request_error::{Reason, RequestError};
use isotherm_types::{NodeId, RangeDescriptor, ReplicaDescriptor};
use std::time::{Duration, Instant};

/// Time that the other processes have to be heard of.
const HEARD_WITHIN: Duration = HEARTBEAT.saturating_mul(3);
const POLL: Duration = Duration::from_millis(250);

/// Repeats `find`, which gets the time of the question, until it finds no obstacle or the time is over.
async fn lasting(
    meta: &Meta,
    find: impl Fn(Instant) -> Option<String>,
) -> Result<Option<String>, RequestError> {
    let (term, asked) = (meta.leading()?, Instant::now());
    loop {
        tokio::time::sleep(POLL).await;
        let obstacle = find(asked);
        if obstacle.is_none() || asked.elapsed() >= HEARD_WITHIN {
            meta.check_term(term).await?;
            return Ok(obstacle);
        }
    }
}

/// Why `member` must not stop; `None` if it may.
pub(crate) async fn member_obstacle(
    meta: &Meta,
    member: NodeId,
) -> Result<Option<String>, RequestError> {
    if !meta.members().iter().any(|(id, _)| *id == member) {
        let why = format!("there is no meta member {}", member.get());
        return Err(RequestError::new(Reason::NotFound, why));
    }
    let lost = format!("the meta service has no quorum without member {}", member.get());
    if meta.minority() == 0 {
        return Ok(Some(format!("{lost}: it has fewer than three members")));
    }
    let last = meta.last_log_index();
    lasting(meta, |asked| {
        let mut behind = meta.members_behind(last, asked.elapsed());
        behind.retain(|id| *id != member);
        let first = behind.first().filter(|_| behind.len() >= meta.minority())?;
        Some(format!("{lost}: member {} is down, or has not caught up", first.get()))
    })
    .await
}

/// Why `node` must not stop; `None` if it may.
pub(crate) async fn node_obstacle(
    meta: &Meta,
    registry: &Registry,
    node: NodeId,
) -> Result<Option<String>, RequestError> {
    if !meta.state().nodes().contains_key(&node) {
        return Err(RequestError::new(Reason::NotFound, format!("there is no node {node}")));
    }
    lasting(meta, |asked| {
        let view = registry.view();
        let states = view.node_states();
        let hosted = view.state.ranges().iter().filter(|d| d.voters().any(|r| r.node == node));
        let mut obstacles = hosted.filter_map(|d| {
            let health = RangeHealth::of(d, &view.reports, &states, 0);
            range_obstacle(&view, d, &health, node, asked)
        });
        let first = obstacles.next()?;
        Some(match obstacles.count() {
            0 => format!("a range has no quorum without node {node}: {first}"),
            more => format!("{} ranges have no quorum without node {node}: {first}, …", more + 1),
        })
    })
    .await
}

fn range_obstacle(
    view: &View<'_>,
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
    // Only a leader knows which replicas have caught up.
    let is_led = health.leader.is_some_and(|leader| heartbeat(leader.node).is_some());
    (!is_led).then(|| format!("{} has no leader", d.id))
}
