//! Workloads: the operations of the clients under faults, and the final reads.

mod abuse;
mod append;
mod bank;
mod churn;
mod client;
mod comments;
mod counter;
mod dashboard;
mod expiry;
mod generations;
mod hot_register;
mod joins;
mod keys;
mod ledger;
mod lists;
mod pace;
mod pipeline;
mod quotas;
mod redis;
mod register;
mod reinsert;
mod set;
mod skew;
mod spread_bank;
mod sums;
mod transacting;

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::{Duration, Instant};

use futures::FutureExt;
use futures::future::LocalBoxFuture;
use serde::Serialize;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::history::Recorder;
use crate::target::Target;
use client::WorkloadClient;

pub(crate) use abuse::TOO_LARGE;
pub(crate) use comments::COMMENT_GROUP_BYTES;
pub use dashboard::create_dashboard_table;
pub(crate) use ledger::OPENING_SUM;
pub(crate) use pace::IDLE_PERIOD;
pub use pace::Pace;
pub(crate) use pipeline::PIPELINES;
pub(crate) use quotas::{COUNTERS, declare as declare_quotas};
pub(crate) use sums::{SUM_GROUP_BYTES, TALLY_UNIT};

/// The setting of an index. Totals without groups come from it, and the others from the rows.
const INDEX: (&str, &str) = ("index.totals", r#"{"fn":"sum,count","value":"text"}"#);

/// The beginning of the rows of the first Redis database.
const REDIS_PREFIX: &str = "redis/0/";

/// Kind of workload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// Reads, writes and compare-and-sets of single keys, some of them hot; checked for linearizability.
    Register,
    /// Inserts of unique keys, and scans of all keys; no acknowledged insert may be missing.
    Set,
    /// Increments; each must be applied exactly once.
    Counter,
    /// Numbered inserts in many ranges, and snapshots of all of them. A snapshot with an insert must have
    /// every insert that was acknowledged before that one started.
    Comments,
    /// Transfers inside ranges, increments in all ranges, and totals at one timestamp.
    Sums,
    /// Transfers between the accounts of one range, and scans of them; no transfer may be torn, lost or doubled.
    Bank,
    /// Numbered inserts at the end of the key space, where ranges split all the time; checked like `comments`.
    Append,
    /// Deletes and reinserts of single keys, whose old versions are removed soon, and reads in the past; checked
    /// for linearizability.
    Reinsert,
    /// Increments by clients that come and go and abandon operations; checked like `counter`.
    Churn,
    /// Requests with sizes at the limits and above them; each must be refused or be exact.
    Abuse,
    /// Transactions that read two keys and write one; no two may commit on the same state.
    Skew,
    /// Transfers across ranges with a minimum balance and a hot account; all balances and totals must be exact.
    Ledger,
    /// Transactions that read lists and append to them; checked for strict serializability.
    Lists,
    /// Rows with deadlines, and renewals; every kind of read must see a row exactly until its deadline.
    Expiry,
    /// Repeated statements beside writes, undos, restores and changed declarations; each answer must equal a scan.
    Dashboard,
    /// Writes by table beside new counters, changed quotas and `ALTER`; counters must equal their rows, and quotas must hold.
    Quotas,
    /// `register` through the Redis port, with `WATCH` and `MULTI` as compare-and-set.
    RedisRegister,
    /// `counter` through the Redis port, with `INCRBY`, `HINCRBY` and scripts.
    RedisCounter,
    /// `bank` through the Redis port and across ranges, with `MULTI`, `WATCH`, `MGET` and `ISO.AGGREGATE`.
    RedisBank,
    /// Redis pipelines across ranges; their commands must take effect in order.
    RedisPipeline,
    /// All workloads of the Redis port at once.
    Redis,
}

impl Workload {
    /// The workloads about transactions across ranges.
    pub const TRANSACTIONAL: [Workload; 4] =
        [Workload::Skew, Workload::Ledger, Workload::Lists, Workload::Expiry];

    /// Whether it has transactions across ranges.
    pub fn is_transactional(self) -> bool {
        Self::TRANSACTIONAL.contains(&self)
            || matches!(self, Workload::Dashboard | Workload::Quotas)
    }

