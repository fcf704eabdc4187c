//! Short lives with transactions and expiry. Each has a few of the usual faults and changes, coordinators that stop
//! between two steps, and mostly steps that are late or duplicated.
//!
//! A simulated second costs CPU time even if nothing happens. So most lives do not wait for late steps and for the time
//! limits of attempts, but suspend all hosts for that long.

mod clients;
mod coverage;
mod dead_coordinator;
mod mixed;
mod replay;

pub use coverage::Coverage;

use crate::changes::Changes;
use crate::columns;
use crate::event_limit::EventLimit;
use crate::faults::Faults;
use crate::journal;
use crate::leaders::Leaders;
use crate::life::{HIBERNATE_AFTER, uses_leases, wait_for_ranges};
use crate::network::HostId;
use crate::operator::{RECOVERY_MAX, wait_for};
use crate::planned::Planned;
use crate::system;
use crate::watches;
use crate::world::{Control, Event, FIRST_NODE};
use anyhow::{Context, ensure};
use clients::Clients;
use fastrand::Rng;
use futures::FutureExt;
use isotherm_client::Client;
use isotherm_jepsen::aftermath;
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::counters;
use isotherm_jepsen::lives::Summary;
use isotherm_jepsen::workload::{Workload, create_dashboard_table};
use isotherm_telemetry::MetricsHandle;
use isotherm_types::{Fault, KeyRange};
use mixed::Seen;
use replay::{Replay, Snapshot};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

// The lives take turns at these and at the five workloads. The lengths have no common divisor, so all combinations occur.
const STOPS_ONE_IN: [u64; 3] = [15, 30, 60];
const SLOW_ONE_IN: [u64; 4] = [0, 40, 80, 160];
const METAS: [u8; 7] = [1, 3, 1, 1, 3, 1, 1];
/// In each period of this number of lives, the last two run `dashboard`. A cycle of six workloads would share a divisor with the others.
const DASHBOARD_PERIOD: u64 = 13;

const NODES: u8 = 4;
/// Number of faults of a life, and of changes.
const EVENTS: usize = 2;
/// Least number of transactions that commit in a life.
const COMMITS_MIN: usize = 15;
/// Longer than the delay of a step, and than the time limit of an attempt on a clock at half speed.
const SUSPENSION: Duration = Duration::from_secs(21);
/// With a chance of one in this number, a life has no suspension. A suspension would hide a range that cleans up only after an election.
const AWAKE_ONE_IN: u8 = 16;
/// Longest wait for a scan before the suspension.
const SCAN_MAX: Duration = Duration::from_millis(300);

fn turn<T: Copy>(values: &[T], seed: u64) -> T {
    values[seed as usize % values.len()]
}

/// Sets the faults of the coordinators in the life of `seed`. Call it before the process has a second thread.
pub fn set_switches(seed: u64) {
    system::set_default_switch(Fault::CoordinatorStops, turn(&STOPS_ONE_IN, seed));
    system::set_default_switch(Fault::SlowSteps, turn(&SLOW_ONE_IN, seed));
}

/// Runs a life. An error is a fault of the store, or of the simulation.
pub fn live(seed: u64) -> anyhow::Result<Summary> {
    let workloads: Vec<_> = Workload::TRANSACTIONAL.into_iter().map(Some).chain([None]).collect();
    let (workload, metas) = (turn(&workloads, seed), turn(&METAS, seed));
    let is_dashboard = seed % DASHBOARD_PERIOD >= DASHBOARD_PERIOD - 2;
    let workload = if is_dashboard { Some(Workload::Dashboard) } else { workload };
    let name = workload.map_or("mixed", Workload::name);
    journal::begin();
    let life = Planned { seed, name: name.to_owned(), workload: name, metas, nodes: NODES };
    let mut summary = life.live(move |control, addresses, rng| {
        let hosts = [(1..=metas).collect(), (FIRST_NODE..FIRST_NODE + NODES).collect()];
        Scenario { workload, addresses, hosts, control, rng, uses_leases: uses_leases(seed) }.run()
    })?;
    summary.events = journal::with(|journal| journal.counts.clone());
    let metrics = MetricsHandle::install().render();
    for (name, metric) in [
        ("installed snapshot", "isotherm_snapshots_installed_total"),
        ("wake of a replica", "isotherm_replica_wakes_total"),
        ("row from cached columns", "isotherm_column_rows_total"),
    ] {
        summary.events.insert(name.to_owned(), counters::sum(&metrics, metric));
    }
    Ok(summary)
}

