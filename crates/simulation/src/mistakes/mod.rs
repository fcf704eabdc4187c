//! Lives in which an operator makes one mistake, and later corrects it as the manual says.
//!
//! A quorum of the disks of every range stays intact, so no acknowledged write may be lost. Only the process that was
//! started wrongly may end. Errors in the log are expected: they tell the operator what is wrong.

mod health;
mod kind;
mod members;
mod nodes;
mod operator;
mod writes;

pub use kind::Mistake;

use crate::network::SimulatedNetwork;
use crate::system;
use crate::world::{Size, World};
use anyhow::Context;
use fastrand::Rng;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::lives::{Counts, Summary};
use operator::{Operator, RECOVERY_MAX};
use std::sync::Arc;
use std::time::{Duration, Instant};
use writes::Writes;

/// Limit on the simulated time of a life.
const LIFE_MAX: Duration = Duration::from_secs(400);
/// Longest delay of a message, and longest work that may wait for the disk, in milliseconds: one of each for a life.
/// They are short, so that a request which times out shows that its range is unavailable.
const DELAY_MAX_MS: [u64; 4] = [0, 1, 5, 20];
const WORK_MAX_MS: [u64; 3] = [0, 20, 100];

/// Runs a life with `mistake`. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64, mistake: Mistake) -> anyhow::Result<Summary> {
    system::simulate(seed);
    let network = SimulatedNetwork::default();
    isotherm_net::replace_network(Arc::new(network.clone()));
    let mut rng = Rng::with_seed(seed);
    let work_max = Duration::from_millis(WORK_MAX_MS[rng.usize(..WORK_MAX_MS.len())]);
    isotherm_task::simulate(work_max);
    network.set_delay_max(Duration::from_millis(DELAY_MAX_MS[rng.usize(..DELAY_MAX_MS.len())]));
    let size = Size {
        metas: 3,
        nodes: 4,
        ranges: rng.usize(2..=4),
        timers_every: Duration::from_millis(rng.u64(6..=12)),
        work_max,
        first_work_max: work_max,
        keeps_log: rng.bool(),
    };
    let world = World::new(network.clone(), size)?;
    let (addresses, control) = (world.metas(), world.control());
    let scenario = async move {
        let client = ClusterTarget::connect(&addresses, Timeouts::Final)?.client().clone();
        let operator = Operator { client, control, members: (1..=size.metas).collect() };
        run(mistake, &operator, &addresses, rng).await
    };
    let operations = world.run(scenario, LIFE_MAX).with_context(|| mistake.name())?;
    let (_, hash) = network.digest();
    Ok(Summary {
        seed,
        workload: "inserts".to_owned(),
        operations: operations as u64,
        events: Counts::from([(mistake.name(), 1)]),
        seconds: system::now().as_secs_f64(),
        messages: format!("{hash:016x}"),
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
    // The last two end only with an error.
    tokio::select! {
        biased;
        ended = make_and_correct(mistake, operator, &mut rng) => ended?,
        ended = writes.run(addresses, keys) => ended?,
        ended = health::watch(addresses) => ended?,
    }
    let count = writes.check(&operator.client).await?;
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
