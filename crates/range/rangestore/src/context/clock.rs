//! The clock of a store, and whether leases can be trusted.

use isotherm_task::PauseGate;
use isotherm_types::RaftTiming;
use parking_lot::Mutex;
use rustix::time::{ClockId, clock_gettime};
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

/// Difference between the clocks that is not a suspension.
const TOLERANCE_NS: i128 = 10_000_000;

/// Measures the time since the store was opened, and notices when the machine was suspended.
#[derive(Debug)]
pub struct Clock {
    opened: Instant,
    /// No lease that was granted before a suspension lasts longer than this after it.
    lease_max: Duration,
    /// The value of `suspended_ns` at which leases were last found to be valid; `i64::MIN`: they are not.
    trusted_ns: AtomicI64,
    suspension: Mutex<Suspension>,
    /// No read is served while it is closed.
    pub pause_gate: PauseGate,
}

#[derive(Debug)]
struct Suspension {
    suspended_ns: i128,
    no_lease_until: Option<Instant>,
}

/// How far the boot-time clock is ahead of the monotonic one. The difference grows while the machine is
/// suspended; leases use the monotonic clock, which does not count that time.
fn suspended_ns() -> i128 {
    // These calls read the machine's clocks, not the simulated ones.
    if isotherm_task::is_simulated() {
        return 0;
    }
    clock_difference_ns(|id| {
        let t = clock_gettime(id);
        i128::from(t.tv_sec) * 1_000_000_000 + i128::from(t.tv_nsec)
    })
}

/// Reads again if the thread was preempted between the clocks, which would look like a suspension, or could hide one.
fn clock_difference_ns(mut read_ns: impl FnMut(ClockId) -> i128) -> i128 {
    let mut before = read_ns(ClockId::Monotonic);
    loop {
        let (boot, after) = (read_ns(ClockId::Boottime), read_ns(ClockId::Monotonic));
        if after - before <= TOLERANCE_NS / 10 {
            return boot - after;
        }
        before = after;
    }
}

impl Clock {
    /// Starts the clock.
    pub fn start(timing: RaftTiming) -> Self {
        let suspension = Suspension { suspended_ns: suspended_ns(), no_lease_until: None };
        Self {
            opened: Instant::now(),
            lease_max: Duration::from_millis(timing.election_max_ms),
            trusted_ns: AtomicI64::new(i64::MIN),
            suspension: Mutex::new(suspension),
            pause_gate: PauseGate::default(),
        }
    }

    /// When the store was opened.
    pub fn opened(&self) -> Instant {
        self.opened
    }

    /// Milliseconds since the store was opened.
    pub fn now_ms(&self) -> u64 {
        self.opened.elapsed().as_millis() as u64
    }

    /// Whether the machine was suspended within the last lease time. Leases may then have expired unnoticed,
    /// and reads need a quorum round.
    pub fn was_suspended(&self) -> bool {
        let suspended = suspended_ns();
        // Without a lock, because every read asks.
        let trusted = i128::from(self.trusted_ns.load(Ordering::Acquire));
        if (suspended - trusted).abs() <= TOLERANCE_NS {
            return false;
        }
        let mut last = self.suspension.lock();
        if (suspended - last.suspended_ns).abs() > TOLERANCE_NS {
            last.suspended_ns = suspended;
            last.no_lease_until = Some(Instant::now() + self.lease_max);
            tracing::warn!("the machine was suspended: leases are not used until they expire");
        }
        let was_suspended = last.no_lease_until.is_some_and(|until| Instant::now() < until);
        let trusted = if was_suspended { None } else { i64::try_from(last.suspended_ns).ok() };
        self.trusted_ns.store(trusted.unwrap_or(i64::MIN), Ordering::Release);
        was_suspended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preempted_thread_sees_the_same_suspended_time() {
        const SUSPENDED_NS: i128 = 7_000_000_000;
        for preempted_at in 1..=3 {
            let (mut now, mut reads) = (0, 0);
            let difference = clock_difference_ns(|id| {
                reads += 1;
                now += if reads == preempted_at { 5 * TOLERANCE_NS } else { 0 };
                now + if id == ClockId::Boottime { SUSPENDED_NS } else { 0 }
            });
            assert_eq!(difference, SUSPENDED_NS, "preempted before read {preempted_at}");
        }
    }
}
