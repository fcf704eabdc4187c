//! The response to a heartbeat arrives late. It has the descriptor of a range from before the node got a replica of it.
//!
//! The meta service names a range to a node without a replica of it if that range has absorbed one that the node still
//! reports.

use super::chosen_range::ChosenRange;
use super::node::{Node, POLL};
use super::quiet_cluster::QuietCluster;
use crate::network::HostId;
use crate::world::Event;
use anyhow::ensure;
use fastrand::Rng;
use isotherm_types::{RangeId, ReplicaId};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Time limit of all steps before the response arrives.
const STEPS_MAX: Duration = Duration::from_secs(5);
/// Time in which messages arrive after the repair of their way, and take effect.
const ARRIVED_AFTER: Duration = Duration::from_millis(450);

/// Lets the response arrive. The new replica must outlive it.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ([node, _], range) = (chosen.followers, chosen.range.id);
    let Ok(Some(created)) = timeout(STEPS_MAX, delay_response(cluster, &chosen)).await else {
        return Ok(());
    };
    cluster.repair();
    sleep(ARRIVED_AFTER).await;
    let on_leader = chosen.leader.replica(range).await;
    let is_member = on_leader.is_some_and(|(_, range)| range.replica(created).is_some());
    let is_lost = is_member && node.replica(range).await.is_none();
    ensure!(!is_lost, "{} has destroyed replica {created}, which {range} still has", node.id);
    Ok(())
}

/// Returns the id of the new replica on the first follower, as soon as it exists.
async fn delay_response(cluster: &QuietCluster<'_>, chosen: &ChosenRange<'_>) -> Option<ReplicaId> {
    let ChosenRange { range, leader, followers: [node, _], middle, key } = chosen;
    let spare = cluster.nodes.iter().find(|other| range.replica_on(other.id).is_none())?;
    let admin = cluster.client.admin();
    let (left, right) = (range.id, admin.split(key.clone()).await.ok()?.pop()?.id);
    start_move(cluster, left, node, spare).await;
    node.wait_for(left, |left| left.is_none()).await;

    // The next heartbeat arrives when the right range has left the node as well, and was absorbed.
    let cut = |way: fn(HostId, HostId) -> (HostId, HostId)| {
        let ways = cluster.metas.iter().map(|meta| way(node.host, *meta));
        cluster.control.send(Event::Cut(ways.collect()));
    };
    cut(|node, meta| (node, meta));
    start_move(cluster, right, node, spare).await;
    while admin.merge_ranges(left, STEPS_MAX).await.is_err() {
        sleep(POLL).await;
    }
    leader.wait_for(right, |right| right.is_none()).await;
    sleep(POLL).await;
    cut(|node, meta| (meta, node));
    sleep(ARRIVED_AFTER).await;

    // Without the keys of the right range, the left one fits on the node.
    admin.split(middle.clone()).await.ok()?;
    start_move(cluster, left, spare, node).await;
    node.wait_for(left, |left| left.is_some()).await;
    node.replica(left).await.map(|(id, _)| id)
}

/// Orders a move, as soon as the map has the range and its last operation has ended.
async fn start_move(cluster: &QuietCluster<'_>, range: RangeId, from: &Node, to: &Node) {
    while cluster.client.admin().move_range(range, from.id, to.id, STEPS_MAX).await.is_err() {
        sleep(POLL).await;
    }
}
