//! One simulated life of a cluster: clients, faults, repair, and the checks.

use crate::changes::Changes;
use crate::columns;
use crate::event_limit::EventLimit;
use crate::faults::Faults;
use crate::hot_keys;
use crate::large_results;
use crate::leaders::Leaders;
use crate::network::{self, HostId, SimulatedNetwork};
use crate::situations::{QuietCluster, Situation};
use crate::sleeping::Sleeping;
use crate::snapshots;
use crate::system;
use crate::watches;
use crate::world::{Control, Event, Size, World};
use anyhow::{Context, bail, ensure};
use fastrand::Rng;
use futures::FutureExt;
use isotherm_client::Client;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::check::{Verdict, check};
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::history::Recorder;
use isotherm_jepsen::lives::{Counts, Summary};
use isotherm_jepsen::workload::{Pace, Running, Workload};
use isotherm_types::KeyRange;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// Limit on the simulated time of a life.
const LIFE_MAX: Duration = Duration::from_secs(300);
const START_MAX: Duration = Duration::from_secs(30);
const RECOVERY_MAX: Duration = Duration::from_secs(60);
/// Limit on the resident memory of all hosts together, at any moment of a life.
const MEMORY_MAX_MIB: u64 = 512;
/// Least number of operations of the clients.
const OPERATIONS_MIN: usize = 300;
/// Interval at which they are counted. Without delays of messages, clients finish hundreds in a tenth of a second.
const COUNT_EVERY: Duration = Duration::from_millis(5);
/// Number of clients on a fast network. There, few clients do as much as many on a slow one.
const CLIENTS_FAST: usize = 3;
/// Least and largest number of clients on a slow network. With fewer, most of the life would pass after the faults,
/// until the clients have had enough operations.
const CLIENTS_SLOW: [usize; 2] = [6, 16];
/// Longest delay of a message in milliseconds: one of these for each life.
const DELAY_MAX_MS: [u64; 5] = [0, 1, 5, 20, 60];

/// Longest duration of work that may wait for the disk, such as a flush, in milliseconds: one of these for each
/// life.
const WORK_MAX_MS: [u64; 4] = [0, 20, 100, 500];
/// The same for one node in some lives, whose disk is far slower than the others.
const SLOW_WORK_MAX: Duration = Duration::from_secs(4);
/// How late timers fire at most, in milliseconds: one of these for each life.
const TIMERS_EVERY_MS: [u64; 3] = [3, 6, 12];

/// With idle periods, ranges without requests hibernate after this time.
pub const HIBERNATE_AFTER: &str = "50ms";
/// Longest delay of a fast network.
const FAST: Duration = Duration::from_millis(1);

/// A life to run.
#[derive(Debug, Clone, Copy)]
pub struct Life {
    /// Determines everything that happens.
    pub seed: u64,
    /// Number of faults and changes after which no more happen; `None`: all.
    pub events: Option<usize>,
    /// The situation at the end; `None`: a random one.
    pub situation: Option<Situation>,
}

impl Life {
    /// The whole life of `seed`.
    pub fn of(seed: u64) -> Self {
        Self { seed, events: None, situation: None }
    }
}

/// Whether the life of `seed` sets `read.confirm lease`. The period shares no factor with those of other choices.
pub fn uses_leases(seed: u64) -> bool {
    seed % 7 >= 5
}