struct Scenario {
    uses_leases: bool,
    /// `None`: the mixed one.
    workload: Option<Workload>,
    /// Addresses of the meta service.
    addresses: Vec<String>,
    /// Members of the meta service, and nodes.
    hosts: [Vec<HostId>; 2],
    control: Control,
    rng: Rng,
}

impl Scenario {
    /// Returns the number of operations.
    async fn run(mut self) -> anyhow::Result<usize> {
        let last = ClusterTarget::connect(&self.addresses, Timeouts::Final)?;
        let client = last.client().clone();
        let clients = self.start(&client).await.context("at the start")?;
        let bank = (self.workload == Some(Workload::Ledger)).then_some(&client);
        let disturbed = async {
            self.disturb(&client).await?;
            wait_for("commits", async || has_enough_commits()).await
        };
        let disturbed = columns::during(Some(&client), disturbed.boxed_local());
        let disturbed = clients.with_operator(last.clone(), disturbed.boxed_local());
        watches::with_total(bank, disturbed.boxed_local()).await?;
        clients.stop();
        let mut seen = Vec::new();
        // Hardly a deadline outlasts the suspension.
        if let Ok(Ok(snapshot)) = timeout(SCAN_MAX, Snapshot::read(&client)).await {
            seen.push(Seen::Rows(snapshot));
        }
        if self.rng.u8(..AWAKE_ONE_IN) > 0 {
            self.control.send(Event::Suspend(SUSPENSION));
            sleep(SUSPENSION).await;
        }
        let operations = clients.finish(last, &mut seen).await?;
        aftermath::check(&client, Instant::now() + RECOVERY_MAX)
            .await
            .map_err(anyhow::Error::msg)?;
        wait_for("the end of all transactions", async || {
            let locked = journal::with(|journal| journal.locked.clone());
            ensure!(locked.is_empty(), "{locked:?} still have intents or records");
            anyhow::Ok(())
        })
        .await?;
        seen.push(Seen::Rows(wait_for("a scan", async || Snapshot::read(&client).await).await?));
        columns::compare(&client, KeyRange::all()).await?;
        if Fault::SlowSteps.value() == 0 {
            let freed = dead_coordinator::check(&client, &self.control, &mut self.rng).await;
            freed.context("a dead coordinator")?;
        }
        // The journal gets the entries of a turn only after it.
        sleep(Duration::from_millis(1)).await;
        let replay = journal::with(|journal| Replay::of(&journal.committed()))?;
        seen.iter().try_for_each(|seen| seen.check(&replay))?;
        Ok(operations)
    }

    async fn start(&mut self, client: &Client) -> anyhow::Result<Clients> {
        wait_for_ranges(client, 2).await?;
        // A new cluster raises its version a moment after its start.
        wait_for("the cluster version", async || anyhow::Ok(client.persist("absent").await?))
            .await?;
        for (name, value) in self.workload.map(Workload::settings).unwrap_or_default() {
            client.admin().set_setting(name, value).await.context(*name)?;
        }
        if self.uses_leases {
            client.admin().set_setting("read.confirm", "lease").await?;
        }
        if self.workload == Some(Workload::Dashboard) {
            create_dashboard_table(client).boxed_local().await?;
        }
        let hibernates = self.rng.bool();
        if hibernates {
            client.admin().set_setting("range.hibernate_after", HIBERNATE_AFTER).await?;
        }
        let idle_periods = hibernates && self.rng.bool();
        Clients::start(self.workload, &self.addresses, idle_periods, &mut self.rng)
    }

    async fn disturb(&mut self, client: &Client) -> anyhow::Result<()> {
        let faults = Faults {
            hosts: self.hosts.clone(),
            leaders: Leaders::new(client.clone()),
            control: self.control.clone(),
            rng: self.rng.fork(),
            limit: EventLimit::new(None),
            stops_clocks: !self.uses_leases,
        };
        let changes = Changes {
            client: client.clone(),
            rng: self.rng.fork(),
            limit: EventLimit::new(None),
            control: self.control.clone(),
            // The delays of a typical life. They only decide when a change is interrupted.
            delay_max: Duration::from_millis(5),
            work_max: Duration::from_millis(20),
        };
        let (mut counts, changes) = tokio::join!(faults.run_some(EVENTS), changes.run_some(EVENTS));
        counts.extend(changes?);
        journal::with(|journal| journal.counts.extend(counts));
        // What follows needs no slow disks, which would only take longer.
        for host in self.hosts.concat() {
            self.control.send(Event::Disk(host, Duration::ZERO));
        }
        Ok(())
    }
}

fn has_enough_commits() -> anyhow::Result<()> {
    let commits = journal::with(|journal| journal.commits());
    ensure!(commits >= COMMITS_MIN, "only {commits} transactions have committed");
    Ok(())
}
