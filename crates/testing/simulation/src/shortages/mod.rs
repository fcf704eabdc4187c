//! Lives in which a quorum, the room for intents or disk space is lacking. The failure must stay where it is: other keys
//! are read in time, and no process ends.

mod full_disks;
mod kind;
mod pipelines;
mod quorum;

pub use kind::Shortage;

use crate::journal;
use crate::operator::{Operator, RECOVERY_MAX, wait_for};
use crate::planned::Planned;
use crate::world::FIRST_NODE;
use anyhow::Context;
use fastrand::Rng;
use futures::FutureExt;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::Summary;
use std::time::Instant;

/// Runs a life with `shortage`. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64, shortage: Shortage) -> anyhow::Result<Summary> {
    let one_or_three = if Rng::with_seed(!seed).bool() { 1 } else { 3 };
    let (workload, nodes) = match shortage {
        Shortage::PrimaryQuorum | Shortage::ParticipantQuorum => ("pipelines", 4),
        Shortage::IntentRoom => ("pipelines", one_or_three),
        _ => ("inserts", one_or_three),
    };
    if !shortage.is_of_space() {
        journal::begin();
    }
    let life = Planned { seed, name: shortage.name(), workload, metas: 1, nodes };
    life.live(move |control, addresses, mut rng| async move {
        let client = ClusterTarget::connect(&addresses, Timeouts::Final)?.client().clone();
        let reader = ClusterTarget::connect(&addresses, Timeouts::Short)?.client().clone();
        let operator = Operator { client, control, members: vec![1] };
        let (hosts, rng) = (Vec::from_iter(FIRST_NODE..FIRST_NODE + nodes), &mut rng);
        start(&operator).await.context("at the start")?;
        let scenario = match shortage {
            Shortage::PrimaryQuorum | Shortage::ParticipantQuorum => {
                quorum::run(shortage, &operator, &reader, rng).boxed_local()
            }
            Shortage::IntentRoom => pipelines::run(&operator, &reader, rng).boxed_local(),
            _ => full_disks::run(shortage, &operator, &reader, &hosts, rng).boxed_local(),
        };
        let count = scenario.await?;
        let deadline = Instant::now() + RECOVERY_MAX;
        aftermath::check(&operator.client, deadline).await.map_err(anyhow::Error::msg)?;
        Ok(count)
    })
}

async fn start(operator: &Operator) -> anyhow::Result<()> {
    let client = &operator.client;
    // A new cluster raises its version a moment after its start.
    wait_for("the cluster version", async || anyhow::Ok(client.persist("absent").await?)).await?;
    // The ranges have to stay as the life arranges them.
    client.admin().set_setting("scheduler.enabled", "false").await?;
    operator.wait_until_healthy().await
}
