//! When the clients of a workload pause.

use std::time::{Duration, Instant};

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// With idle periods, clients work for the first [`WORK`] of each period and pause for the rest of it.
const PERIOD: Duration = Duration::from_millis(2000);
const WORK: Duration = Duration::from_millis(700);

/// Longest time in which no client works because of idle periods.
pub(crate) const IDLE_PERIOD: Duration = PERIOD.saturating_sub(WORK);

/// How often the clients of a workload work.
#[derive(Debug, Clone, Copy, Default)]
pub struct Pace {
    /// Most operations per second over all clients; `None`: as many as they can.
    pub rate: Option<u32>,
    /// Whether all clients pause regularly, for long enough that idle ranges hibernate.
    pub idle_periods: bool,
}

impl Pace {
    /// Waits until one of `clients`, which began at `started`, may start its next operation. All of them may at
    /// the same moments, so that their operations still compete at a low rate.
    pub(super) async fn turn(self, clients: u32, started: Instant, stop: &CancellationToken) {
        if let Some(rate) = self.rate {
            let period = Duration::from_secs(1) * clients / rate.max(1);
            stop.run_until_cancelled(sleep(until_next(period, started))).await;
        }
    }

    /// With idle periods, waits for the next period if the time for work in this one is over.
    pub(super) async fn pause_if_idle(self, started: Instant, stop: &CancellationToken) {
        let left = until_next(PERIOD, started);
        if self.idle_periods && left <= IDLE_PERIOD {
            stop.run_until_cancelled(sleep(left)).await;
        }
    }
}

/// Time until the next multiple of `period` since `started`.
fn until_next(period: Duration, started: Instant) -> Duration {
    let nanos = started.elapsed().as_nanos() % period.as_nanos().max(1);
    period.saturating_sub(Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX)))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::sync::Arc;

    use super::super::{Running, Workload};
    use super::*;
    use crate::history::Recorder;
    use crate::memory_target::{Defect, MemoryTarget};

    #[tokio::test]
    async fn clients_together_keep_the_rate() {
        let (recorder, started) = (Arc::new(Recorder::default()), Instant::now());
        let targets = vec![MemoryTarget::new(Defect::None); 5];
        let pace = Pace { rate: Some(100), idle_periods: false };
        // Each of its steps is one operation.
        let workload = Workload::RedisRegister;
        let mut running = Running::start(workload, targets, recorder.clone(), 7, pace);
        sleep(Duration::from_secs(1)).await;
        running.join().await.unwrap();
        // Every operation has two events. Each client starts one at once and may still start one at the end.
        let (operations, most) =
            (recorder.events().len() / 2, started.elapsed().as_millis() / 10 + 10);
        assert!(operations >= 20 && operations as u128 <= most, "{operations}, not up to {most}");
    }
}
