//! Lives in which an operator makes one mistake, and later corrects it as the manual says.
//!
//! A quorum of the disks of every range stays intact, so no acknowledged write may be lost. Only the process that was
//! started wrongly may end. Errors in the log are expected: they tell the operator what is wrong.

mod health;
mod kind;
mod members;
mod nodes;
mod writes;

pub use kind::Mistake;

use crate::operator::{Operator, RECOVERY_MAX};
use crate::payments::Payments;
use crate::planned::Planned;
use anyhow::Context;
use fastrand::Rng;
use futures::FutureExt;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::Summary;
use std::time::{Duration, Instant};
use writes::Writes;

/// Between two payments, on average.
const PAYMENT_PAUSE: Duration = Duration::from_millis(600);

/// Runs a life with `mistake`. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64, mistake: Mistake) -> anyhow::Result<Summary> {
    let life = Planned { seed, name: mistake.name(), workload: "inserts", metas: 3, nodes: 4 };
    life.live(move |control, addresses, rng| async move {
        let client = ClusterTarget::connect(&addresses, Timeouts::Final)?.client().clone();
        let operator = Operator { client, control, members: vec![1, 2, 3] };
        run(mistake, &operator, &addresses, rng).await
    })
}

/// Returns the number of acknowledged writes.
async fn run(
    mistake: Mistake,
    operator: &Operator,
    addresses: &[String],
    mut rng: Rng,
) -> anyhow::Result<usize> {
    operator.wait_until_healthy().await.context("at the start")?;
    let (mut writes, keys) = (Writes::default(), rng.fork());
    let (payments, payees) = (Payments::default(), rng.fork());
    let payer = ClusterTarget::connect(addresses, Timeouts::Short)?;
    // The last three end only with an error.
    tokio::select! {
        biased;
        ended = make_and_correct(mistake, operator, &mut rng) => ended?,
        ended = writes.run(addresses, keys) => ended?,
        ended = payments.keep_paying(payer.client(), PAYMENT_PAUSE, payees).boxed_local() => ended?,
        ended = health::watch(addresses) => ended?,
    }
    let count = writes.check(&operator.client).await?;
    payments.repeat_all(&operator.client).await?;
    payments.check(&operator.client).await?;
    let deadline = Instant::now() + RECOVERY_MAX;
    aftermath::check(&operator.client, deadline).await.map_err(anyhow::Error::msg)?;
    Ok(count)
}

async fn make_and_correct(
    mistake: Mistake,
    operator: &Operator,
    rng: &mut Rng,
) -> anyhow::Result<()> {
    // There are writes to lose by then.
    tokio::time::sleep(Duration::from_millis(rng.u64(2_000..=4_000))).await;
    match mistake {
        Mistake::EmptyNode => nodes::empty(operator, rng).await?,
        Mistake::OlderNode => nodes::older(operator, rng).await?,
        Mistake::StoppedQuorum => nodes::stopped_quorum(operator, rng).await?,
        Mistake::EmptyMember => members::empty(operator, rng).await?,
        Mistake::OlderMember => members::older(operator, rng).await?,
        Mistake::OlderMeta => members::all_older(operator, rng).await?,
        Mistake::StrayMember => members::stray(operator, rng).await?,
        Mistake::LongerJoin => members::longer_join(operator, rng).await?,
        Mistake::OtherId => members::other_id(operator, rng).await?,
    }
    operator.wait_until_healthy().await.context("after the correction")
}