    /// Whether it repeats totals in SQL, which leaders can keep.
    pub(crate) fn has_sql_totals(self) -> bool {
        use Workload as W;
        matches!(self, W::Sums | W::Bank | W::Dashboard | W::RedisBank | W::Redis)
    }

    /// The workloads that [`Self::Redis`] combines.
    pub(crate) const REDIS_PARTS: [Workload; 4] = [
        Workload::RedisRegister,
        Workload::RedisCounter,
        Workload::RedisBank,
        Workload::RedisPipeline,
    ];

    /// Whether the clients use the Redis port.
    pub(crate) fn is_redis(self) -> bool {
        self == Workload::Redis || Self::REDIS_PARTS.contains(&self)
    }

    /// The prefixes under which the rows are spread; none if they are spread over all keys.
    pub(crate) fn row_prefixes(self) -> Vec<String> {
        let accounts = format!("{REDIS_PREFIX}{}", spread_bank::PREFIX);
        match self {
            Workload::Dashboard => vec![dashboard::PREFIX.to_owned()],
            Workload::Quotas => vec![quotas::PREFIX.to_owned()],
            Workload::RedisBank => vec![accounts],
            Workload::Redis => vec![accounts, REDIS_PREFIX.to_owned()],
            _ if self.is_redis() => vec![REDIS_PREFIX.to_owned()],
            _ => Vec::new(),
        }
    }

    /// Name on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Workload::Register => "register",
            Workload::Set => "set",
            Workload::Counter => "counter",
            Workload::Comments => "comments",
            Workload::Sums => "sums",
            Workload::Bank => "bank",
            Workload::Append => "append",
            Workload::Reinsert => "reinsert",
            Workload::Churn => "churn",
            Workload::Abuse => "abuse",
            Workload::Skew => "skew",
            Workload::Ledger => "ledger",
            Workload::Lists => "lists",
            Workload::Expiry => "expiry",
            Workload::Dashboard => "dashboard",
            Workload::Quotas => "quotas",
            Workload::RedisRegister => "redis-register",
            Workload::RedisCounter => "redis-counter",
            Workload::RedisBank => "redis-bank",
            Workload::RedisPipeline => "redis-pipeline",
            Workload::Redis => "redis",
        }
    }

    /// Default number of ranges at the start of a run.
    pub fn ranges(self) -> usize {
        match self {
            Workload::Comments | Workload::Sums => 16,
            // Few, so that faults of single ranges hit the one in use, and old versions gather in few ranges.
            Workload::Bank
            | Workload::Append
            | Workload::Reinsert
            | Workload::Dashboard
            | Workload::Quotas => 2,
            // A Redis database lies in one of the first ranges, and is split afterwards.
            _ if self.is_redis() => 2,
            _ => 8,
        }
    }

    /// Operations per second in the matrix: as many as need about a third of a core. Reads of all rows, and the
    /// largest requests, cost the most.
    pub(crate) fn matrix_rate(self) -> u32 {
        match self {
            Workload::Comments | Workload::Append | Workload::Sums => 40,
            Workload::Abuse => 10,
            Workload::RedisBank | Workload::RedisPipeline => 50,
            _ if self.is_transactional() => 50,
            _ => 100,
        }
    }

    /// Whether the workload checks snapshots.
    pub fn is_of_snapshots(self) -> bool {
        matches!(self, Workload::Comments | Workload::Sums | Workload::Bank | Workload::Append)
    }

    /// Settings of the cluster that the workload needs, with their values.
    pub fn settings(self) -> &'static [(&'static str, &'static str)] {
        match self {
            // The rows of a transfer or a batch must stay in one range, so load must not split any.
            Workload::Bank | Workload::Abuse => &[("split.hot_cores", "64")],
            // The rows of a customer must stay in one range, so that they are enough for a total.
            Workload::Dashboard => &[("split.hot_cores", "64")],
            Workload::Sums => &[("split.hot_cores", "64"), INDEX],
            Workload::Comments | Workload::Ledger | Workload::Expiry => &[INDEX],
            Workload::RedisBank => &[INDEX],
            Workload::Append => &[("merge.after", "2s")],
            Workload::Reinsert => &[("history.retention", "1s")],
            _ => &[],
        }
    }
}

