//! A cluster grows from one machine, loses that one, and shrinks. No request of a client may fail.

use super::cluster::Cluster;
use super::returning::wait_for_end;
use crate::payments::Payments;
use crate::world::FIRST_NODE;
use anyhow::{Context, ensure};
use fastrand::Rng;
use futures::FutureExt;
use futures::future::{try_join, try_join_all};
use isotherm_client::Client;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use std::cell::Cell;
use std::time::Duration;
use tokio::time::sleep;

const KEYS: [&str; 3] = ["0-counter", "P-counter", "x-counter"];
const CLIENTS: i64 = 2;
/// Between two payments, on average. Ranges can fall asleep meanwhile.
const PAYMENT_PAUSE: Duration = Duration::from_secs(2);

#[derive(Default)]
struct Counters {
    /// Number of acknowledged increments of each key.
    sums: [Cell<i64>; 3],
    is_stopped: Cell<bool>,
}

impl Counters {
    /// All clients increment one key at a time, with idle periods in which the ranges fall asleep.
    async fn run(&self, clients: &[Client], mut rng: Rng) -> anyhow::Result<()> {
        while !self.is_stopped.get() {
            for (key, sum) in KEYS.into_iter().zip(&self.sums) {
                try_join_all(clients.iter().map(|client| increment(client, key, sum))).await?;
                let pause_max = if rng.u8(..12) == 0 { 2_000 } else { 60 };
                sleep(Duration::from_millis(rng.u64(..pause_max))).await;
            }
        }
        Ok(())
    }

    /// Waits until every client has used every key again.
    async fn wait_for_round(&self) {
        let awaited = self.sums[0].get() + 2 * CLIENTS;
        while self.sums[0].get() < awaited {
            sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn read(client: &Client, key: &'static str) -> anyhow::Result<i64> {
    let row = client.get(key).await.with_context(|| format!("a read of {key}"))?;
    let row = row.with_context(|| format!("{key} is lost"))?;
    Ok(String::from_utf8_lossy(&row.value).parse::<i64>()?)
}

async fn increment(client: &Client, key: &'static str, sum: &Cell<i64>) -> anyhow::Result<()> {
    client.incr(key, 1).await.with_context(|| format!("an increment of {key}"))?;
    let least = sum.get() + 1;
    sum.set(least);
    let value = read(client, key).await?;
    ensure!(value >= least, "a read of {key} responds {value} after {least} increments");
    Ok(())
}

/// Returns the number of increments.
pub async fn run(cluster: &mut Cluster, rng: &mut Rng) -> anyhow::Result<usize> {
    cluster.set("range.hibernate_after", "50ms").await?;
    let (counters, mut clients) = (Counters::default(), Vec::new());
    for _ in 0..CLIENTS {
        clients.push(ClusterTarget::connect(&cluster.founders, Timeouts::Long)?.client().clone());
    }
    let load = counters.run(&clients, rng.fork());
    let payments = Payments::default();
    let paying = payments.keep_paying(&clients[0], PAYMENT_PAUSE, rng.fork());
    let steps = async {
        counters.wait_for_round().await;
        grow(cluster, rng).await.context("while it grows")?;
        lose_first(cluster, &counters).await.context("at the loss of the first machine")?;
        shrink(cluster, rng).await.context("while it shrinks")?;
        counters.wait_for_round().await;
        counters.is_stopped.set(true);
        anyhow::Ok(())
    };
    tokio::select! {
        biased;
        ended = try_join(load.boxed_local(), steps.boxed_local()) => ended.map(drop)?,
        ended = paying.boxed_local() => ended?,
    }
    payments.repeat_all(&cluster.operator.client).await?;
    payments.check(&cluster.operator.client).await?;
    for (key, sum) in KEYS.into_iter().zip(&counters.sums) {
        let value = read(&cluster.operator.client, key).await?;
        ensure!(value == sum.get(), "{key} is {value} after {} increments", sum.get());
    }
    Ok(counters.sums.iter().map(|sum| sum.get() as usize).sum())
}

async fn grow(cluster: &mut Cluster, rng: &mut Rng) -> anyhow::Result<()> {
    let mut steps = [0, 1, 2];
    rng.shuffle(&mut steps);
    for step in steps {
        match step {
            0 => cluster.add_nodes(5).await?,
            1 => cluster.add_members().await?,
            _ => cluster.set("replica.count", "3").await?,
        }
    }
    cluster.wait_for_replicas(3).await
}

async fn lose_first(cluster: &mut Cluster, counters: &Counters) -> anyhow::Result<()> {
    let node = cluster.node_on(FIRST_NODE).await?;
    counters.wait_for_round().await;
    // A client asks for the members within two seconds of an operation.
    sleep(Duration::from_secs(3)).await;
    let machine = [1, FIRST_NODE];
    cluster.fail(&machine, false);
    cluster.forget(&machine);
    counters.wait_for_round().await;
    cluster.remove_member(1).await?;
    cluster.operator.decommission(node).await?;
    cluster.revive(&machine);
    wait_for_end(cluster, &machine).await
}

async fn shrink(cluster: &mut Cluster, rng: &mut Rng) -> anyhow::Result<()> {
    cluster.set_replicas(1).await?;
    while cluster.nodes.len() > 1 {
        let host = cluster.nodes[rng.usize(..cluster.nodes.len())];
        let node = cluster.node_on(host).await?;
        cluster.forget(&[host]);
        cluster.operator.decommission(node).await?;
        cluster.fail(&[host], false);
    }
    let member = cluster.operator.members[rng.usize(..2)];
    cluster.remove_member(member).await?;
    wait_for_end(cluster, &[member]).await?;
    cluster.wait_for_replicas(1).await
}
