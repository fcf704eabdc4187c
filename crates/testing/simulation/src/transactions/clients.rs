//! The clients of a life, and the checks of what they were told.

use super::mixed::{self, Seen};
use crate::journal;
use crate::operator::RECOVERY_MAX;
use anyhow::bail;
use fastrand::Rng;
use futures::future::LocalBoxFuture;
use isotherm_client::Client;
use isotherm_jepsen::check::{Verdict, check};
use isotherm_jepsen::cluster_target::{ClusterTarget, Timeouts};
use isotherm_jepsen::history::Recorder;
use isotherm_jepsen::workload::{Pace, Running, Workload};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const CLIENTS: u32 = 6;
/// All clients begin an operation at this interval, so that few operations have many conflicts.
const PERIOD_MS: u32 = 200;

/// Clients that run.
pub enum Clients {
    Recorded { workload: Workload, running: Running, recorder: Arc<Recorder> },
    Mixed { stop: CancellationToken, tasks: JoinSet<Vec<Vec<Seen>>> },
}

impl Clients {
    /// Starts a workload of the harness, or the mixed one. `idle_periods`: the former pauses regularly.
    pub fn start(
        workload: Option<Workload>,
        addresses: &[String],
        idle_periods: bool,
        rng: &mut Rng,
    ) -> anyhow::Result<Self> {
        // They share connections, which cost more than their requests.
        let both = [
            ClusterTarget::connect(addresses, Timeouts::Short)?,
            ClusterTarget::connect(addresses, Timeouts::Long)?,
        ];
        let targets: Vec<_> = both.iter().cycle().take(CLIENTS as usize).cloned().collect();
        if let Some(workload) = workload {
            let recorder = Arc::new(Recorder::default());
            let pace = Pace { rate: Some(CLIENTS * 1000 / PERIOD_MS), idle_periods };
            let running = Running::start(workload, targets, recorder.clone(), rng.u64(..), pace);
            return Ok(Self::Recorded { workload, running, recorder });
        }
        let (stop, mut tasks) = (CancellationToken::new(), JoinSet::new());
        for target in targets {
            tasks.spawn_local(run_mixed(target.client().clone(), rng.fork(), stop.clone()));
        }
        Ok(Self::Mixed { stop, tasks })
    }

    /// Runs `work`, and meanwhile the operator of the workload on `target`, if it has one.
    pub async fn with_operator<T>(&self, target: ClusterTarget, work: LocalBoxFuture<'_, T>) -> T {
        match self {
            Self::Recorded { running, .. } => running.with_operator(target, work).await,
            Self::Mixed { .. } => work.await,
        }
    }

    /// Stops them after their current operations.
    pub fn stop(&self) {
        match self {
            Self::Recorded { running, .. } => running.stop(),
            Self::Mixed { stop, .. } => stop.cancel(),
        }
    }

    /// Waits for the stopped clients. Checks their history after final reads with `last`, or adds it to `seen`. Returns
    /// the number of operations.
    pub async fn finish(self, last: ClusterTarget, seen: &mut Vec<Seen>) -> anyhow::Result<usize> {
        match self {
            Self::Recorded { workload, mut running, recorder } => {
                running.join().await.map_err(anyhow::Error::msg)?;
                running.finish(last, RECOVERY_MAX).await.map_err(anyhow::Error::msg)?;
                match check(workload, &recorder.events()) {
                    Verdict::Valid => {
                        journal::with(|journal| journal.count("history with all cases"))
                    }
                    // The checker has found no violation. A short life can lack a case, so the minimum is one of the run.
                    Verdict::Undecided(why) if why.starts_with("too few ") => {}
                    verdict => bail!("{verdict:?}"),
                }
                Ok(recorder.count() / 2)
            }
            Self::Mixed { mut tasks, .. } => {
                let mut operations = 0;
                while let Some(ended) = tasks.join_next().await {
                    let responses = ended?;
                    operations += responses.len();
                    seen.extend(responses.into_iter().flatten());
                }
                Ok(operations)
            }
        }
    }
}

async fn run_mixed(client: Client, mut rng: Rng, stop: CancellationToken) -> Vec<Vec<Seen>> {
    let (started, period, mut responses) = (Instant::now(), u64::from(PERIOD_MS), Vec::new());
    while !stop.is_cancelled() {
        responses.push(mixed::step(&client, &mut rng).await);
        sleep(Duration::from_millis(period - started.elapsed().as_millis() as u64 % period)).await;
    }
    responses
}
