//! How often the kernel stops this process because its control group has used its CPU quota.

use crate::control_groups::{cpu_quota_group, read};
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// Interval at which a new quota is noticed.
const DISCOVER_EVERY: Duration = Duration::from_secs(2);

/// Counts the periods of the quota between two calls.
#[derive(Debug, Default)]
pub struct ThrottlingMeter {
    discovered: Option<Instant>,
    group: Option<PathBuf>,
    last: Option<(u64, u64)>,
}

impl ThrottlingMeter {
    /// The periods since the last call in which the group ran, and those in which it was stopped. Both are 0 without a
    /// quota, and in a simulation.
    pub fn measure(&mut self) -> (u64, u64) {
        if isotherm_task::is_simulated() {
            return (0, 0);
        }
        if self.discovered.is_none_or(|at| at.elapsed() > DISCOVER_EVERY) {
            self.discovered = Some(Instant::now());
            let group = cpu_quota_group().map(|(_, group)| group);
            if group != self.group {
                (self.group, self.last) = (group, None);
            }
        }
        let now = self.group.as_ref().and_then(|group| periods(&read(group, "cpu.stat")));
        match std::mem::replace(&mut self.last, now).zip(now) {
            Some((before, now)) => (now.0.saturating_sub(before.0), now.1.saturating_sub(before.1)),
            None => (0, 0),
        }
    }
}

/// Both versions of control groups have these lines.
fn periods(stat: &str) -> Option<(u64, u64)> {
    let number = |name| stat.lines().find_map(|line| line.strip_prefix(name)?.parse().ok());
    number("nr_periods ").zip(number("nr_throttled "))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn periods_are_counted_from_the_first_reading() {
        let group = tempfile::tempdir().unwrap();
        let later = Instant::now() + Duration::from_secs(3600);
        let mut meter = ThrottlingMeter {
            discovered: Some(later),
            group: Some(group.path().into()),
            last: None,
        };
        let mut measured = |stat: &str| {
            std::fs::write(group.path().join("cpu.stat"), stat).unwrap();
            meter.measure()
        };
        assert_eq!(measured("usage_usec 9\nnr_periods 100\nnr_throttled 40\n"), (0, 0));
        assert_eq!(measured("nr_periods 110\nnr_throttled 47\nthrottled_time 5\n"), (10, 7));
        assert_eq!(measured(""), (0, 0));
    }
}
