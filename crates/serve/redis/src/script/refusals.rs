//! Tells the operator about scripts that the setting `redis.scripts` has refused. Libraries hide that error, and some
//! go on with commands that are not atomic.

use crate::metrics as names;
use isotherm_transport::Principal;
use isotherm_types::ScriptAccess;
use std::time::{Duration, Instant};

const LOG_INTERVAL: Duration = Duration::from_secs(60);
const REPORTED_FOR: Duration = Duration::from_secs(60 * 60);

/// The refusals of a node since the last change of the setting, or the last hour without one.
#[derive(Default)]
pub(super) struct Refusals {
    count: u64,
    last: Option<(ScriptAccess, Instant)>,
    logged_at: Option<Instant>,
}

impl Refusals {
    pub(super) fn note(&mut self, setting: ScriptAccess, sender: &Principal, now: Instant) {
        metrics::counter!(names::SCRIPTS_FAILED, "reason" => "setting").increment(1);
        self.count = self.recent(setting, now) + 1;
        self.last = Some((setting, now));
        if self.logged_at.is_none_or(|at| now - at >= LOG_INTERVAL) {
            self.logged_at = Some(now);
            tracing::warn!(
                user = sender.peer().map(|peer| &*peer.name),
                refused = self.count,
                setting = setting.as_str(),
                "a Redis script was refused, and its library may hide that and lose updates: see \
                 redis.scripts in `isotherm config show`"
            );
        }
    }

    pub(super) fn recent(&mut self, setting: ScriptAccess, now: Instant) -> u64 {
        if self.last.is_some_and(|(then, at)| then != setting || now - at >= REPORTED_FOR) {
            *self = Self::default();
        }
        self.count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_reported_until_an_hour_after_the_last() {
        let (mut refusals, first) = (Refusals::default(), Instant::now());
        let last = first + LOG_INTERVAL;
        for at in [first, last] {
            refusals.note(ScriptAccess::Off, &Principal::default(), at);
        }
        assert_eq!(
            [first, last].map(|at| refusals.recent(ScriptAccess::Off, at + REPORTED_FOR)),
            [2, 0]
        );
    }
}
