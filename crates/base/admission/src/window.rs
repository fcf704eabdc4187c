//! How much work may be in progress: as much as has succeeded within the target time, and a little more.
//!
//! By Little's law, requests then take about the target time, whether processors, disks or other nodes limit them. While they
//! are faster, each success admits two more, so the window doubles with every round trip.

use std::time::{Duration, Instant};

/// How long admitted requests should take. It leaves time for full batches and for the pauses of a CPU quota, and is well below
/// the second after which a transaction counts as abandoned.
pub(crate) const TARGET: Duration = Duration::from_millis(250);
/// The number of unloaded rounds of replication that are added to the target, so that distance is not taken for overload.
const ROUNDS: u32 = 8;
const TARGET_MAX: Duration = Duration::from_secs(2);
/// The most that one request counts. A large one must leave capacity for others.
const COST_MAX: u32 = 32;

/// The target time. `round` is the time of a round of replication without load.
pub(crate) fn target(round: Duration) -> Duration {
    (TARGET + round * ROUNDS).min(TARGET_MAX)
}

/// The part of a window that a request of this `cost` takes.
pub(crate) fn weight(cost: u32) -> u32 {
    cost.clamp(1, COST_MAX)
}

/// The time of a decision, and how long admitted requests should take.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub now: Instant,
    pub target: Duration,
}

impl Moment {
    /// Whether what `began` then should have ended by now.
    pub fn is_overdue(self, began: Instant) -> bool {
        self.now > began + self.target * 2
    }
}

pub(crate) struct AdmissionWindow {
    /// The limit without any success.
    floor: u32,
    /// The weight of the successes, which decays with the target time, and the time of that figure.
    succeeded: (f64, Instant),
    /// The time of the last success, or of the end of the last idle time.
    progressed: Instant,
    /// Moving average of the time that successes took.
    latency: Duration,
    /// The weight in progress that is not overdue.
    recent: u32,
    overdue: u32,
}

impl AdmissionWindow {
    pub fn new(floor: u32, now: Instant) -> Self {
        let (succeeded, latency) = ((0.0, now), Duration::ZERO);
        Self { floor, succeeded, progressed: now, latency, recent: 0, overdue: 0 }
    }

    pub fn set_floor(&mut self, floor: u32) {
        self.floor = floor;
    }

    fn decay(&mut self, at: Moment) {
        let (weight, since) = self.succeeded;
        if at.now > since {
            let periods = (at.now - since).div_duration_f64(at.target);
            self.succeeded = (weight / (1.0 + periods + periods * periods / 2.0), at.now);
        }
    }

    /// Whether even the requests that succeed take too long.
    fn is_slow(&self, at: Moment) -> bool {
        self.latency > at.target + at.target / 2
    }

    pub fn limit(&mut self, at: Moment) -> u32 {
        self.decay(at);
        let floor = if self.is_slow(at) { self.floor / 4 } else { self.floor };
        floor + self.succeeded.0 as u32
    }

    /// The unused part of the limit multiplied by `times`. Overdue requests count only if the others are slow too. Otherwise they wait
    /// for a key or a range, and take nothing from those.
    pub fn free_capacity(&mut self, times: u32, at: Moment) -> u32 {
        let overdue = if self.overdue > 0 && self.is_slow(at) { self.overdue } else { 0 };
        (times * self.limit(at)).saturating_sub(self.recent + overdue)
    }

    /// One request is always let through, to find out whether the overdue ones make others slow.
    pub fn has_capacity(&mut self, at: Moment) -> bool {
        self.recent == 0 || self.free_capacity(1, at) > 0
    }

    /// The time that a request will probably take. A stall that has passed must not make it seem hopeless.
    pub fn expected_latency(&self, at: Moment) -> Duration {
        self.latency.min(at.target * 2)
    }

    pub fn is_stalled(&self, at: Moment) -> bool {
        at.is_overdue(self.progressed)
    }

    pub fn is_idle(&self) -> bool {
        self.recent + self.overdue == 0
    }

    pub fn overdue(&self) -> u32 {
        self.overdue
    }

    pub fn begin(&mut self, weight: u32, now: Instant) {
        if self.is_idle() {
            self.progressed = now;
        }
        self.recent += weight;
    }

    pub fn mark_overdue(&mut self, weight: u32) {
        self.recent -= weight;
        self.overdue += weight;
    }

    pub fn end(&mut self, weight: u32, was_overdue: bool) {
        *(if was_overdue { &mut self.overdue } else { &mut self.recent }) -= weight;
    }

    /// A request with a short `timeout` adds less, so that such requests take a third of it instead of the target time.
    pub fn note_success(&mut self, weight: u32, began: Instant, timeout: Duration, at: Moment) {
        self.decay(at);
        self.succeeded.0 += f64::from(weight) * (timeout / 3).div_duration_f64(at.target).min(1.0);
        self.progressed = at.now;
        self.latency = (self.latency * 15 + (at.now - began).min(at.target * 4)) / 16;
    }
}
