//! Lives in three zones, one of which has a lasting fault. Clients in the other two must be served by every range.
//!
//! The workload and the operator are in no zone, and reach all processes. So they also meet the leaders that the fault
//! deposes, as the checks of safety need.

mod client_host;
mod kind;
mod layout;
mod loss;
pub mod round_trips;

pub use kind::ZoneFault;

use crate::leaders::Leaders;
use crate::operator::{Operator, RECOVERY_MAX, wait_for};
use crate::payments::Payments;
use crate::planned::Planned;
use crate::world::{Event, FIRST_NODE, addresses};
use anyhow::{Context, bail, ensure};
use client_host::ClientHost;
use fastrand::Rng;
use futures::FutureExt;
use futures::future::try_join_all;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::check::check;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::history::Recorder;
use isotherm_jepsen::lives::Summary;
use isotherm_jepsen::probes::{Probe, Prober, served_after_ms};
use isotherm_jepsen::workload::{Pace, Running, Workload};
use layout::{CLIENTS, MEMBERS, Placed, ZONES, zone_of_node};
use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Twice the time in which all ranges must serve again.
const DURATION: Duration = Duration::from_secs(20);
/// Each begins a range above all keys of the workloads, whose leader is put into the zone with that index.
const IDLE: [&str; 3] = ["~~~a", "~~~b", "~~~c"];
/// Time before the fault, in milliseconds. It is above the default of `range.hibernate_after`.
const CALM_MS: [u64; 2] = [7_000, 8_000];
/// Longest probe without a fault. It needs about five round trips, and one more change of the leader by the scheduler.
const DISTANT_MAX_MS: u64 = 2_000;
/// Operations per second of the workload.
const RATE: u32 = 15;
/// Between two payments, on average.
const PAYMENT_PAUSE: Duration = Duration::from_secs(1);

/// Runs a life with `fault`. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64, fault: ZoneFault) -> anyhow::Result<Summary> {
    let mut rng = Rng::with_seed(!seed);
    // A node learns of a new leader from its own replica, so for a loss each has all ranges.
    let nodes: u8 = if rng.u8(..4) == 0 && !fault.is_loss() { 6 } else { 3 };
    let workload = if rng.bool() { Workload::Counter } else { Workload::Register };
    let name = format!("zones {}", fault.name());
    let life = Planned { seed, name: name.clone(), workload: workload.name(), metas: 3, nodes };
    let result = Rc::new(RefCell::new(String::new()));
    let noted = result.clone();
    let summary = life.live_in(move |world, rng| {
        for host in FIRST_NODE..FIRST_NODE + nodes {
            world.set_zone(host, ZONES[zone_of_node(host)])?;
        }
        let mut hosts = Vec::new();
        for id in CLIENTS {
            hosts.push(ClientHost::add(world, id)?);
        }
        let control = world.control();
        Ok(async move {
            let client = connect(Timeouts::Final)?.client().clone();
            let operator = Operator { client, control, members: MEMBERS.to_vec() };
            let scenario = Scenario { seed, fault, nodes, workload, operator, hosts };
            let (operations, served) = scenario.run(rng).boxed_local().await?;
            *noted.borrow_mut() = served;
            anyhow::Ok(operations)
        })
    })?;
    // After the log, and not in the summary, whose numbers a record adds up.
    eprintln!("{name}: {}", result.take());
    Ok(summary)
}

fn connect(timeouts: Timeouts) -> anyhow::Result<ClusterTarget> {
    ClusterTarget::connect(&addresses(MEMBERS), timeouts)
}

/// A prober with the default timeouts of a client, on the host that runs this.
async fn new_prober() -> anyhow::Result<Prober> {
    let client = connect(Timeouts::Final)?.client().clone();
    Prober::prepare(client).await
}

struct Scenario {
    seed: u64,
    fault: ZoneFault,
    nodes: u8,
    workload: Workload,
    operator: Operator,
    /// One in each zone.
    hosts: Vec<ClientHost>,
}

