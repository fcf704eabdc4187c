//! A burst of more transactions than the cluster can execute. It must recover while a moderate load goes on, because repeats of
//! calls that ran out of time can keep a cluster overloaded for ever.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use isotherm_client::{Client, ClientOptions};
use isotherm_loadgen::{
    CallError, Interval, Links, Offer, Operation, Patience, Step, Tries, Work, top_rate,
};
use tokio::runtime::Builder;
use tokio::task::spawn_blocking;
use tokio_util::sync::CancellationToken;

use super::{FaultOutcome, Nemesis};

const PATIENCE: Patience = Patience { deadline: Duration::from_secs(2), tries: 3 };
const CONNECTIONS: usize = 32;
/// How the top rate is measured. It depends on the build, the machine and the workload.
const WAITING_CLIENTS: u64 = 128;
const MEASURED: Duration = Duration::from_secs(2);
/// The rate of the burst, as a multiple of the top rate.
const FACTORS: (u64, u64) = (3, 6);
const BURST_S: u64 = 8;
/// Longest time from the burst to the start of [`STEADY_S`] seconds in each of which 99 % of the transactions succeed.
const RECOVERY_MAX_S: u64 = 10;
const STEADY_S: u64 = 3;
/// The load outlasts all tries of those seconds, so that none succeeds only because it has ended.
const AFTER_S: u64 = RECOVERY_MAX_S + STEADY_S + 7;
/// The least duration of the fault.
pub(super) const SHORTEST: Duration = Duration::from_secs(MEASURED.as_secs() + BURST_S + STEADY_S);

/// Transactions across ranges that delete absent keys. They leave no rows, because several workloads scan all keys.
struct Deletes(Links);

impl Work for Deletes {
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>> {
        let key =
            || Bytes::from(format!("{}-overload-{}", fastrand::char('!'..='~'), fastrand::u64(..)));
        let (keys, id) = ([key(), key()], self.0.request_id());
        let delete =
            move |turn| self.0.at(turn).transact(keys.clone().map(Operation::Delete).into(), id);
        Box::pin(async move { tries.run(delete).await.map(drop) })
    }
}

impl Nemesis<'_> {
    pub(super) async fn overload(&mut self) -> anyhow::Result<(String, FaultOutcome)> {
        let (meta, factor) = (self.cluster.meta_addresses(), self.rng.u64(FACTORS.0..=FACTORS.1));
        // In a runtime of its own, so that its tasks do not delay those of the workload.
        let offering = spawn_blocking(move || {
            Builder::new_current_thread().enable_all().build()?.block_on(offer(meta, factor))
        });
        let (top, seconds) = offering.await??;
        let (burst, after) = seconds.split_at(BURST_S as usize);
        let offered = burst.iter().map(|second| second.offered).sum::<u64>() / BURST_S;
        let goodput = burst.iter().map(|second| second.goodput).sum::<u64>() / BURST_S;
        let target = format!(
            "{offered} transactions per second with {goodput} successes, at a top rate of {top}"
        );
        let percents: Vec<u64> = after.iter().map(percent).collect();
        let Some(recovery) = recovery_s(&percents) else {
            self.crashes.push(format!(
                "no recovery within {RECOVERY_MAX_S} s after {target}. At half the top rate, these percentages succeeded in each second: {percents:?}"
            ));
            return Ok((target, FaultOutcome::Installed));
        };
        let outcome = match offered > top {
            true => FaultOutcome::Installed,
            false => FaultOutcome::Indeterminate(
                "this machine could not offer more than the top rate".to_owned(),
            ),
        };
        Ok((format!("{target}; recovered after {recovery} s"), outcome))
    }
}

/// Returns the top rate, and each second from the start of the burst until the recovery.
async fn offer(meta: Vec<String>, factor: u64) -> anyhow::Result<(u64, Vec<Interval>)> {
    let client = Client::connect(ClientOptions { meta, ..ClientOptions::default() })?;
    let work = Arc::new(Deletes(Links::grpc(&client, CONNECTIONS, PATIENCE.deadline).await?));
    let top = (top_rate(work.clone(), PATIENCE, WAITING_CLIENTS, MEASURED).await as u64).max(2);
    let steps = vec![
        Step { rate: top * factor, seconds: BURST_S },
        Step { rate: top / 2, seconds: AFTER_S },
    ];
    let (stop, mut seconds) = (CancellationToken::new(), Vec::new());
    let mut note = |second: &Interval| {
        seconds.push(second.clone());
        let percents: Vec<u64> = seconds.iter().skip(BURST_S as usize).map(percent).collect();
        if recovery_s(&percents).is_some() {
            stop.cancel();
        }
    };
    Offer { steps, patience: PATIENCE, report_seconds: 1 }.run(work, &stop, &mut note).await;
    Ok((top, seconds))
}

/// The successes among the transactions that were due.
fn percent(second: &Interval) -> u64 {
    100 * second.succeeded / (second.offered + second.never_begun).max(1)
}

/// When the cluster had recovered, by the `percents` of the seconds after the burst. `None` if that was not in time.
fn recovery_s(percents: &[u64]) -> Option<usize> {
    let mut in_time = percents.windows(STEADY_S as usize).take(RECOVERY_MAX_S as usize + 1);
    in_time.position(|seconds| seconds.iter().all(|percent| *percent >= 99))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recovery_must_be_in_time_and_steady() {
        let after = |bad: usize| [vec![98; bad], vec![99; 9]].concat();
        assert_eq!([0, 10, 11].map(|bad| recovery_s(&after(bad))), [Some(0), Some(10), None]);
        assert_eq!(recovery_s(&[100, 100, 50].repeat(7)), None);
    }
}