/// State of a workload, shared by its clients.
#[derive(Debug)]
enum Plan {
    Register(register::Register),
    HotRegister(hot_register::HotRegister),
    Set(set::Set),
    Counter(counter::Counter),
    Comments(comments::Comments),
    Sums(sums::Sums),
    Bank(bank::Bank),
    Append(append::Append),
    Reinsert(reinsert::Reinsert),
    Churn(churn::Churn),
    Abuse(abuse::Abuse),
    Skew,
    Ledger(ledger::Ledger),
    Lists(lists::Lists),
    Expiry(expiry::Expiry),
    Dashboard(dashboard::Dashboard),
    Quotas,
    SpreadBank(spread_bank::SpreadBank),
    Pipelines(pipeline::Pipelines),
    Redis(Box<redis::Redis>),
}

impl Plan {
    fn new(workload: Workload) -> Self {
        match workload {
            Workload::Register => Plan::HotRegister(hot_register::HotRegister::default()),
            Workload::RedisRegister => Plan::Register(register::Register::default()),
            Workload::Set => Plan::Set(set::Set::default()),
            Workload::Counter | Workload::RedisCounter => {
                Plan::Counter(counter::Counter::default())
            }
            Workload::Comments => Plan::Comments(comments::Comments::default()),
            Workload::Sums => Plan::Sums(sums::Sums::default()),
            Workload::Bank => Plan::Bank(bank::Bank::default()),
            Workload::Append => Plan::Append(append::Append::default()),
            Workload::Reinsert => Plan::Reinsert(reinsert::Reinsert::default()),
            Workload::Churn => Plan::Churn(churn::Churn::default()),
            Workload::Abuse => Plan::Abuse(abuse::Abuse::default()),
            Workload::Skew => Plan::Skew,
            Workload::Ledger => Plan::Ledger(ledger::Ledger::default()),
            Workload::Lists => Plan::Lists(lists::Lists::default()),
            Workload::Expiry => Plan::Expiry(expiry::Expiry::default()),
            Workload::Dashboard => Plan::Dashboard(dashboard::Dashboard::default()),
            Workload::Quotas => Plan::Quotas,
            Workload::RedisBank => Plan::SpreadBank(spread_bank::SpreadBank::default()),
            Workload::RedisPipeline => Plan::Pipelines(pipeline::Pipelines::default()),
            Workload::Redis => Plan::Redis(Box::default()),
        }
    }

    /// Performs one operation.
    async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        match self {
            Plan::Register(register) => register.step(client).await,
            Plan::HotRegister(register) => Box::pin(register.step(client)).await,
            Plan::Set(set) => set.step(client).await,
            Plan::Counter(counter) => counter.step(client).await,
            Plan::Comments(comments) => comments.step(client).await,
            Plan::Sums(sums) => sums.step(client).await,
            Plan::Bank(bank) => bank.step(client).await,
            Plan::Append(append) => append.step(client).await,
            Plan::Reinsert(reinsert) => reinsert.step(client).await,
            Plan::Churn(churn) => churn.step(client).await,
            Plan::Abuse(abuse) => abuse.step(client).await,
            Plan::Skew => skew::step(client).await,
            Plan::Ledger(ledger) => ledger.step(client).await,
            Plan::Lists(lists) => lists.step(client).await,
            Plan::Expiry(expiry) => expiry.step(client).await,
            Plan::Dashboard(dashboard) => Box::pin(dashboard.step(client)).await,
            Plan::Quotas => Box::pin(quotas::step(client)).await,
            Plan::SpreadBank(bank) => bank.step(client).await,
            Plan::Pipelines(pipelines) => pipelines.step(client).await,
            Plan::Redis(redis) => Box::pin(redis.step(client)).await,
        }
    }

    /// Performs the final reads, each repeated until it succeeds or `deadline` has passed.
    async fn finish<T: Target>(
        &self,
        client: &mut WorkloadClient<T>,
        deadline: Instant,
    ) -> Result<(), String> {
        match self {
            Plan::Register(register) => register.finish(client, deadline).await,
            Plan::HotRegister(register) => register.finish(client, deadline).await,
            Plan::Set(_) | Plan::Skew | Plan::Lists(_) => client.scan_until(deadline).await,
            Plan::Counter(counter) => counter.finish(client, deadline).await,
            Plan::Comments(comments) => comments.finish(client, deadline).await,
            Plan::Sums(sums) => sums.finish(client, deadline).await,
            Plan::Bank(bank) => bank.finish(client, deadline).await,
            Plan::Append(append) => append.finish(client, deadline).await,
            Plan::Reinsert(reinsert) => reinsert.finish(client, deadline).await,
            Plan::Churn(churn) => churn.finish(client, deadline).await,
            Plan::Abuse(abuse) => abuse.finish(client, deadline).await,
            Plan::Ledger(_) | Plan::Expiry(_) => client.snapshots_until(deadline).await,
            Plan::Dashboard(_) => {
                let finished = dashboard::finish(client, deadline).boxed_local().await;
                finished.map_err(|error| format!("{error:#}"))
            }
            Plan::Quotas => quotas::finish(client, deadline).boxed_local().await,
            Plan::SpreadBank(bank) => bank.finish(client, deadline).await,
            Plan::Pipelines(pipelines) => pipelines.finish(client, deadline).await,
            Plan::Redis(redis) => Box::pin(redis.finish(client, deadline)).await,
        }
    }
}