impl Scenario {
    /// Returns the number of operations, and a line that says when all ranges served.
    async fn run(&self, mut rng: Rng) -> anyhow::Result<(usize, String)> {
        self.arrange().boxed_local().await.context("at the start")?;
        let targets =
            vec![connect(Timeouts::Short)?, connect(Timeouts::Long)?, connect(Timeouts::Short)?];
        let (recorder, pace) =
            (Arc::new(Recorder::default()), Pace { rate: Some(RATE), idle_periods: false });
        let mut running = Running::start(self.workload, targets, recorder.clone(), self.seed, pace);
        let (payments, payer, payees) =
            (Payments::default(), connect(Timeouts::Short)?, rng.fork());
        let served = tokio::select! {
            biased;
            ended = self.disturb(&mut rng).boxed_local() => ended?,
            Err(error) = payments.keep_paying(payer.client(), PAYMENT_PAUSE, payees).boxed_local() => return Err(error),
        };
        running.join().await.map_err(anyhow::Error::msg)?;
        running
            .finish(connect(Timeouts::Final)?, RECOVERY_MAX)
            .await
            .map_err(anyhow::Error::msg)?;
        let events = recorder.events();
        let verdict = check(self.workload, &events);
        if let Some(why) = verdict.reason() {
            bail!("{:?}: {why}", self.workload);
        }
        self.operator.wait_until_healthy().await.context("after the fault")?;
        let client = &self.operator.client;
        payments.repeat_all(client).await?;
        payments.check(client).await?;
        aftermath::check(client, Instant::now() + RECOVERY_MAX)
            .await
            .map_err(anyhow::Error::msg)?;
        Ok((events.len() / 2, served))
    }

    /// Gives each zone the leader of an idle range.
    async fn arrange(&self) -> anyhow::Result<()> {
        if self.fault == ZoneFault::Distant {
            // Such a cluster must also be able to start.
            self.send(Placed { fault: self.fault, zone: 0, nodes: self.nodes }.begin());
        }
        let client = &self.operator.client;
        // A new cluster raises its version a moment after its start.
        wait_for("the cluster version", async || anyhow::Ok(client.persist("absent").await?))
            .await?;
        self.operator.split_at(&IDLE).await?;
        let (admin, leaders) = (client.admin(), Leaders::new(client.clone()));
        for (zone, key) in IDLE.into_iter().enumerate() {
            wait_for("a leader in each zone", async || {
                let hosts = leaders.hosts().await?;
                let range = admin.range_of_key(key.as_bytes()).await?;
                let mut nodes = range.descriptor.replicas.iter().map(|replica| replica.node);
                let to = nodes.find(|node| zone_of_node(hosts[node]) == zone);
                let to = to.context("a range has no replica in one zone")?;
                if range.leader != Some(to) {
                    admin.transfer_leader(range.descriptor.id, to).await?;
                }
                anyhow::Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Lets the idle ranges fall asleep, and probes all ranges under the fault.
    async fn disturb(&self, rng: &mut Rng) -> anyhow::Result<String> {
        if self.fault.is_loss() {
            let placed =
                Placed { fault: self.fault, zone: rng.usize(..ZONES.len()), nodes: self.nodes };
            let calm = Duration::from_millis(rng.u64(CALM_MS[0]..=CALM_MS[1]));
            return loss::lose_zone(&self.operator, placed, calm).boxed_local().await;
        }
        let prepared = self.hosts.iter().map(|host| host.run(new_prober()));
        let probers: anyhow::Result<Vec<Prober>> =
            try_join_all(prepared).await?.into_iter().collect();
        let probers = probers.context("before the fault")?;
        sleep(Duration::from_millis(rng.u64(CALM_MS[0]..=CALM_MS[1]))).await;
        let leaders = Leaders::new(self.operator.client.clone());
        let leader =
            wait_for("a meta leader", async || leaders.of_meta().await.context("none is known"))
                .await?;
        let leading = usize::from(leader - MEMBERS[0]);
        // From the next zone, a link that is cut leads to the third one, so neither end has the leader.
        let zone = (leading + usize::from(!ZoneFault::hits_meta_leader(self.seed))) % ZONES.len();
        let placed = Placed { fault: self.fault, zone, nodes: self.nodes };
        let (place, start) = (placed.describe(leading), Instant::now());
        self.send(placed.begin());
        let spared = probers.into_iter().enumerate().filter(|(zone, _)| placed.spares(*zone));
        let probed = spared.map(|(zone, prober)| {
            self.hosts[zone].run(async move { (zone, prober.run(start, DURATION).await) })
        });
        let mut served_ms = 0;
        for (zone, probes) in try_join_all(probed).await? {
            ensure!(!probes.is_empty(), "no range was probed");
            let late = probes.iter().filter(|probe| self.is_late(probe));
            if let Some(worst) = late.max_by_key(|probe| probe.ms()) {
                bail!("{place}: for the client in zone {}, {worst}", ZONES[zone]);
            }
            served_ms = served_after_ms(&probes).max(served_ms);
        }
        self.send(placed.heal());
        // The workload goes on while the zone returns, and its delayed messages arrive.
        sleep(Duration::from_secs(3)).await;
        Ok(format!("{place}: all ranges served after {served_ms} ms"))
    }

    fn is_late(&self, probe: &Probe) -> bool {
        match self.fault {
            ZoneFault::Distant => probe.error.is_some() || probe.ms() > DISTANT_MAX_MS,
            _ => probe.is_late(0),
        }
    }

    fn send(&self, events: Vec<Event>) {
        for event in events {
            self.operator.control.send(event);
        }
    }
}
