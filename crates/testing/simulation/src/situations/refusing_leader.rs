//! A leader is cut from the meta service, and perhaps from its followers, but clients still reach it. It refuses their
//! requests without naming another leader. The other replicas are a quorum, so they must serve these clients soon.

use super::chosen_range::{ChosenRange, NEW};
use super::quiet_cluster::QuietCluster;
use crate::world::Event;
use anyhow::Context;
use fastrand::Rng;

/// Writes a key, within the usual time limit of 10 s, by a client that knows the old leader.
pub async fn check(cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<()> {
    let Some(chosen) = ChosenRange::choose(cluster, rng).await else { return Ok(()) };
    let ChosenRange { leader, followers, key, .. } = chosen;
    cluster.client.get(key.clone()).await?;
    let mut others = cluster.metas.to_vec();
    if rng.bool() {
        others.extend(followers.map(|follower| follower.host));
    }
    cluster.control.send(Event::isolate(leader.host, others));
    // The cut begins with the next turn of the hosts, before the request arrives.
    let written = cluster.client.put(key, NEW).await;
    written.map(drop).with_context(|| format!("no write succeeds while {} is cut off", leader.id))
}
