//! The nemesis: injects faults into the cluster, one after the other, by a schedule that depends on the
//! seed. Each fault is undone before the next one, and a write succeeds between the two.

pub mod changes;
mod clocks;
mod disks;
mod expected_errors;
mod fault;
mod file_damage;
mod lasting;
mod meta_leader;
mod network;
mod overload;
mod processes;
mod repair;
mod swap;

use std::time::{Duration, Instant};

use anyhow::Context;
use fastrand::Rng;
use isotherm_client::Client;
use isotherm_testkit::{Member, ProcessCluster, tail};
use tokio::time::sleep;

use crate::history::Recorder;
pub use expected_errors::is_expected;
pub(crate) use fault::names;
pub use fault::{Fault, FaultOutcome, FaultRecord, Probed};
use repair::Suspect;

/// Shortest and longest pause before a fault.
const CALM_MS: (u64, u64) = (500, 2000);
/// Longest wait for the cluster to be ready again before the next fault.
const RECOVERY_MAX: Duration = Duration::from_secs(15);
/// Interval at which the history is searched for an acknowledged write.
const POLL: Duration = Duration::from_millis(20);

/// Injects faults into one cluster.
pub struct Nemesis<'a> {
    cluster: &'a mut ProcessCluster,
    client: Client,
    rng: Rng,
    history: &'a Recorder,
    records: Vec<FaultRecord>,
    crashes: Vec<String>,
    /// The node whose data may be damaged.
    suspect: Option<Suspect>,
    /// Start of the current fault, in milliseconds since the start of the run.
    fault_at_ms: u64,
    /// How the ranges served under the current fault, if it lasts.
    probed: Option<Probed>,
    /// Keys of splits begin with these in turn.
    split_prefixes: Vec<String>,
}

/// The injected faults, and the crashes that were found.
#[derive(Debug, Default)]
pub struct NemesisReport {
    /// The faults in the order of their injection.
    pub records: Vec<FaultRecord>,
    /// Processes that ended by themselves, each with the end of its log, damage that was not repaired, and overload or a swap whose effect lasted.
    pub crashes: Vec<String>,
}

impl<'a> Nemesis<'a> {
    /// Creates a nemesis for `cluster`; `client` is used for the admin calls. `history` is that of the clients;
    /// the records count from its start on.
    pub fn new(
        cluster: &'a mut ProcessCluster,
        client: Client,
        seed: u64,
        history: &'a Recorder,
    ) -> Self {
        let rng = Rng::with_seed(seed);
        let (records, crashes) = (Vec::new(), Vec::new());
        Self {
            cluster,
            client,
            rng,
            history,
            records,
            crashes,
            suspect: None,
            fault_at_ms: 0,
            probed: None,
            split_prefixes: Vec::new(),
        }
    }

    /// Splits ranges only at keys with one of `prefixes`, if there are any.
    pub(crate) fn splitting_under(self, prefixes: Vec<String>) -> Self {
        Self { split_prefixes: prefixes, ..self }
    }

