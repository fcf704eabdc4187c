//! Decides whether timestamps may follow a wall clock that is far ahead of them.
//!
//! Timestamps never go back, so rows that expire by a wrong clock are lost. A member cannot tell a wrong clock from a long
//! downtime; the operator can.

use crate::state::MetaState;
use isotherm_types::NodeId;
use isotherm_types::settings::{EXPIRY_CONFIRMED_TIME, EXPIRY_DOWNTIME_MAX, EXPIRY_IN_USE};
use std::collections::BTreeMap;
use std::time::{Duration, UNIX_EPOCH};

/// A confirmation holds for a wall clock this close to it, so it does not cover a later error.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(3600);
/// The end of the year 9999, after which RFC 3339 has no times.
const SHOWN_SECS_MAX: u64 = 253_402_300_799;

/// What to make of the wall clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockVerdict {
    /// It is not far ahead, or no row can expire.
    Plausible,
    /// It is far ahead, and the operator says that it is right.
    Confirmed,
    /// It is far ahead.
    Doubtful,
}

/// The limit that the settings put on the wall clock. The default is none.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClockGuard {
    lead_max: Option<Duration>,
    /// Since the Unix epoch.
    confirmed: Option<Duration>,
    /// How far the wall clock was ahead of the timestamps while the cluster ran.
    known_lead: Duration,
}

impl ClockGuard {
    /// The guard for the clock of `member`.
    pub fn of(state: &MetaState, member: NodeId) -> Self {
        Self::new(state.settings(), state.clock_leads().of(member))
    }

    /// The guard of a cluster with these changed settings.
    pub(super) fn new(settings: &BTreeMap<String, String>, known_lead: Duration) -> Self {
        if !EXPIRY_IN_USE.get(settings) {
            return Self::default();
        }
        let confirmed = EXPIRY_CONFIRMED_TIME.get(settings);
        Self {
            lead_max: EXPIRY_DOWNTIME_MAX.get(settings),
            confirmed: confirmed.and_then(|time| time.duration_since(UNIX_EPOCH).ok()),
            known_lead,
        }
    }

    /// The time that timestamps would have now if they had kept their distance to the wall clock. A jump beyond it
    /// would shorten the TTLs that were given at that distance.
    pub fn without_known_lead(&self, wall_us: u64) -> u64 {
        wall_us.saturating_sub(u64::try_from(self.known_lead.as_micros()).unwrap_or(u64::MAX))
    }

    /// Whether a wall clock is neither far ahead of the timestamps nor far behind them.
    pub fn is_near(&self, physical_us: u64, wall_us: u64) -> bool {
        self.lead_max.is_none_or(|max| Duration::from_micros(physical_us.abs_diff(wall_us)) <= max)
    }

    /// Compares the wall clock with the time of the timestamps.
    pub fn judge(&self, physical_us: u64, wall_us: u64) -> ClockVerdict {
        let lead = Duration::from_micros(wall_us.saturating_sub(physical_us));
        let is_near =
            |time: Duration| time.abs_diff(Duration::from_micros(wall_us)) <= CONFIRMED_WITHIN;
        if self.lead_max.is_none_or(|max| lead <= max) {
            ClockVerdict::Plausible
        } else if self.confirmed.is_some_and(is_near) {
            ClockVerdict::Confirmed
        } else {
            ClockVerdict::Doubtful
        }
    }
}

/// Refuses a confirmation that would have no effect on this wall clock.
pub fn check_confirmation(value: &str, wall_us: u64) -> Result<(), String> {
    let Some(confirmed) = EXPIRY_CONFIRMED_TIME.parse(value)? else { return Ok(()) };
    let wall = Duration::from_secs((wall_us / 1_000_000).min(SHOWN_SECS_MAX));
    if confirmed.duration_since(UNIX_EPOCH).unwrap_or_default().abs_diff(wall) <= CONFIRMED_WITHIN {
        return Ok(());
    }
    Err(format!(
        "{value} confirms nothing: the clock of the meta leader shows {}, more than an hour from it. Correct that \
         clock, or if it is right, confirm its time",
        humantime::format_rfc3339_seconds(UNIX_EPOCH + wall)
    ))
}

/// A wall clock that the oracle does not follow.
#[derive(Debug, Clone, Copy)]
pub struct ClockJump {
    pub physical_us: u64,
    pub wall_us: u64,
    /// Whether no timestamps are issued meanwhile.
    pub is_waiting: bool,
}

/// How the problem in the status begins while the meta service waits for a confirmation of its clock.
pub const WAITS_FOR_CLOCK: &str = "no timestamps are issued";

impl ClockJump {
    /// The sentence for the log and the status.
    pub fn problem(&self, member: u64) -> String {
        let [last, wall] = [self.physical_us, self.wall_us].map(|us| {
            let since = Duration::from_secs((us / 1_000_000).min(SHOWN_SECS_MAX));
            humantime::format_rfc3339_seconds(UNIX_EPOCH + since)
        });
        let effect =
            if self.is_waiting { WAITS_FOR_CLOCK } else { "timestamps do not follow the clock" };
        let gently = if self.is_waiting {
            ""
        } else {
            ". To keep those rows, raise `expiry.downtime_max` above the difference instead: timestamps then catch up at \
             double speed"
        };
        format!(
            "{effect}: the cluster is at {last}, but the clock of meta member {member} shows {wall}, and all rows with a \
             deadline in between would expire. Correct that clock, or if it is right, run \
             `isotherm config set expiry.confirmed_time {wall}`{gently}"
        )
    }
}
