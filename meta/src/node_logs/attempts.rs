//! Registrations of processes whose log is behind, while it is not known whether the node still runs.

use crate::registry::DOWN_AFTER;
use crate::state::LogPosition;
use isotherm_types::NodeId;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// A process repeats its attempts every few seconds until it is admitted or refused. After this time the next
/// attempt with the same log is that of another process.
const EXPIRES_AFTER: Duration = DOWN_AFTER.saturating_mul(2);
/// Maximum processes that wait at a time. The others wait until one of them has expired.
const PROCESSES_MAX: usize = 10_000;

/// When a process first and last tried to register.
#[derive(Debug, Clone, Copy)]
struct Attempt {
    first: Instant,
    last: Instant,
}

/// The attempts of each process. Its log tells it from other processes that register as the same node: a
/// process reads the position before it registers, and repeats it.
#[derive(Debug, Default)]
pub(super) struct StartAttempts(HashMap<(NodeId, LogPosition), Attempt>);

/// What is known of a node while another process tries to register as it.
pub(super) struct Heard {
    /// Time of its last heartbeat.
    pub last: Option<Instant>,
    /// Since when this member has received heartbeats without interruption.
    pub listening_since: Instant,
}

impl StartAttempts {
    /// Notes an attempt. Returns whether `node` runs while another process, whose log ends at `log`, tries to
    /// register as it. `None`: not known yet. Only a heartbeat after the first attempt proves that the node
    /// runs, and only [`DOWN_AFTER`] without one that it does not.
    pub(super) fn is_running_elsewhere(
        &mut self,
        node: NodeId,
        log: LogPosition,
        heard: &Heard,
        now: Instant,
    ) -> Option<bool> {
        let elapsed = |since: Instant| now.saturating_duration_since(since);
        self.0.retain(|_, attempt| elapsed(attempt.last) <= EXPIRES_AFTER);
        let process = (node, log);
        if self.0.len() >= PROCESSES_MAX && !self.0.contains_key(&process) {
            return None;
        }
        let attempt = self.0.entry(process).or_insert(Attempt { first: now, last: now });
        attempt.last = now;
        match heard.last {
            Some(at) if at > attempt.first => Some(true),
            // Missing heartbeats prove nothing while this member could not receive any.
            _ if elapsed(attempt.first.max(heard.listening_since)) < DOWN_AFTER => None,
            _ => Some(false),
        }
    }

    /// How long a process has tried to register.
    pub(super) fn waited(&self, node: NodeId, log: LogPosition, now: Instant) -> Duration {
        let attempt = self.0.get(&(node, log));
        attempt.map_or(Duration::ZERO, |attempt| now.saturating_duration_since(attempt.first))
    }

    /// Whether a process whose log is behind tries to register as `node`.
    pub(super) fn has(&self, node: NodeId) -> bool {
        self.0.keys().any(|(waiting, _)| *waiting == node)
    }

    /// Forgets a process that was refused.
    pub(super) fn end(&mut self, node: NodeId, log: LogPosition) {
        self.0.remove(&(node, log));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use isotherm_types::Incarnation;

    const N: NodeId = NodeId(1);

    fn log(synced: u64) -> LogPosition {
        LogPosition { start: Incarnation(1), synced }
    }

    #[test]
    fn only_a_heartbeat_after_the_first_attempt_proves_that_a_node_runs() {
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let mut attempts = StartAttempts::default();
        // The last heartbeat arrived `last` seconds after the start.
        let mut runs = |last: u64, now: u64| {
            let heard = Heard { last: Some(after(last)), listening_since: start };
            let runs = attempts.is_running_elsewhere(N, log(5), &heard, after(now));
            if runs.is_some() {
                attempts.end(N, log(5));
            }
            runs
        };
        assert_eq!(runs(0, 0), None);
        assert_eq!(runs(0, 2), None, "it may have ended just now");
        assert_eq!(runs(0, 3), Some(false));
        assert_eq!(runs(4, 4), None);
        assert_eq!(runs(5, 5), Some(true));
        // An earlier attempt that was given up does not count for the next process.
        assert_eq!(runs(5, 6), None);
        assert_eq!(runs(7, 20), None);
    }

    #[test]
    fn attempt_of_one_process_does_not_count_for_another() {
        let start = Instant::now();
        let after = |seconds| start + Duration::from_secs(seconds);
        let mut attempts = StartAttempts::default();
        let mut runs = |synced, last, now| {
            let heard = Heard { last: Some(after(last)), listening_since: start };
            attempts.is_running_elsewhere(N, log(synced), &heard, after(now))
        };
        assert_eq!(runs(5, 0, 1), None);
        assert_eq!(runs(6, 2, 3), None, "the node may have ended since its last heartbeat");
        assert_eq!(runs(5, 2, 3), Some(true));
        assert_eq!(runs(6, 2, 6), Some(false));
    }
}
