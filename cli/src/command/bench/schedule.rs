//! When the operations of one client begin.

use super::load::Lookup;
use super::recorder::{Recorder, Timing};
use isotherm_client::ClientError;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// In an open loop each client starts an operation every `step`, offset against the other clients.
pub struct Schedule {
    step: Option<Duration>,
    due: Instant,
    deadline: Instant,
}

/// The start of an operation.
pub struct ScheduledStart {
    pub scheduled: Instant,
    begun: Instant,
    /// Whether the client was waiting, so that a late start is the fault of this machine.
    was_free: bool,
}

impl Schedule {
    /// For the client with this `number`. The `rate` is that of all `clients` together.
    pub fn new(rate: Option<f64>, clients: usize, number: usize, deadline: Instant) -> Self {
        let step = rate.map(|rate| Duration::from_secs_f64(clients as f64 / rate));
        let offset = step.unwrap_or_default().mul_f64(number as f64 / clients as f64);
        Self { step, due: Instant::now() + offset, deadline }
    }

    /// Waits until an operation is due. Returns `None` at the end of the load.
    pub async fn wait(&mut self, stop: &CancellationToken) -> Option<ScheduledStart> {
        let was_free = self.step.is_some() && Instant::now() < self.due;
        if was_free {
            let until = tokio::time::sleep_until(self.due.min(self.deadline).into());
            stop.run_until_cancelled(until).await;
        }
        let begun = Instant::now();
        if begun >= self.deadline || stop.is_cancelled() {
            return None;
        }
        let scheduled = if self.step.is_some() { self.due } else { begun };
        self.due += self.step.unwrap_or_default();
        Some(ScheduledStart { scheduled, begun, was_free })
    }

    /// Operations that were due but never started, because the cluster is too slow for the rate.
    pub fn never_begun(&self) -> u64 {
        let behind = Instant::now().min(self.deadline).saturating_duration_since(self.due);
        self.step.map_or(0, |step| behind.div_duration_f64(step) as u64)
    }
}

impl ScheduledStart {
    /// Records the operation as ending now.
    pub fn record(&self, recorder: &mut Recorder, outcome: Result<Lookup, ClientError>) {
        let now = Instant::now();
        recorder
            .record(Timing { response: now - self.scheduled, service: now - self.begun }, outcome);
        if self.was_free {
            recorder.delays.saturating_record((self.begun - self.scheduled).as_micros() as u64);
        }
    }
}