/// Runs a life. An error is a fault of the store, or of the simulation.
pub fn live(Life { seed, events, situation }: Life) -> anyhow::Result<Summary> {
    system::simulate(seed);
    let network = SimulatedNetwork::default();
    isotherm_net::replace_network(Arc::new(network.clone()));
    let mut rng = Rng::with_seed(seed);
    let work_max = Duration::from_millis(WORK_MAX_MS[rng.usize(..WORK_MAX_MS.len())]);
    isotherm_task::simulate(work_max);
    let first_work_max = if rng.u8(..4) == 0 { SLOW_WORK_MAX } else { work_max };
    let workloads = [Workload::Register, Workload::Counter, Workload::Comments, Workload::Sums];
    let workload = workloads[rng.usize(..workloads.len())];
    let timers_every = Duration::from_millis(TIMERS_EVERY_MS[rng.usize(..TIMERS_EVERY_MS.len())]);
    let ranges = rng.usize(2..=4);
    let keeps_log = rng.bool();
    let size =
        Size { metas: 3, nodes: 4, ranges, timers_every, work_max, first_work_max, keeps_log };
    let delay_max = Duration::from_millis(DELAY_MAX_MS[rng.usize(..DELAY_MAX_MS.len())]);
    network.set_delay_max(delay_max);
    let world = World::new(network.clone(), size, seed)?;
    let is_node = |host: &HostId| *host > size.metas;
    let (nodes, metas) = world.processes().into_iter().partition(is_node);
    let scenario = Scenario {
        workload,
        ranges: size.ranges,
        addresses: world.metas(),
        hosts: [metas, nodes],
        network: network.clone(),
        control: world.control(),
        rng,
        seed,
        events: EventLimit::new(events),
        situation,
        uses_leases: uses_leases(seed) && !matches!(situation, Some(Situation::StoppedLeader)),
        delay_max,
        work_max,
        keeps_log,
    };
    let (operations, mut events) = world.run(scenario.run(), LIFE_MAX)?;
    let memory = peak_memory_mib()?;
    ensure!(memory <= MEMORY_MAX_MIB, "all hosts together have used {memory} MiB");
    if workload == Workload::Register {
        hot_keys::count(&mut events);
    }
    let (_, hash) = network.digest();
    Ok(Summary {
        seed,
        workload: workload.name().to_owned(),
        operations: operations as u64,
        events,
        seconds: system::now().as_secs_f64(),
        messages: format!("{hash:016x}"),
    })
}

fn peak_memory_mib() -> anyhow::Result<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"));
    Ok(kib.context("the kernel reports no peak memory")?.trim().parse::<u64>()? >> 10)
}

struct Scenario {
    workload: Workload,
    /// Number of ranges at the start.
    ranges: usize,
    /// Addresses of the meta service.
    addresses: Vec<String>,
    /// Members of the meta service, and nodes.
    hosts: [Vec<HostId>; 2],
    network: SimulatedNetwork,
    control: Control,
    rng: Rng,
    seed: u64,
    events: EventLimit,
    situation: Option<Situation>,
    uses_leases: bool,
    /// Longest delay of a message.
    delay_max: Duration,
    /// Longest duration of work that may wait for the disk.
    work_max: Duration,
    /// Whether logs keep flushed entries for followers that are behind.
    keeps_log: bool,
}

impl Scenario {
    /// Returns the number of operations, and that of faults and changes by name.
    async fn run(mut self) -> anyhow::Result<(usize, Counts)> {
        let last = ClusterTarget::connect(&self.addresses, Timeouts::Final)?;
        let client = last.client().clone();
        wait_for_ranges(&client, self.ranges).await.context("the cluster does not start")?;
        for (name, value) in self.workload.settings() {
            client.admin().set_setting(name, value).await.context(*name)?;
        }
        if self.uses_leases {
            client.admin().set_setting("read.confirm", "lease").await?;
        }
        let mut targets = Vec::new();
        let is_fast = self.delay_max <= FAST;
        let [least, most] = CLIENTS_SLOW;
        let clients = if is_fast { CLIENTS_FAST } else { self.rng.usize(least..=most) };
        for number in 0..clients {
            let timeouts = if number % 2 == 0 { Timeouts::Short } else { Timeouts::Long };
            targets.push(ClusterTarget::connect(&self.addresses, timeouts)?);
        }
        let recorder = Arc::new(Recorder::default());
        let idle_periods = is_fast || self.rng.u8(..4) == 0;
        if idle_periods {
            client.admin().set_setting("range.hibernate_after", HIBERNATE_AFTER).await?;
        }
        let pace = Pace { idle_periods, ..Pace::default() };
        let mut running = Running::start(self.workload, targets, recorder.clone(), self.seed, pace);
        if self.workload == Workload::Register {
            // Otherwise a whole write hardly ever overtakes the response to a shared read.
            self.network.set_lossy(Some(network::current()));
        }
        let addresses = self.addresses.clone();
        let disturbed = async {
            // The other lives are those of a cluster without totals.
            let reader = (self.seed % 4 < 3).then_some(&client);
            let counts = columns::during(reader, self.disturb(&client).boxed_local()).await?;
            // What follows needs no slow network, which would only take longer.
            self.network.set_delay_max(Duration::ZERO);
            self.network.set_lossy(None);
            while recorder.count() / 2 < OPERATIONS_MIN {
                sleep(COUNT_EVERY).await;
            }
            running.stop();
            let joined = running.join().await;
            let finished = running.finish(last, RECOVERY_MAX).await;
            joined.and(finished).map_err(anyhow::Error::msg)?;
            let deadline = Instant::now() + RECOVERY_MAX;
            aftermath::check(&client, deadline).await.map_err(anyhow::Error::msg)?;
            anyhow::Ok(counts)
        };
        // The situations need a cluster without other requests.
        let mut counts = watches::during(addresses, disturbed.boxed_local()).await?;
        // It moves more bytes than the rest of the life, and depends on no fault.
        if self.rng.u8(..8) == 0 {
            // A large value is applied as blocking work, which the slowest disks delay beyond the client's timeout.
            for host in &self.hosts[1] {
                self.control.send(Event::Disk(*host, Duration::ZERO));
            }
            large_results::check(&client).await.context("large results")?;
        }
        let situation = self.build_situation(client, idle_periods).await?;
        *counts.entry(situation.to_owned()).or_default() += 1;
        let events = recorder.events();
        match check(self.workload, &events) {
            Verdict::Valid => Ok((events.len() / 2, counts)),
            Verdict::Invalid(why) => bail!("{:?}: {why}", self.workload),
            Verdict::Undecided(why) => bail!("{:?}, undecided: {why}", self.workload),
        }
    }

