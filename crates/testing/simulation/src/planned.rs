//! A life that follows a plan, and has only the faults of that plan.

use crate::network::SimulatedNetwork;
use crate::system;
use crate::watches;
use crate::world::{Control, Size, World};
use anyhow::Context;
use fastrand::Rng;
use futures::FutureExt;
use isotherm_jepsen::lives::{Counts, Summary};
use std::sync::Arc;
use std::time::Duration;

/// Limit on the simulated time of a life.
const LIFE_MAX: Duration = Duration::from_secs(400);
/// Longest delay of a message, and longest work that may wait for the disk, in milliseconds: one of each for a life.
/// They are short, so that a request which times out shows that its range is unavailable.
const DELAY_MAX_MS: [u64; 4] = [0, 1, 5, 20];
const WORK_MAX_MS: [u64; 3] = [0, 20, 100];

/// A life, and the numbers of processes at its start.
pub struct Planned {
    pub seed: u64,
    pub name: String,
    pub workload: &'static str,
    pub metas: u8,
    pub nodes: u8,
}

impl Planned {
    /// Runs `scenario`, which gets the addresses of the members, and returns the number of acknowledged writes.
    pub fn live<F>(
        self,
        scenario: impl FnOnce(Control, Vec<String>, Rng) -> F,
    ) -> anyhow::Result<Summary>
    where
        F: Future<Output = anyhow::Result<usize>> + 'static,
    {
        self.live_in(|world, rng| Ok(scenario(world.control(), world.metas(), rng)))
    }

    /// The same for a scenario that changes the world before its processes start.
    pub fn live_in<F>(
        self,
        scenario: impl FnOnce(&mut World, Rng) -> anyhow::Result<F>,
    ) -> anyhow::Result<Summary>
    where
        F: Future<Output = anyhow::Result<usize>> + 'static,
    {
        let Self { seed, name, workload, metas, nodes } = self;
        system::simulate(seed);
        let network = SimulatedNetwork::default();
        isotherm_net::replace_network(Arc::new(network.clone()));
        let mut rng = Rng::with_seed(seed);
        let work_max = Duration::from_millis(WORK_MAX_MS[rng.usize(..WORK_MAX_MS.len())]);
        isotherm_task::simulate(work_max);
        network.set_delay_max(Duration::from_millis(DELAY_MAX_MS[rng.usize(..DELAY_MAX_MS.len())]));
        let size = Size {
            metas,
            nodes,
            ranges: rng.usize(2..=4),
            timers_every: Duration::from_millis(rng.u64(6..=12)),
            work_max,
            first_work_max: work_max,
            keeps_log: rng.bool(),
        };
        let mut world = World::new(network.clone(), size, seed)?;
        let scenario = scenario(&mut world, rng)?;
        let scenario = watches::during(world.metas(), scenario.boxed_local());
        let operations = world.run(scenario, LIFE_MAX).with_context(|| name.clone())?;
        let (_, hash) = network.digest();
        Ok(Summary {
            seed,
            workload: workload.to_owned(),
            operations: operations as u64,
            events: Counts::from([(name, 1)]),
            seconds: system::now().as_secs_f64(),
            messages: format!("{hash:016x}"),
        })
    }
}
