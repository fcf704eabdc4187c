//! Detects that the local disk hangs while the disks of other processes respond.
//!
//! A leader whose disk hangs is no better than a stopped one, but it still sends heartbeats, so that no other
//! member replaces it. When a sync takes too long, the process asks the other members to write and sync a
//! small record. If they do so in time, it transfers leadership to them. If no disk responds, all members
//! have the same problem, for example a shared disk that stalls for some seconds, and it is best to wait.

use isotherm_storage::LogEngine;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;

/// Time after which a probed disk counts as hanging too.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval of the checks whether the local disk responds.
pub const CHECK_EVERY: Duration = Duration::from_millis(100);
/// Pause between two attempts to transfer leadership away while the disk hangs.
pub const RETRY_EVERY: Duration = Duration::from_millis(500);

/// Longest time by which a shared disk may return later for this process than for the others.
const LATER_MAX: Duration = Duration::from_secs(2);

/// Name of the record that a probe writes. It is never read.
const RECORD: &str = "probe";

/// Probes the disk that a log engine writes to.
pub struct DiskProbe {
    log: Arc<dyn LogEngine>,
    /// Allows one probe at a time, because a hanging probe blocks a thread.
    permit: Arc<Semaphore>,
}

impl DiskProbe {
    /// A probe of the disk of `log`.
    pub fn new(log: Arc<dyn LogEngine>) -> Self {
        Self { log, permit: Arc::new(Semaphore::new(1)) }
    }

    /// Writes and syncs a small record. Returns whether that succeeded within [`PROBE_TIMEOUT`].
    pub async fn is_responding(&self) -> bool {
        let probe = async {
            let permit = self.permit.clone().acquire_owned().await.ok()?;
            let log = self.log.clone();
            let write = move || {
                // Released when the write returns, however long that takes.
                let _permit = permit;
                log.put_node_state(RECORD, Vec::new()).is_ok()
            };
            isotherm_task::blocking(write).await.ok()
        };
        // Shorter than the timeout of the caller, which includes the way over the network.
        let timeout = PROBE_TIMEOUT.mul_f64(0.8);
        matches!(tokio::time::timeout(timeout, probe).await, Ok(Some(true)))
    }
}

/// Measures for how long the local disk has not responded. Requests also wait for the disk while the process is
/// stopped, or gets no CPU: that time does not count.
pub struct HangTime {
    log: Arc<dyn LogEngine>,
    stopped: StoppedTime,
    checked: Instant,
    /// Whether the current request has had its time to follow the disks of others.
    has_outlasted: bool,
}

/// Time in which the process was stopped since the oldest request began that waits for the disk.
#[derive(Debug, Default)]
struct StoppedTime(Duration);

impl StoppedTime {
    /// `waiting`: age of the oldest request; `since`: time since the last check; `late`: by how much this one is
    /// late, because the process was stopped. Returns for how long the disk has hung.
    fn observe(&mut self, waiting: Duration, since: Duration, late: Duration) -> Duration {
        if waiting < since {
            // The request began after the last check.
            self.0 = Duration::ZERO;
        }
        self.0 += late;
        waiting.saturating_sub(self.0)
    }
}

impl HangTime {
    /// Measures the disk of `log`.
    pub fn new(log: Arc<dyn LogEngine>) -> Self {
        Self { log, stopped: StoppedTime::default(), checked: Instant::now(), has_outlasted: false }
    }

    /// Waits until the next check is due. Returns for how long the disk has hung.
    pub async fn next(&mut self) -> Duration {
        let before = Instant::now();
        tokio::time::sleep(CHECK_EVERY).await;
        let late = before.elapsed().saturating_sub(CHECK_EVERY);
        let since = std::mem::replace(&mut self.checked, Instant::now()).elapsed();
        let waiting = self.log.waiting();
        self.has_outlasted &= waiting >= since;
        self.stopped.observe(waiting, since, late)
    }