/// A running workload.
#[derive(Debug)]
pub struct Running {
    plan: Arc<Plan>,
    recorder: Arc<Recorder>,
    processes: Arc<AtomicU64>,
    seed: u64,
    stop: CancellationToken,
    tasks: JoinSet<()>,
}

impl Running {
    /// Starts one client on each of `targets`.
    pub fn start<T: Target>(
        workload: Workload,
        targets: Vec<T>,
        recorder: Arc<Recorder>,
        seed: u64,
        pace: Pace,
    ) -> Self {
        let (clients, started) = (targets.len() as u32, Instant::now());
        let mut running = Self {
            plan: Arc::new(Plan::new(workload)),
            recorder,
            processes: Arc::default(),
            seed,
            stop: CancellationToken::new(),
            tasks: JoinSet::new(),
        };
        if workload == Workload::Register
            && let Some(Ok(crowd)) = targets.first().map(T::another)
        {
            let (plan, stop) = (Arc::clone(&running.plan), running.stop.clone());
            running.tasks.spawn(async move {
                if let Plan::HotRegister(register) = &*plan {
                    register.heat(crowd, pace, started, &stop).await;
                }
            });
        }
        for (number, target) in targets.into_iter().enumerate() {
            let mut client = running.client(number, target);
            let (plan, stop) = (Arc::clone(&running.plan), running.stop.clone());
            running.tasks.spawn(async move {
                while !stop.is_cancelled() {
                    plan.step(&mut client).await;
                    pace.turn(clients, started, &stop).await;
                    client.think().await;
                    pace.pause_if_idle(started, &stop).await;
                }
            });
        }
        running
    }

    /// Runs `work`, and meanwhile the operator of the workload on `target`, if it has one. The operator is no task as the
    /// clients are, so that undos and restores need not be `Send`.
    pub async fn with_operator<T: Target, R>(&self, target: T, work: LocalBoxFuture<'_, R>) -> R {
        let (Plan::Dashboard(_) | Plan::Quotas, Some(cluster)) =
            (&*self.plan, target.native().cloned())
        else {
            return work.await;
        };
        let mut client = self.client(usize::MAX - 1, target);
        let operating = match *self.plan {
            Plan::Quotas => quotas::keep_operating(&mut client, &cluster).boxed_local(),
            _ => dashboard::keep_operating(&mut client, &cluster).boxed_local(),
        };
        tokio::select! {
            biased;
            output = work => output,
            never = operating => match never {},
        }
    }

    /// Stops the clients after their current operation.
    pub fn stop(&self) {
        self.stop.cancel();
    }

    /// Stops the clients and waits for their last operations.
    pub async fn join(&mut self) -> Result<(), String> {
        self.stop();
        while let Some(ended) = self.tasks.join_next().await {
            ended.map_err(|error| format!("a client of the workload failed: {error}"))?;
        }
        Ok(())
    }

    /// Performs the final reads with another client. Call it after [`Running::join`].
    pub async fn finish<T: Target>(&self, target: T, timeout: Duration) -> Result<(), String> {
        let mut client = self.client(usize::MAX, target);
        self.plan.finish(&mut client, Instant::now() + timeout).await
    }

