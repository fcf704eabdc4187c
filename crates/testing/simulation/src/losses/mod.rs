//! Lives in which processes are lost for good, and an operator recovers the cluster as the manual says.
//!
//! A recovery is first tried on the healthy cluster, and must be refused. After the loss it is interrupted again and
//! again. Then the lost processes return. Errors in the log are expected. Only [`blocks`] needs no operator.

mod backups;
mod blocks;
mod churn;
mod cluster;
mod growth;
mod index;
mod interruptions;
mod kind;
mod ledger;
mod members;
mod nodes;
mod returning;
mod timeline;

pub use kind::Loss;

use crate::columns;
use crate::operator::RECOVERY_MAX;
use crate::planned::Planned;
use anyhow::Context;
use backups::Backups;
use cluster::Cluster;
use fastrand::Rng;
use futures::FutureExt;
use futures::future::try_join;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::lives::Summary;
use isotherm_types::KeyRange;
use ledger::Ledger;
use std::time::{Duration, Instant};

/// Between the writes that go on for the whole life.
const WRITE_PAUSE: Duration = Duration::from_millis(200);

/// Runs a life with `loss`. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64, loss: Loss) -> anyhow::Result<Summary> {
    let (metas, nodes) = loss.processes();
    let workload = if loss == Loss::Growth { "increments" } else { "inserts" };
    let life = Planned { seed, name: loss.name(), workload, metas, nodes };
    life.live_in(move |world, rng| {
        if loss == Loss::Blocks {
            // A replica that needs a snapshot from a damaged one is no good copy.
            world.keep_logs();
        }
        let (control, addresses) = (world.control(), world.metas());
        Ok(async move { run(Cluster::new(loss, control, addresses)?, rng).boxed_local().await })
    })
}

/// Returns the number of acknowledged writes.
async fn run(mut cluster: Cluster, mut rng: Rng) -> anyhow::Result<usize> {
    let client = cluster.operator.client.clone();
    cluster.operator.wait_until_healthy().await.context("at the start")?;
    index::create(&client).await?;
    let reader = cluster.new_client()?;
    let steps = match cluster.loss {
        Loss::Growth => growth::run(&mut cluster, &mut rng).boxed_local(),
        Loss::Blocks => blocks::run(&mut cluster, &mut rng).boxed_local(),
        _ => lose_and_recover(&mut cluster, &mut rng).boxed_local(),
    };
    let count = columns::during(Some(&reader), steps).await?;
    columns::compare(&client, KeyRange::all()).await?;
    index::check(&client).await?;
    aftermath::check(&client, Instant::now() + RECOVERY_MAX).await.map_err(anyhow::Error::msg)?;
    Ok(count)
}

async fn lose_and_recover(cluster: &mut Cluster, rng: &mut Rng) -> anyhow::Result<usize> {
    let (ledger, writer, keys) = (Ledger::default(), cluster.new_client()?, rng.fork());
    let backups = Backups::new(cluster.new_client()?, &ledger.timeline)?;
    ledger.timeline.insert(&writer, 2, rng).await;
    let (nights, spans) = (rng.fork(), rng.fork());
    let steps = if matches!(cluster.loss, Loss::AllMembers | Loss::TwoMembers) {
        members::run(cluster, &ledger, rng).boxed_local()
    } else {
        nodes::run(cluster, &ledger, rng).boxed_local()
    };
    tokio::select! {
        biased;
        ended = try_join(steps.inspect(|_| backups.end()), backups.run(nights)) => ended.map(drop)?,
        ended = ledger.keep_writing(&writer, WRITE_PAUSE, keys) => ended?,
        () = ledger.timeline.keep_writing(&writer, spans).boxed_local() => {}
    }
    cluster.wait_for_replicas(cluster.loss.replicas()).await?;
    ledger.payments.check(&cluster.operator.client).await?;
    ledger.check(&cluster.operator.client).await.context("at the end")
}