    /// Whether the disk, which counts as stalled `after` this time, goes on hanging although others have responded.
    /// A shared disk returns for one process first, so this waits for as long as the others took to respond.
    pub async fn outlasts_others(&mut self, after: Duration) -> bool {
        if !self.has_outlasted {
            let until = Instant::now() + self.now().saturating_sub(after).min(LATER_MAX);
            while self.now() >= after && Instant::now() < until {
                tokio::time::sleep(CHECK_EVERY / 10).await;
            }
        }
        self.has_outlasted = self.now() >= after;
        self.has_outlasted
    }

    /// For how long the disk has hung now.
    pub fn now(&self) -> Duration {
        self.log.waiting().saturating_sub(self.stopped.0)
    }
}

/// Longest time for which the disks of other members have to respond before a process whose disk hangs ends.
const ALONE_FOR_MAX: Duration = Duration::from_secs(5);

/// Decides when a process whose disk hangs ends: when it has hung for a limit, and the disks of more than half
/// of the other members have responded to every probe for a while. When a disk that all members share
/// responds again, it does so for one of them first: that alone must not end the others.
#[derive(Debug, Default)]
pub struct LoneStall {
    /// Since when most other disks respond while the own one does not.
    since: Option<Instant>,
}

impl LoneStall {
    /// The own disk responds.
    pub fn clear(&mut self) {
        self.since = None;
    }

    /// Takes the result of a probe, of which `responding` of `probed` members' disks responded, while the own
    /// disk has hung for `waited`. Returns whether the process should end.
    pub fn observe(
        &mut self,
        (probed, responding): (usize, usize),
        waited: Duration,
        limit: Duration,
        now: Instant,
    ) -> bool {
        if responding * 2 <= probed {
            self.since = None;
            return false;
        }
        let since = *self.since.get_or_insert(now);
        let alone_for = now.saturating_duration_since(since);
        waited >= limit && alone_for >= (limit / 2).min(ALONE_FOR_MAX)
    }
}

/// Aborts the process. After a restart either the disk responds, or the process hangs without leading a
/// group.
pub fn end_process(waited: Duration) {
    tracing::error!(
        seconds = waited.as_secs(),
        "disk does not respond while the disks of other members do, aborting the process"
    );
    std::process::abort();
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: Duration = Duration::from_secs(60);

    /// Whether a process whose disk hangs for ever ends, if `responding` of the `probed` other disks respond.
    fn ends(probed: usize, responding: usize) -> bool {
        let (mut stall, start) = (LoneStall::default(), Instant::now());
        (1..=70)
            .map(Duration::from_secs)
            .any(|waited| stall.observe((probed, responding), waited, LIMIT, start + waited))
    }

    #[test]
    fn process_ends_only_if_most_other_disks_respond() {
        assert!(!ends(0, 0) && !ends(2, 0) && !ends(2, 1) && !ends(4, 2));
        assert!(ends(1, 1) && ends(2, 2) && ends(3, 2));
    }

    #[test]
    fn time_in_which_the_process_was_stopped_does_not_count() {
        let mut time = StoppedTime::default();
        let ms = Duration::from_millis;
        assert_eq!(time.observe(ms(50), ms(100), ms(0)), ms(50));
        assert_eq!(time.observe(ms(2_950), ms(3_000), ms(2_900)), ms(50), "stopped for 2.9 s");
        assert_eq!(time.observe(ms(3_050), ms(100), ms(0)), ms(150), "the same request waits");
        // The other disks were probed for a second, and meanwhile this one began to hang again.
        assert_eq!(time.observe(ms(900), ms(1_100), ms(0)), ms(900), "a new request");
    }

    #[test]
    fn process_outlives_a_shared_stall_that_ends_for_others_first() {
        let (mut stall, start) = (LoneStall::default(), Instant::now());
        let mut ends = |seconds, responding| {
            let waited = Duration::from_secs(seconds);
            stall.observe((2, responding), waited, LIMIT, start + waited)
        };
        assert!(!ends(59, 0) && !ends(61, 0) && !ends(90, 1));
        assert!(!ends(91, 2), "the others respond again just now");
        assert!(!ends(95, 2) && !ends(96, 0) && !ends(97, 2));
        assert!(ends(102, 2), "the own disk alone still hangs");
    }
}