    /// Injects `faults` in random order until `end`.
    pub async fn run(mut self, faults: &[Fault], end: Instant) -> anyhow::Result<NemesisReport> {
        let mut order: Vec<Fault> = faults.to_vec();
        'run: while !order.is_empty() {
            self.rng.shuffle(&mut order);
            for fault in order.clone() {
                let calm = self.millis(CALM_MS);
                if Instant::now() + calm >= end {
                    break 'run;
                }
                sleep(calm).await;
                self.record_crashes().await?;
                if !self.wait_for_write(end).await {
                    break 'run;
                }
                self.inject(fault, faults, end).await?;
            }
        }
        sleep(end.saturating_duration_since(Instant::now())).await;
        self.record_crashes().await?;
        self.finish_repairs().await?;
        Ok(NemesisReport { records: self.records, crashes: self.crashes })
    }

    /// Waits until a write was acknowledged after the last fault was undone: an outage that lasts must not be explained
    /// by the next fault. Returns whether that happened before `end`.
    async fn wait_for_write(&self, end: Instant) -> bool {
        let undone = self.records.last().map_or(0, |last| last.until_ms * 1_000_000);
        while !self.history.has_write_since(undone) && Instant::now() < end {
            sleep(POLL).await;
        }
        Instant::now() < end
    }

    async fn inject(&mut self, fault: Fault, all: &[Fault], end: Instant) -> anyhow::Result<()> {
        self.begin_fault();
        let left = end.saturating_duration_since(Instant::now());
        let nodes = self.cluster.nodes().len();
        // A larger ring can separate all replicas of a range.
        let keeps_quorums = nodes >= 3 && (fault != Fault::CutRing || nodes == 4);
        let lasts = keeps_quorums && lasting::is_due(fault, all, &self.records, left);
        let (target, outcome) = match fault {
            _ if lasts => Box::pin(self.disturb_for_long(fault)).await?,
            Fault::Kill
            | Fault::KillAll
            | Fault::Pause
            | Fault::MetaKill
            | Fault::PowerLoss
            | Fault::PowerLossAll => {
                (self.stop_processes(fault, end).await?, FaultOutcome::Installed)
            }
            Fault::Split | Fault::Merge | Fault::Transfer | Fault::Move | Fault::Drain => {
                self.change_ranges(fault).await
            }
            // The nodes inject it themselves from their start on, so it has one record.
            Fault::Coordinator if self.records.iter().any(|r| r.fault == fault) => return Ok(()),
            Fault::Coordinator => ("all nodes".to_owned(), FaultOutcome::Installed),
            // Only the first may outlast the run.
            Fault::Overload
                if left < overload::SHORTEST && self.records.iter().any(|r| r.fault == fault) =>
            {
                return Ok(());
            }
            Fault::Overload => self.overload().await?,
            Fault::Swap => self.swap_addresses().await?,
            Fault::Flip
            | Fault::Rot
            | Fault::DiskError
            | Fault::DiskFull
            | Fault::SlowDisk
            | Fault::DiskLies => self.disturb_disks(fault).await?,
            Fault::CutOne
            | Fault::CutMajority
            | Fault::CutRing
            | Fault::CutOneWay
            | Fault::CutMeta
            | Fault::CutClient
            | Fault::SlowLink
            | Fault::LossyLink
            | Fault::BlackHole
            | Fault::DropResponses => self.disturb_network(fault, end).await?,
            Fault::ClockJump | Fault::ClockRate | Fault::MetaPause => {
                self.disturb_clock(fault, end).await?
            }
        };
        let (at_ms, until_ms) = (self.fault_at_ms, self.elapsed_ms());
        let probed = self.probed.take();
        self.records.push(FaultRecord { at_ms, until_ms, fault, target, outcome, probed });
        if fault.stops_processes() {
            let left = end.saturating_duration_since(Instant::now()).min(RECOVERY_MAX);
            // A timeout is ignored here: the end of the run checks that the cluster is ready.
            let _ = self.cluster.wait_ready(left).await;
        }
        Ok(())
    }

    /// Notes that the current fault begins now. Called again after a wait for its target: the interruption that a fault may
    /// cause counts from the moment at which it hits.
    fn begin_fault(&mut self) {
        self.fault_at_ms = self.elapsed_ms();
    }

    /// Records processes that ended by themselves, and starts them again. A node whose disk was damaged may
    /// end when it finds the damage.
    async fn record_crashes(&mut self) -> anyhow::Result<()> {
        for member in self.cluster.ended()? {
            if self.ended_by_disk(member) {
                let after = self.start_suspect(member).await?;
                self.note_late_damage(&after);
            } else {
                self.record_crash(member);
            }
        }
        self.cluster.start_all().context("restart a process that ended by itself")
    }

    fn record_crash(&mut self, member: Member) {
        let process = self.cluster.process(member);
        // A signal leaves no line in the log.
        let how = process.last_end().map(|status| format!(" ({status})")).unwrap_or_default();
        let log = tail(process.log(), 15);
        self.crashes.push(format!("{member} ended by itself{how}; its log ends:\n{log}"));
    }

    fn elapsed_ms(&self) -> u64 {
        self.history.now() / 1_000_000
    }

    fn millis(&mut self, (from, to): (u64, u64)) -> Duration {
        Duration::from_millis(self.rng.u64(from..=to))
    }
}
