//! Begins operations when they are due.

use crate::intervals::Intervals;
use crate::{CallError, Interval, Patience, Step, Tries};
use isotherm_client::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::{JoinSet, yield_now};
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;

/// Bounds the memory: an operation takes several kilobytes.
const IN_FLIGHT_MAX: usize = 100_000;
/// Later operations are left out. Otherwise a slow load generator would stretch a burst into the step after it.
const LATE_MAX: Duration = Duration::from_millis(500);
/// Operations that are begun before the task yields, so that what counts as offered is also sent.
const BEGUN_AT_ONCE: u64 = 64;
const READY_TASKS_MAX: usize = 256;
const REPORT_PAUSE: Duration = Duration::from_millis(50);

/// The operations of a load.
pub trait Work: Send + Sync {
    /// Chooses one operation, and sends it with [`Tries::run`].
    fn operate<'a>(&'a self, tries: &'a mut Tries) -> BoxFuture<'a, Result<(), CallError>>;
}

/// A schedule of rates.
#[derive(Debug, Clone)]
pub struct Offer {
    /// One after the other.
    pub steps: Vec<Step>,
    /// Of each operation.
    pub patience: Patience,
    /// The length of a reported interval, at least 1.
    pub report_seconds: u64,
}

struct Running {
    offer: Offer,
    work: Arc<dyn Work>,
    started: Instant,
    intervals: Mutex<Intervals>,
}

impl Offer {
    /// The length of the schedule.
    pub fn seconds(&self) -> u64 {
        self.steps.iter().map(|step| step.seconds).sum()
    }

    /// Reports each interval when all its operations have ended, and returns the sum. After `stop` no operation begins.
    pub fn run<'a>(
        self,
        work: Arc<dyn Work>,
        stop: &'a CancellationToken,
        report: &'a mut (dyn FnMut(&Interval) + Send),
    ) -> BoxFuture<'a, Interval> {
        Box::pin(async move {
            let intervals = Mutex::new(Intervals::new(self.report_seconds, self.seconds()));
            let running =
                Arc::new(Running { offer: self, work, started: Instant::now(), intervals });
            let stop = stop.child_token();
            // As a task it shares a thread with the operations, instead of waking another one for each.
            isotherm_task::spawn(running.clone().offer_until(stop.clone()));
            let _stop_if_dropped = stop.drop_guard();
            let mut total = Interval::new(0..0);
            while !running.intervals.lock().are_all_reported() {
                let Some(interval) = running.intervals.lock().pop_complete() else {
                    sleep(REPORT_PAUSE).await;
                    continue;
                };
                report(&interval);
                total.extend(&interval);
            }
            total
        })
    }
}

fn is_behind() -> bool {
    Handle::current().metrics().global_queue_depth() > READY_TASKS_MAX
}

impl Running {
    async fn offer_until(self: Arc<Self>, stop: CancellationToken) {
        stop.run_until_cancelled(self.follow_schedule()).await;
        let mut intervals = self.intervals.lock();
        intervals.end = intervals.end.min(self.started.elapsed().as_secs() + 1);
        intervals.entered_until = Duration::MAX;
    }

    async fn follow_schedule(self: &Arc<Self>) {
        let (mut from, mut begun) = (Duration::ZERO, 0);
        for &Step { rate, seconds } in &self.offer.steps {
            for position in 0..rate * seconds {
                let due = from + Duration::from_micros(position * 1_000_000 / rate);
                if self.started.elapsed() < due {
                    sleep_until(self.started + due).await;
                }
                if self.enter(due) {
                    isotherm_task::spawn(self.clone().operate(begun, due));
                    begun += 1;
                    if begun.is_multiple_of(BEGUN_AT_ONCE) {
                        Self::catch_up().await;
                    }
                }
            }
            from += Duration::from_secs(seconds);
        }
        sleep_until(self.started + from).await;
    }

    /// Lets the begun operations run. A backlog of tasks here would outlast a burst, and look like a cluster that does not recover.
    async fn catch_up() {
        let began = Instant::now();
        yield_now().await;
        while is_behind() && began.elapsed() <= LATE_MAX {
            yield_now().await;
        }
    }

    /// Returns whether the operation begins.
    fn enter(&self, due: Duration) -> bool {
        let mut intervals = self.intervals.lock();
        let begins =
            intervals.in_flight < IN_FLIGHT_MAX && self.started.elapsed() <= due + LATE_MAX;
        intervals.enter(due, begins);
        begins
    }

    async fn operate(self: Arc<Self>, number: u64, due: Duration) {
        let mut tries = Tries::new(self.offer.patience, number);
        // After a panic its interval would never be complete.
        let outcome = isotherm_task::guarded("load", self.work.operate(&mut tries)).await;
        self.intervals.lock().finish(due, self.started.elapsed(), tries.made, outcome);
    }
}

/// The successes per second of `clients` that each wait for an answer. Schedules are made of multiples of it.
pub fn top_rate(
    work: Arc<dyn Work>,
    patience: Patience,
    clients: u64,
    time: Duration,
) -> BoxFuture<'static, f64> {
    Box::pin(async move {
        let started = Instant::now();
        let client = |number: u64, work: Arc<dyn Work>| async move {
            let mut successes = 0;
            while started.elapsed() < time {
                successes +=
                    u64::from(work.operate(&mut Tries::new(patience, number)).await.is_ok());
            }
            successes
        };
        let tasks: JoinSet<u64> = (0..clients).map(|number| client(number, work.clone())).collect();
        tasks.join_all().await.iter().sum::<u64>() as f64 / started.elapsed().as_secs_f64()
    })
}
