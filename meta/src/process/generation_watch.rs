//! Compares the generation of this member with that of the nodes (ADR 0035).
//!
//! A member that a recovery has replaced learns of it in this way, and ends. The recovered one tells its address to the
//! nodes that have missed the recovery. While all nodes send heartbeats, no requests are needed.

use crate::error::MetaError;
use crate::parts::Parts;
use crate::service::MetaBackupClient;
use crate::state::{MemberTable, NodeIntent};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use isotherm_transport::is_superseded;
use isotherm_types::{ClusterId, NodeId, Timestamp};
use std::ops::Range;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// Short, because nodes that start at the same time respond only once the meta service does.
const START_TIMEOUT: Duration = Duration::from_millis(500);
/// Nodes that are asked at a time.
const ASKED_MAX: usize = 8;
/// More, because a few nodes can all have been lost together with this member.
const ASKED_BEFORE_SERVING_MAX: usize = 256;
/// Intervals without a new window of timestamps after which this member assumes that there is no leader.
const WINDOW_INTERVALS: u32 = 3;

/// Asks the nodes before this member serves anything.
pub(super) async fn check_at_start(parts: &Parts) -> Result<(), MetaError> {
    tokio::time::timeout(START_TIMEOUT, compare(parts, 0..ASKED_BEFORE_SERVING_MAX, INTERVAL))
        .await
        .unwrap_or(Ok(()))
}

/// Asks the nodes after each pause of the process, before this member serves again.
pub(super) async fn check_after_pauses(parts: &Parts) -> MetaError {
    parts.meta.group().pause_gate().watch(|| compare_after_pause(parts)).await
}

/// Also asks nodes whose heartbeats look recent: those may have waited in a socket, and they do not age while the
/// machine is suspended.
pub(crate) async fn compare_after_pause(parts: &Parts) -> Result<(), MetaError> {
    compare(parts, 0..ASKED_BEFORE_SERVING_MAX, Duration::ZERO).await
}

/// Asks the silent nodes while this member leads, or no member does. Returns only with an error.
pub(super) async fn watch(parts: &Parts) -> Result<(), MetaError> {
    let (mut window, mut unchanged, mut asked) = (Timestamp::ZERO, 0_u32, 0);
    loop {
        tokio::time::sleep(INTERVAL).await;
        let now = parts.meta.state().window().high;
        unchanged = if now == window { unchanged.saturating_add(1) } else { 0 };
        window = now;
        if parts.meta.leadership().is_leader || unchanged >= WINDOW_INTERVALS {
            asked += ASKED_MAX;
            compare(parts, asked..asked + ASKED_MAX, INTERVAL).await?;
        }
    }
}

/// Cluster and generation of this member, and the addresses of the nodes that have sent no heartbeat for `silence`.
fn silent_nodes(parts: &Parts, silence: Duration) -> Option<(ClusterId, u64, Vec<String>)> {
    let view = parts.registry.view();
    let cluster = view.state.cluster()?;
    let is_silent = |id: NodeId| {
        let heartbeat = view.reports.nodes.heartbeat(id);
        view.state.intent(id) != NodeIntent::Decommissioned
            && heartbeat.is_none_or(|(at, _)| view.now.saturating_duration_since(at) >= silence)
    };
    let silent = view.state.nodes().iter().filter(|(id, _)| is_silent(**id));
    let addresses = silent.map(|(_, record)| record.details.address.clone()).collect();
    Some((cluster, view.state.revision().generation, addresses))
}

/// Asks the silent nodes at these `positions`, which wrap around.
async fn compare(
    parts: &Parts,
    positions: Range<usize>,
    silence: Duration,
) -> Result<(), MetaError> {
    let Some((cluster, own, nodes)) = silent_nodes(parts, silence) else { return Ok(()) };
    let members = parts.meta.member_table();
    let mut requests = FuturesUnordered::new();
    for n in positions.take(nodes.len()) {
        requests.push(generation_at(&nodes[n % nodes.len()], cluster, &members));
    }
    while let Some(known) = requests.next().await {
        if let Some(newest) = known.filter(|newest| is_superseded(own, *newest)) {
            return Err(MetaError::Superseded { own, newest });
        }
    }
    Ok(())
}

async fn generation_at(address: &str, cluster: ClusterId, members: &MemberTable) -> Option<u64> {
    let node = MetaBackupClient::new(address).ok()?;
    tokio::time::timeout(REQUEST_TIMEOUT, node.compare(cluster, members)).await.ok()?.ok()
}
