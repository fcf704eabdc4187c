//! `bench transfer`: transactions that move amounts between accounts, in a closed loop.

use super::accounts::Accounts;
use super::environment::environment;
use super::generator::Measurement;
use super::load::Lookup;
use super::progress::progress;
use super::recorder::{Recorders, Timing};
use super::result;
use crate::args::{Global, Transfer};
use crate::command::signals::stop_signal;
use crate::command::{client, import};
use crate::failure::{Failure, INTERRUPTED};
use crate::output::{self, OutputFormat};
use isotherm_client::Client;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use serde_json::{Value, json};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

const NAME: &str = "transfer";
const AMOUNT_MAX: i64 = 10;
/// How often the ranges are listed: the scheduler can split and merge them during the load.
const RANGES_INTERVAL: Duration = Duration::from_millis(500);

pub async fn run(global: &Global, args: Transfer) -> Result<(), Failure> {
    let (client, stop) = (client(global)?, stop_signal()?);
    let accounts = Accounts::new(&args);
    let prepare = async {
        accounts.open(&client, args.overwrite).await?;
        if args.presplit > 1 {
            import::presplit(&client, accounts.keys.clone(), args.presplit).await?;
        }
        Ok::<_, Failure>((accounts.range_starts(&client).await?, environment(&client).await))
    };
    let Some(prepared) = stop.run_until_cancelled(prepare).await else {
        return Err(Failure::new(INTERRUPTED, "interrupted before the measurement"));
    };
    let (range_starts, environment) = prepared?;
    let bank = Arc::new(Bank {
        args,
        client,
        accounts,
        range_starts: RwLock::new(range_starts),
        recorders: Recorders::new(),
        committed: AtomicU64::new(0),
        across_ranges: AtomicU64::new(0),
        declined: AtomicU64::new(0),
        stop,
    });
    let measured = bank.clone().measure().await;
    if !(bank.stop.is_cancelled() && measured.recorder.responses.is_empty()) {
        result::check_success(&measured.recorder)?;
        let total = bank.accounts.verify(&bank.client, measured.recorder.errors.is_empty()).await?;
        bank.print(global, &measured, total, environment)?;
    }
    if bank.stop.is_cancelled() {
        let (elapsed, seconds) = (measured.elapsed.as_secs_f64(), bank.args.seconds);
        let why = format!("interrupted after {elapsed:.1} of {seconds} s");
        return Err(Failure::new(INTERRUPTED, why));
    }
    Ok(())
}

/// What the clients share.
struct Bank {
    args: Transfer,
    client: Client,
    accounts: Accounts,
    range_starts: RwLock<Vec<usize>>,
    recorders: Recorders,
    committed: AtomicU64,
    /// Committed transfers whose accounts were in two ranges.
    across_ranges: AtomicU64,
    /// Transfers whose guard failed. They do not count as operations.
    declined: AtomicU64,
    stop: CancellationToken,
}

impl Bank {
    async fn measure(self: Arc<Self>) -> Measurement {
        let started = Instant::now();
        let deadline = started + Duration::from_secs(self.args.seconds);
        let _watcher = AbortOnDropHandle::new(tokio::spawn(self.clone().watch_ranges()));
        let clients: JoinSet<()> = (0..self.args.clients)
            .map(|number| self.clone().run_client(number, deadline))
            .collect();
        let timeline = progress(&self.committed, started, deadline, &self.stop).await;
        clients.join_all().await;
        Measurement { elapsed: started.elapsed(), recorder: self.recorders.total(), timeline }
    }

    async fn watch_ranges(self: Arc<Self>) {
        loop {
            tokio::time::sleep(RANGES_INTERVAL).await;
            // The last list stays in use while the meta service is down.
            if let Ok(starts) = self.accounts.range_starts(&self.client).await {
                *self.range_starts.write().unwrap_or_else(PoisonError::into_inner) = starts;
            }
        }
    }

