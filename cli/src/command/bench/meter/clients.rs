//! The clients that send events, and the dashboard.

use super::report;
use super::tables::Tables;
use crate::args::Meter;
use crate::command::bench::generator::Measurement;
use crate::command::bench::load::Lookup;
use crate::command::bench::progress::progress;
use crate::command::bench::recorder::{Recorder, Recorders};
use crate::command::bench::schedule::Schedule;
use crate::command::bench::unary::Unary;
use crate::failure::{Failure, UNKNOWN};
use crate::output::OutputFormat;
use futures::future::try_join_all;
use isotherm_client::ClientError;
use isotherm_loadgen::{Link, RequestIds};
use isotherm_sample_events::{Ledger, Sender};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

const TOTALS_PER_SECOND: f64 = 1.0;
/// A node that is down or busy refuses at once, so a client without a pause would spin.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

/// What the clients share.
pub struct Clients {
    pub args: Meter,
    pub tables: Tables,
    unary: Unary,
    ids: RequestIds,
    ledger: Mutex<Ledger>,
    recorders: Recorders,
    answered: AtomicU64,
    stop: CancellationToken,
}

/// One client. It stays with its node until a call fails.
pub struct Source {
    /// One sender for each event of a batch.
    senders: Vec<Sender>,
    node: usize,
}

impl Clients {
    pub fn new(
        args: Meter,
        tables: Tables,
        unary: Unary,
        ids: RequestIds,
        ledger: Ledger,
        stop: CancellationToken,
    ) -> Arc<Self> {
        let (ledger, recorders, answered) =
            (Mutex::new(ledger), Recorders::new(), AtomicU64::new(0));
        Arc::new(Self { args, tables, unary, ids, ledger, recorders, answered, stop })
    }

    pub fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the measurements of the events and of the dashboard, and the clients for [`Self::settle`].
    pub async fn measure(
        self: &Arc<Self>,
        format: OutputFormat,
    ) -> (Measurement, Option<Recorder>, Vec<Source>) {
        let started = Instant::now();
        let deadline = started + Duration::from_secs(self.args.seconds);
        let events = async {
            let tasks: JoinSet<Source> = (0..self.args.clients)
                .map(|number| self.clone().run_client(number, deadline))
                .collect();
            let (timeline, mut recorder) = tokio::join!(
                progress(&self.answered, started, deadline, &self.stop),
                self.report_intervals(format, started),
            );
            let sources = tasks.join_all().await;
            let elapsed = started.elapsed();
            recorder.add(&self.recorders.total());
            (Measurement { elapsed, recorder, timeline }, sources)
        };
        let ((measured, sources), totals) = tokio::join!(events, self.run_dashboard(deadline));
        (measured, totals, sources)
    }

    /// Prints each interval, and returns the measurements that it has taken from the recorders for that.
    async fn report_intervals(&self, format: OutputFormat, started: Instant) -> Recorder {
        let mut reported = Recorder::new();
        let Some(step) = self.args.report_seconds else { return reported };
        for from in (0..self.args.seconds).step_by(step as usize) {
            let until = self.args.seconds.min(from + step);
            let due = tokio::time::sleep_until((started + Duration::from_secs(until)).into());
            if self.stop.run_until_cancelled(due).await.is_none() {
                break;
            }
            let interval = self.recorders.take();
            report::print_interval(format, from, until, &interval);
            reported.add(&interval);
        }
        reported
    }

    async fn run_client(self: Arc<Self>, number: usize, deadline: Instant) -> Source {
        let args = &self.args;
        let count = args.batch.unwrap_or(1);
        let senders = (0..count).map(|at| Sender::new(args.mix(), args.seed, number * count + at));
        let mut source = Source { senders: senders.collect(), node: number };
        let mut schedule = Schedule::new(args.rate, args.clients, number, deadline);
        while let Some(start) = schedule.wait(&self.stop).await {
            let outcome = self.deliver(&mut source).await.map(|()| Lookup::Hit);
            self.answered
                .fetch_add(if outcome.is_ok() { count as u64 } else { 0 }, Ordering::Relaxed);
            self.recorders.with(number, |recorder| {
                std::iter::repeat_n(outcome, count).for_each(|each| start.record(recorder, each));
            });
        }
        self.recorders.with(number, |recorder| recorder.never_begun += schedule.never_begun());
        source
    }

    async fn run_dashboard(&self, deadline: Instant) -> Option<Recorder> {
        let mut recorder = self.args.dashboard.then(Recorder::new)?;
        let mut schedule = Schedule::new(Some(TOTALS_PER_SECOND), 1, 0, deadline);
        while let Some(start) = schedule.wait(&self.stop).await {
            start.record(&mut recorder, self.tables.total().await.map(|()| Lookup::Hit));
        }
        Some(recorder)
    }

    async fn deliver(&self, Source { senders, node }: &mut Source) -> Result<(), ClientError> {
        let (recipe, to) = (&self.tables.recipe, self.unary.node(*node));
        let events = Vec::from_iter(senders.iter_mut().map(Sender::begin));
        let calls = async {
            match self.args.batch {
                Some(_) => recipe.record_batch(to, &events, &self.ids).await,
                None => Ok(vec![
                    recipe.record(&Link::Grpc(to.into(), None), events[0], self.ids.draw()).await?,
                ]),
            }
        };
        match self.unary.within_timeout(calls).await {
            Ok(outcomes) => {
                let mut ledger = self.ledger();
                senders
                    .iter_mut()
                    .zip(outcomes)
                    .for_each(|(sender, own)| sender.acknowledge(own, &mut ledger));
                Ok(())
            }
            Err(error) => {
                *node += 1;
                tokio::time::sleep(ERROR_PAUSE).await;
                Err(error)
            }
        }
    }

    /// Repeats the deliveries that have no answer, so that the ledger is complete.
    pub async fn settle(&self, sources: Vec<Source>, limit: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + limit;
        let settle = |mut source: Source| async move {
            while source.senders.iter().any(Sender::is_waiting) {
                // Before the attempt, so that one silent node does not use up the time for the next.
                let is_last = Instant::now() >= deadline;
                if let Err(error) = self.deliver(&mut source).await
                    && is_last
                {
                    let why =
                        format!("nothing was checked, because an event has no answer: {error}");
                    return Err(Failure::new(UNKNOWN, why));
                }
            }
            Ok(())
        };
        try_join_all(sources.into_iter().map(settle)).await.map(drop)
    }
}
