//! What became of the operations of each interval.

use crate::{CallError, Cause};
use hdrhistogram::Histogram;
use isotherm_client::ClientError;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// The operations that were due in some seconds of a load, whenever they ended.
#[derive(Debug, Clone)]
pub struct Interval {
    /// Counted from the start of the load.
    pub seconds: Range<u64>,
    /// Operations that were begun.
    pub offered: u64,
    /// Operations that were left out, because the load generator was late or had too many in flight.
    pub never_begun: u64,
    /// All tries of the offered operations.
    pub tries: u64,
    /// Operations of which a try succeeded within its deadline.
    pub succeeded: u64,
    /// Operations whose last try was refused as busy.
    pub busy: u64,
    /// Operations whose last try ran out of time.
    pub timed_out: u64,
    /// Operations whose last try failed otherwise.
    pub failed: u64,
    /// Successes that arrived in these seconds, whenever they were due. Unlike `succeeded`, it does not credit a burst with work
    /// that was done after it.
    pub goodput: u64,
    /// The most recent error with which an operation ended.
    pub last_error: Option<ClientError>,
    /// Of the successes, in microseconds since they were due.
    latencies: Histogram<u64>,
}

impl Interval {
    pub(crate) fn new(seconds: Range<u64>) -> Self {
        Self {
            seconds,
            offered: 0,
            never_begun: 0,
            tries: 0,
            succeeded: 0,
            busy: 0,
            timed_out: 0,
            failed: 0,
            goodput: 0,
            last_error: None,
            latencies: Histogram::new_with_max(u64::from(u32::MAX), 2).expect("valid bounds"),
        }
    }

    /// Extends it by the interval that follows it.
    pub(crate) fn extend(&mut self, next: &Self) {
        self.seconds.end = next.seconds.end;
        self.offered += next.offered;
        self.never_begun += next.never_begun;
        self.tries += next.tries;
        self.succeeded += next.succeeded;
        self.busy += next.busy;
        self.timed_out += next.timed_out;
        self.failed += next.failed;
        self.goodput += next.goodput;
        self.last_error = next.last_error.clone().or(self.last_error.take());
        self.latencies.add(&next.latencies).expect("the same bounds");
    }

    fn per_second(&self, count: u64) -> f64 {
        count as f64 / (self.seconds.end - self.seconds.start).max(1) as f64
    }

    /// The fields that `bench meter` prints.
    pub fn to_json(&self) -> Value {
        let at = |quantile| self.latencies.value_at_quantile(quantile);
        json!({
            "until_s": self.seconds.end,
            "offered_per_s": self.per_second(self.offered),
            "ops_per_s": self.per_second(self.goodput),
            "offered": self.offered,
            "never_begun": self.never_begun,
            "tries": self.tries,
            "succeeded": self.succeeded,
            "busy": self.busy,
            "timed_out": self.timed_out,
            "failed": self.failed,
            "last_error": self.last_error.as_ref().map_or("", |error| &error.message),
            "latency_us": {
                "p50": at(0.5), "p90": at(0.9), "p99": at(0.99), "p999": at(0.999),
                "mean": self.latencies.mean().round() as u64, "max": self.latencies.max(),
            },
        })
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { succeeded, busy, timed_out, failed, tries, never_begun, .. } = self;
        let [offered, goodput] = [self.offered, self.goodput].map(|count| self.per_second(count));
        let [p50, p99] = [0.5, 0.99].map(|at| self.latencies.value_at_quantile(at) as f64 / 1000.0);
        write!(
            f,
            "{offered:.0} offered/s, {goodput:.0} ops/s; {succeeded} succeeded, {busy} busy, {timed_out} timed out, {failed} failed, \
             {never_begun} never started, {tries} tries; latency ms: p50 {p50:.2}  p99 {p99:.2}"
        )
    }
}

/// The intervals that were not reported yet. All times count from the start of the load.
pub(crate) struct Intervals {
    /// By their first second.
    open: BTreeMap<u64, Interval>,
    seconds_each: u64,
    /// The length of the load in seconds.
    pub end: u64,
    /// All operations that were due before this are entered.
    pub entered_until: Duration,
    pub in_flight: usize,
}

impl Intervals {
    pub fn new(seconds_each: u64, end: u64) -> Self {
        Self {
            open: BTreeMap::new(),
            seconds_each,
            end,
            entered_until: Duration::ZERO,
            in_flight: 0,
        }
    }

    fn at(&mut self, time: Duration) -> &mut Interval {
        let start = time.as_secs() - time.as_secs() % self.seconds_each;
        let seconds = start..start + self.seconds_each;
        self.open.entry(start).or_insert_with(|| Interval::new(seconds))
    }

    pub fn enter(&mut self, due: Duration, is_begun: bool) {
        self.entered_until = due;
        self.in_flight += usize::from(is_begun);
        let interval = self.at(due);
        interval.offered += u64::from(is_begun);
        interval.never_begun += u64::from(!is_begun);
    }

    pub fn finish(
        &mut self,
        due: Duration,
        now: Duration,
        tries: u64,
        outcome: Result<(), CallError>,
    ) {
        self.in_flight -= 1;
        if outcome.is_ok() && now.as_secs() < self.end {
            self.at(now).goodput += 1;
        }
        let interval = self.at(due);
        interval.tries += tries;
        let Err(CallError { cause, error, .. }) = outcome else {
            interval.succeeded += 1;
            interval.latencies.saturating_record(now.saturating_sub(due).as_micros() as u64);
            return;
        };
        match cause {
            Cause::Busy => interval.busy += 1,
            Cause::Timeout => interval.timed_out += 1,
            Cause::Other => interval.failed += 1,
        }
        interval.last_error = Some(error);
    }

    /// Removes the oldest interval, if it can no longer change.
    pub fn pop_complete(&mut self) -> Option<Interval> {
        let mut oldest = self.open.first_entry()?;
        let Interval { seconds, offered, succeeded, busy, timed_out, failed, .. } =
            oldest.get_mut();
        seconds.end = seconds.end.min(self.end);
        let is_over = seconds.end <= self.entered_until.as_secs();
        (is_over && *offered == *succeeded + *busy + *timed_out + *failed).then(|| oldest.remove())
    }

    pub fn are_all_reported(&self) -> bool {
        self.open.is_empty() && self.entered_until.as_secs() >= self.end
    }
}