    async fn run_client(self: Arc<Self>, number: usize, deadline: Instant) {
        let mut rng = SmallRng::seed_from_u64(self.args.seed ^ ((number as u64 + 1) << 32));
        let count = self.args.accounts;
        while Instant::now() < deadline && !self.stop.is_cancelled() {
            let one = if self.args.hot_account { 0 } else { rng.random_range(0..count) };
            let (other, is_across) = {
                let starts = self.range_starts.read().unwrap_or_else(PoisonError::into_inner);
                partner(one, count, &starts, &mut rng)
            };
            let (from, to) = if rng.random_bool(0.5) { (one, other) } else { (other, one) };
            let (amount, begun) = (rng.random_range(1..=AMOUNT_MAX), Instant::now());
            let outcome = match self.accounts.transfer(&self.client, from, to, amount).await {
                Ok(true) => {
                    self.committed.fetch_add(1, Ordering::Relaxed);
                    self.across_ranges.fetch_add(u64::from(is_across), Ordering::Relaxed);
                    Ok(Lookup::Hit)
                }
                Ok(false) => {
                    self.declined.fetch_add(1, Ordering::Relaxed);
                    continue;
                }
                Err(error) => Err(error),
            };
            let took = begun.elapsed();
            let timing = Timing { response: took, service: took };
            self.recorders.with(number, |recorder| recorder.record(timing, outcome));
        }
    }

    fn print(
        &self,
        global: &Global,
        measured: &Measurement,
        total: i64,
        environment: Value,
    ) -> Result<(), Failure> {
        let [committed, across, declined] = [&self.committed, &self.across_ranges, &self.declined]
            .map(|count| count.load(Ordering::Relaxed));
        let percent = 100.0 * across as f64 / committed as f64;
        let Transfer { accounts, clients, hot_account, .. } = self.args;
        if global.format() == OutputFormat::Json {
            let mut numbers = result::numbers_of(NAME, clients, None, measured);
            numbers["environment"] = environment;
            numbers["accounts"] = json!(accounts);
            numbers["hot_account"] = json!(hot_account);
            numbers["across_ranges_percent"] = json!(percent);
            numbers["declined"] = json!(declined);
            numbers["total"] = json!(total);
            return output::json(&numbers);
        }
        result::print_text(NAME, clients, None, measured)?;
        output::line(&format!("across two ranges: {percent:.1} % of {committed} transfers"))?;
        if declined > 0 {
            output::line(&format!("declined: {declined} transfers, for insufficient funds"))?;
        }
        output::line(&format!("verified: {accounts} accounts still total {total}"))
    }
}

/// A random account other than `one`, and whether it is in another range. It is, unless one range has all accounts.
fn partner(one: usize, count: usize, range_starts: &[usize], rng: &mut SmallRng) -> (usize, bool) {
    let (before, after) =
        range_starts.split_at(range_starts.partition_point(|start| *start <= one));
    let own = before.last().copied().unwrap_or(0)..after.first().copied().unwrap_or(count);
    let is_across = own.len() < count;
    let excluded = if is_across { own } else { one..one + 1 };
    let offset: usize = rng.random_range(0..count - excluded.len());
    ((excluded.end + offset) % count, is_across)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use futures::FutureExt;
    use isotherm_client::ClientOptions;
    use std::collections::BTreeSet;

    #[tokio::test]
    async fn dropped_measurement_leaves_no_task() {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let meta = vec![silent.local_addr().unwrap().to_string()];
        let args = Transfer {
            accounts: 2,
            balance: 10,
            hot_account: false,
            clients: 1,
            seconds: 60,
            presplit: 1,
            prefix: "a/".to_owned(),
            overwrite: false,
            seed: 1,
        };
        let bank = Arc::new(Bank {
            accounts: Accounts::new(&args),
            args,
            client: Client::connect(ClientOptions { meta, ..ClientOptions::default() }).unwrap(),
            range_starts: RwLock::default(),
            recorders: Recorders::new(),
            committed: AtomicU64::new(0),
            across_ranges: AtomicU64::new(0),
            declined: AtomicU64::new(0),
            stop: CancellationToken::new(),
        });
        assert!(bank.clone().measure().now_or_never().is_none());
        let ended = async {
            while Arc::strong_count(&bank) > 1 {
                tokio::task::yield_now().await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(10), ended).await;
        assert!(waited.is_ok(), "a task still holds the bank");
    }

    #[test]
    fn partner_is_in_another_range_if_one_has_accounts() {
        let mut rng = SmallRng::seed_from_u64(1);
        let mut partners = |one: usize, starts: &[usize]| -> BTreeSet<(usize, bool)> {
            (0..200).map(|_| partner(one, 4, starts, &mut rng)).collect()
        };
        assert_eq!(partners(1, &[0, 1, 3]), BTreeSet::from([(0, true), (3, true)]));
        assert_eq!(partners(3, &[0, 2]), BTreeSet::from([(0, true), (1, true)]));
        assert_eq!(partners(1, &[0, 0, 4]), BTreeSet::from([(0, false), (2, false), (3, false)]));
    }
}