    /// Builds one more situation, with checks of its own. Returns its name. `hibernates`: ranges without requests fall
    /// asleep soon.
    async fn build_situation(
        &mut self,
        client: Client,
        hibernates: bool,
    ) -> anyhow::Result<&'static str> {
        if hibernates && self.rng.u8(..4) == 0 && self.situation.is_none() {
            let clients = [self.client()?, client];
            let (control, nodes) = (&self.control, &*self.hosts[1]);
            Sleeping { clients, control, nodes }.check(&mut self.rng).await?;
            return Ok("failure of a sleeping leader");
        }
        let situation = match self.situation.unwrap_or(Situation::any(&mut self.rng)) {
            // The manual allows a lease to fail there.
            Situation::StoppedLeader if self.uses_leases => Situation::RestartedVoter,
            situation => situation,
        };
        let cluster =
            QuietCluster::new(client, &self.control, &self.hosts, hibernates, self.keeps_log)
                .await?;
        situation.check(&cluster, &mut self.rng).await.context(situation.name())?;
        Ok(situation.name())
    }

    /// Another client, with short timeouts.
    fn client(&self) -> anyhow::Result<Client> {
        Ok(ClusterTarget::connect(&self.addresses, Timeouts::Short)?.client().clone())
    }

    /// Injects the faults and makes the changes. Returns their number by name.
    async fn disturb(&mut self, client: &Client) -> anyhow::Result<Counts> {
        let (control, limit) = (self.control.clone(), self.events.clone());
        let leaders = Leaders::new(client.clone());
        let (hosts, rng) = (self.hosts.clone(), self.rng.fork());
        let faults = Faults {
            hosts,
            leaders,
            control: control.clone(),
            rng,
            limit: limit.clone(),
            stops_clocks: !self.uses_leases,
        };
        let (client, rng) = (client.clone(), self.rng.fork());
        let (delay_max, work_max) = (self.delay_max, self.work_max);
        let changes = Changes { client, rng, limit, control, delay_max, work_max };
        let (clients, ended) = ([self.client()?, self.client()?], CancellationToken::new());
        if self.rng.u8(..4) > 0 {
            // Reading all rows takes long, so it is not done in all lives.
            ended.cancel();
        }
        let snapshots = snapshots::watch(clients, self.rng.fork(), ended.clone());
        let disturbed = async {
            let (mut counts, changes) = tokio::join!(faults.run(), changes.run());
            ended.cancel();
            counts.extend(changes?);
            Ok(counts)
        };
        let (counts, unchanged) = tokio::join!(disturbed, snapshots);
        unchanged.and(counts)
    }
}

/// Waits until there are `count` ranges, and all have a leader.
pub async fn wait_for_ranges(client: &Client, count: usize) -> anyhow::Result<()> {
    let deadline = Instant::now() + START_MAX;
    loop {
        let ranges = client.admin().ranges(&KeyRange::all()).await;
        match ranges {
            Ok(ranges) if ranges.len() >= count && ranges.iter().all(|r| r.leader.is_some()) => {
                return Ok(());
            }
            Ok(_) if Instant::now() < deadline => {}
            Err(_) if Instant::now() < deadline => {}
            Ok(ranges) => bail!("after {START_MAX:?} there are {} ranges", ranges.len()),
            Err(error) => return Err(error.into()),
        }
        sleep(Duration::from_millis(100)).await;
    }
}