    fn client<T: Target>(&self, number: usize, target: T) -> WorkloadClient<T> {
        let rng = fastrand::Rng::with_seed(self.seed ^ (number as u64).wrapping_mul(0x9e37_79b9));
        let (recorder, processes) = (Arc::clone(&self.recorder), Arc::clone(&self.processes));
        WorkloadClient::new(number, target, recorder, processes, rng)
    }
}

#[cfg(test)]
mod tests {
    //! Workload, history and checker together, on a store in memory with and without defects.
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::check::{Verdict, check};
    use crate::memory_target::{Defect, MemoryTarget};
    use clap::ValueEnum;
    use futures::future::join_all;

    /// On a busy machine a second has too few operations for a defect to show.
    const EVENTS_MIN: usize = 2000;

    async fn verdict(workload: Workload, defect: Defect) -> Verdict {
        let target = MemoryTarget::new(defect);
        let recorder = Arc::new(Recorder::default());
        let targets = vec![target.clone(); 6];
        let mut running =
            Running::start(workload, targets, Arc::clone(&recorder), 7, Pace::default());
        tokio::time::sleep(Duration::from_millis(1000)).await;
        let deadline = std::time::Instant::now() + Duration::from_secs(60);
        while recorder.events().len() < EVENTS_MIN {
            assert!(std::time::Instant::now() < deadline, "{workload:?} makes no progress");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        running.join().await.unwrap();
        running.finish(target, Duration::from_secs(1)).await.unwrap();
        check(workload, &recorder.events())
    }

    /// The store in memory has no SQL, which `dashboard` and `quotas` need.
    fn workloads() -> Vec<Workload> {
        Workload::value_variants()
            .iter()
            .copied()
            .filter(|w| !matches!(w, Workload::Dashboard | Workload::Quotas))
            .collect()
    }

    #[tokio::test]
    async fn correct_store_passes_every_workload() {
        // `redis` runs its parts.
        for workload in workloads().into_iter().filter(|w| !Workload::REDIS_PARTS.contains(w)) {
            assert_eq!(verdict(workload, Defect::None).await, Verdict::Valid, "{workload:?}");
        }
    }

    #[tokio::test]
    async fn every_defect_is_found() {
        use Defect as D;
        use Workload as W;
        let all = workloads();
        // Each defect with the workloads that it concerns.
        let cases: &[(Defect, &[Workload])] = &[
            (D::LosesWrites, all.as_slice()),
            (D::AppliesRefused, &[W::Register, W::Set, W::Counter, W::Comments, W::Sums, W::Bank]),
            (D::AppliesRefused, &[W::Append, W::Reinsert, W::Churn, W::Abuse, W::RedisPipeline]),
            (D::ServesStaleReads, &[W::Register, W::Set, W::Counter, W::Comments, W::Sums]),
            (D::ServesStaleReads, &[W::Bank, W::Append, W::Reinsert, W::Churn, W::Abuse]),
            (D::DoublesIncrements, &[W::Counter, W::Sums, W::Churn]),
            (D::DoublesRows, &[W::Set, W::Comments, W::Sums, W::Bank, W::Append, W::Abuse]),
            (D::DisordersRows, &[W::Comments, W::Append]),
            (D::ReadsPartsApart, &[W::Comments, W::Sums]),
            (D::LosesRowsAtSplits, &[W::Append]),
            (D::TearsTransfers, &[W::Sums, W::Bank, W::RedisBank]),
            (D::LosesTransfers, &[W::Sums, W::Bank]),
            (D::DoublesTransfers, &[W::Sums, W::Bank]),
            (D::ResurrectsDeleted, &[W::Reinsert]),
            (D::ReadsPastNow, &[W::Reinsert]),
            (D::TearsBatches, &[W::Abuse]),
            (D::CutsValues, &[W::Abuse]),
        ];
        let cases = cases.iter().flat_map(|(defect, of)| of.iter().map(move |w| (*w, *defect)));
        let cases: Vec<(Workload, Defect)> = cases.collect();
        for some in cases.chunks(8) {
            let verdicts = some.iter().map(|(workload, defect)| verdict(*workload, *defect));
            for (case, verdict) in some.iter().zip(join_all(verdicts).await) {
                assert!(matches!(verdict, Verdict::Invalid(_)), "{case:?}: {verdict:?}");
            }
        }
    }
}
