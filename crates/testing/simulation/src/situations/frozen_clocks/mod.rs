//! The clocks of the meta leader and of the nodes stand still, so a deposed leader goes on issuing leased timestamps to one
//! node while its successor serves another (ADR 0001).
//!
//! Writes of different ranges can then be out of order, which the checkers of the workloads would report. So this situation
//! has lives of its own, without a workload. Each builds every [`Plot`], and fails if one never comes about.

mod history;
mod plot;

use super::quiet_cluster::QuietCluster;
use crate::network::Quality;
use crate::operator::{Operator, wait_for};
use crate::planned::Planned;
use crate::system;
use crate::world::{Event, FIRST_NODE};
use anyhow::{Context, bail};
use fastrand::Rng;
use futures::FutureExt;
use history::History;
use isotherm_client::Action;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::Summary;
use isotherm_types::{Fault, Key, KeyRange};
use plot::{OTHER, Plot};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;

const METAS: u8 = 3;
/// So each node has a replica of every range.
const NODES: u8 = 3;
/// A plot misses its moment if the election is late, or a heartbeat tells the stale node of the successor's window.
const ATTEMPTS_MAX: usize = 12;
/// Time between two attempts: all nodes find the meta leader, and the coordinator's estimate of the time expires.
const SETTLE: Duration = Duration::from_secs(2);

/// Stops the clocks for the lease of the oracle. Call it before the process has a second thread.
pub fn set_switches() {
    system::set_default_switch(Fault::FrozenOracleClock, 1);
    system::set_default_switch(Fault::FrozenNodeClock, 1);
}

/// Runs a life. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64) -> anyhow::Result<Summary> {
    let name = "frozen clocks".to_owned();
    let life = Planned { seed, name, workload: "inserts", metas: METAS, nodes: NODES };
    life.live(move |control, addresses, mut rng| async move {
        let hosts = [Vec::from_iter(1..=METAS), Vec::from_iter(FIRST_NODE..FIRST_NODE + NODES)];
        control.send(Event::Delay(Duration::ZERO));
        for host in hosts.iter().flatten() {
            control.send(Event::Disk(*host, Duration::ZERO));
        }
        let client = ClusterTarget::connect(&addresses, Timeouts::Final)?.client().clone();
        let operator = Operator { client: client.clone(), control, members: hosts[0].clone() };
        start(&operator).boxed_local().await.context("at the start")?;
        let cluster = QuietCluster::new(client, &operator.control, &hosts, true, false).await?;
        let mut plots = Plot::ALL;
        rng.shuffle(&mut plots);
        let mut writes = 0;
        for plot in plots {
            let checked = check(plot, &cluster, &mut rng).boxed_local().await;
            writes += checked.with_context(|| format!("{plot:?}"))?;
        }
        anyhow::Ok(writes)
    })
}

async fn start(operator: &Operator) -> anyhow::Result<()> {
    let client = &operator.client;
    // A new cluster raises its version a moment after its start.
    let transact = async || anyhow::Ok(client.transact(vec![Action::add("start", 1)]).await?);
    let _ = wait_for("the cluster version", transact).await?;
    client.admin().set_setting("scheduler.enabled", "false").await?;
    operator.split_at(&[OTHER]).await?;
    // The invariants expect entries of every range.
    for range in client.admin().ranges(&KeyRange::all()).await? {
        let key = Key::from([&range.descriptor.span.start()[..], &[1]].concat());
        client.put(key, "1").await?;
    }
    Ok(())
}

/// Builds `plot` until it comes about, and checks every attempt. Returns the number of acknowledged writes of the last one.
async fn check(plot: Plot, cluster: &QuietCluster<'_>, rng: &mut Rng) -> anyhow::Result<usize> {
    cluster.client.admin().set_setting("read.confirm", plot.read_confirm()).await?;
    let quality = Quality { delay: plot.node_delay(), lost_percent: 0 };
    let nodes = || cluster.nodes.iter().map(|node| node.host);
    let ways = nodes().flat_map(|from| nodes().map(move |to| ((from, to), quality)));
    cluster.control.send(Event::Degrade(ways.collect()));
    sleep(SETTLE).await;
    let mut misses = Vec::new();
    for _ in 0..ATTEMPTS_MAX {
        let session = async || cluster.nodes[0].open_session().await.context("it is refused");
        let mut history = History::new(wait_for("a session", session).await?);
        let built = plot.build(cluster, &mut history, rng).boxed_local().await;
        let built = built.map_err(|why| why.to_string());
        tracing::info!(?plot, ?built, "attempt with frozen clocks");
        cluster.repair();
        cluster.control.send(Event::Reject(BTreeSet::new()));
        sleep(SETTLE).await;
        history.check(&cluster.client).boxed_local().await?;
        match built {
            Ok(()) => return Ok(history.acknowledged()),
            Err(why) => misses.push(why),
        }
    }
    bail!("the situation has not come about: {misses:?}")
}
