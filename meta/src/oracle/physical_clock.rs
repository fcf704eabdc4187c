//! The clock of the physical part of timestamps.

use super::clock_guard::{ClockGuard, ClockJump, ClockVerdict};
use isotherm_types::limits::{CLOCK_SKEW_MAX, TIMESTAMP_WINDOW};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Largest jump to catch up with the wall clock when the whole group starts after it was down.
const COLD_STEP_MAX: Duration = Duration::from_secs(30 * 86_400);

/// The physical time of the oracle, in microseconds since the Unix epoch.
///
/// The clock advances by elapsed monotonic time. The wall clock only corrects the rate: up to twice as
/// fast while the clock is behind, down to half as fast while it is ahead. The clock never follows a jump
/// of the wall clock; `status` reports a lasting difference as a problem.
///
/// The only jump is at a cold start, when no member of the group was running: then only the wall clock
/// tells how much time has passed. A member that is elected before it has seen a new window cannot rule that out.
///
/// Where rows can expire, a wall clock that the [`ClockGuard`] doubts is not followed at all: a running clock keeps its
/// rate, and at a cold start the clock waits. Both jump when the operator confirms the wall clock. And a cold start
/// jumps only by the downtime, not by the lead that the wall clock had before.
#[derive(Debug)]
pub struct PhysicalClock {
    physical_us: u64,
    updated: Instant,
    /// The wall clock at the last update.
    wall_us: u64,
    /// Whether this process has not seen a leader yet, including itself.
    is_cold: bool,
    /// End of the newest window that was seen, to detect new ones.
    seen_high_ms: u64,
    /// Whether the jump of a cold start is still to be made.
    is_waiting: bool,
    pub guard: ClockGuard,
}

/// The wall clock, in microseconds since the Unix epoch.
pub fn wall_us() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
}

fn micros(d: Duration) -> u64 {
    u64::try_from(d.as_micros()).unwrap_or(u64::MAX)
}

impl PhysicalClock {
    pub fn new(now: Instant) -> Self {
        Self {
            physical_us: 0,
            updated: now,
            wall_us: 0,
            is_cold: true,
            seen_high_ms: 0,
            is_waiting: false,
            guard: ClockGuard::default(),
        }
    }

    /// Follows another leader, whose newest window ends at `high_ms`.
    pub fn follow(&mut self, high_ms: u64, now: Instant) {
        self.is_cold = false;
        self.is_waiting = false;
        if high_ms > self.seen_high_ms {
            self.seen_high_ms = high_ms;
            // When it was allocated, the window ended three seconds ahead of the clock.
            self.physical_us = (high_ms * 1000).saturating_sub(micros(TIMESTAMP_WINDOW));
            self.updated = now;
        }
    }

    /// Called when this member becomes the leader; the newest window ends at `high_ms`.
    pub fn take_over(&mut self, high_ms: u64, now: Instant, wall_us: u64) {
        let high_us = high_ms * 1000;
        if self.is_cold {
            self.is_cold = false;
            let step = if high_ms == 0 { u64::MAX } else { micros(COLD_STEP_MAX) };
            let target_us = self.guard.without_known_lead(wall_us);
            self.is_waiting =
                high_ms > 0 && self.guard.judge(high_us, target_us) != ClockVerdict::Plausible;
            let step = if self.is_waiting { 0 } else { step };
            self.physical_us = target_us.clamp(high_us, high_us.saturating_add(step));
            self.updated = now;
        }
        self.advance(now, wall_us);
        // Timestamps continue above the last window, whether it was used up or not.
        self.physical_us = self.physical_us.max(high_us);
    }

    /// Called when the state turns out to be from an older copy, and timestamps up to `high_ms` may have been issued.
    /// The windows that this clock has followed say nothing about the time then.
    pub fn restart(&mut self, high_ms: u64, now: Instant, wall_us: u64) {
        self.is_cold = true;
        self.take_over(high_ms.max(self.physical_us / 1000), now, wall_us);
    }

    /// Updates the clock and returns the physical time in milliseconds.
    pub fn advance(&mut self, now: Instant, wall_us: u64) -> u64 {
        let elapsed = micros(now.saturating_duration_since(self.updated));
        self.updated = self.updated.max(now);
        self.wall_us = wall_us;
        let expected = self.physical_us.saturating_add(elapsed);
        let verdict = self.guard.judge(expected, wall_us);
        self.physical_us = match verdict {
            ClockVerdict::Doubtful => expected,
            ClockVerdict::Confirmed if self.is_waiting => {
                self.guard.without_known_lead(wall_us).max(expected)
            }
            ClockVerdict::Confirmed => wall_us,
            ClockVerdict::Plausible if self.is_waiting => {
                let target_us = self.guard.without_known_lead(wall_us);
                target_us.clamp(expected, expected.saturating_add(micros(COLD_STEP_MAX)))
            }
            ClockVerdict::Plausible if wall_us >= expected => {
                expected + elapsed.min(wall_us - expected)
            }
            ClockVerdict::Plausible => expected - (elapsed / 2).min(expected - wall_us),
        };
        self.is_waiting &= verdict == ClockVerdict::Doubtful;
        self.physical_us / 1000
    }

    /// Whether the time is unknown, so that no timestamp may be issued.
    pub fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// The wall clock of the last update, if it was not followed.
    pub fn jump(&self) -> Option<ClockJump> {
        let Self { physical_us, wall_us, is_waiting, .. } = *self;
        (self.guard.judge(physical_us, wall_us) == ClockVerdict::Doubtful).then_some(ClockJump {
            physical_us,
            wall_us,
            is_waiting,
        })
    }

    /// Difference to the wall clock in seconds, if it is above [`CLOCK_SKEW_MAX`]. Negative: behind the wall
    /// clock.
    pub fn skew_secs(&self) -> Option<i64> {
        let skew = self.physical_us.abs_diff(self.wall_us);
        if self.wall_us == 0 || skew <= micros(CLOCK_SKEW_MAX) {
            return None;
        }
        let secs = i64::try_from(skew / 1_000_000).unwrap_or(i64::MAX);
        Some(if self.physical_us < self.wall_us { -secs } else { secs })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOON_MS: u64 = 1_800_000_000_000;

    fn us(ms: u64) -> u64 {
        ms * 1000
    }

    fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn first_start_uses_the_wall_clock() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        clock.take_over(0, now, us(NOON_MS));
        assert_eq!(clock.advance(now + ms(500), us(NOON_MS + 500)), NOON_MS + 500);
        assert_eq!(clock.skew_secs(), None);
    }

    #[test]
    fn jump_of_the_wall_clock_is_reported_but_not_followed() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        clock.take_over(0, now, us(NOON_MS));
        let day = 86_400_000;
        let ahead = clock.advance(now + ms(1000), us(NOON_MS + day));
        assert!((NOON_MS + 1000..=NOON_MS + 2000).contains(&ahead));
        assert_eq!(clock.skew_secs(), Some(-86_398));
        let behind = clock.advance(now + ms(2000), us(NOON_MS - day));
        assert!((ahead + 500..=ahead + 1000).contains(&behind));
        assert!(clock.skew_secs().is_some_and(|secs| secs > 86_000));
    }

    #[test]
    fn small_skew_is_corrected() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        clock.take_over(NOON_MS + 3000, now, us(NOON_MS));
        let mut last = 0;
        for step in 1..=100 {
            let physical = clock.advance(now + ms(step * 100), us(NOON_MS + step * 100));
            assert!(physical > last);
            last = physical;
        }
        assert_eq!(last, NOON_MS + 10_000);
    }

    #[test]
    fn cold_start_catches_up_with_the_wall_clock() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        let night = 10 * 3_600_000;
        clock.take_over(NOON_MS, now, us(NOON_MS + night));
        assert_eq!(clock.advance(now, us(NOON_MS + night)), NOON_MS + night);
    }

    #[test]
    fn jump_at_a_cold_start_is_bounded() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        let years = 20 * 365 * 86_400_000;
        clock.take_over(NOON_MS, now, us(NOON_MS + years));
        let physical = clock.advance(now, us(NOON_MS + years));
        assert_eq!(physical, NOON_MS + 30 * 86_400_000);
        assert!(clock.skew_secs().is_some());
    }

    #[test]
    fn follower_with_a_wrong_wall_clock_takes_over_without_a_jump() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        clock.follow(NOON_MS + 3000, now);
        let day = 86_400_000;
        clock.take_over(NOON_MS + 3000, now + ms(1000), us(NOON_MS + day));
        let physical = clock.advance(now + ms(1000), us(NOON_MS + day));
        assert!(physical <= NOON_MS + 3000, "{physical}");
    }

    const DAY_MS: u64 = 86_400_000;

    fn guard(confirmed_ms: u64) -> ClockGuard {
        guard_with_lead(confirmed_ms, 0)
    }

    fn guard_with_lead(confirmed_ms: u64, lead_ms: u64) -> ClockGuard {
        let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + ms(confirmed_ms)).to_string();
        let settings = [("expiry.in_use", "true"), ("expiry.confirmed_time", time.as_str())];
        let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned()));
        ClockGuard::new(&settings.into(), ms(lead_ms))
    }

    #[test]
    fn cold_start_jumps_by_the_downtime_and_not_by_a_known_lead() {
        let (now, hour) = (Instant::now(), 3_600_000);
        for (lead_ms, ahead_ms, jump_ms, waits) in [
            (2 * hour, 2 * hour, 0, false),
            (2 * hour, 5 * hour, 3 * hour, false),
            (2 * hour, hour, 0, false),
            (3 * DAY_MS, 3 * DAY_MS + hour, hour, false),
            (2 * hour, 3 * DAY_MS, 0, true),
        ] {
            let mut clock = PhysicalClock::new(now);
            clock.guard = guard_with_lead(0, lead_ms);
            clock.take_over(NOON_MS, now, us(NOON_MS + ahead_ms));
            let jump = clock.advance(now, us(NOON_MS + ahead_ms)) - NOON_MS;
            assert_eq!((jump, clock.is_waiting()), (jump_ms, waits), "{lead_ms} {ahead_ms}");
            if waits {
                clock.guard = guard_with_lead(NOON_MS + ahead_ms, lead_ms);
                assert_eq!(
                    clock.advance(now, us(NOON_MS + ahead_ms)),
                    NOON_MS + ahead_ms - lead_ms
                );
            }
        }
    }

    #[test]
    fn guarded_cold_start_jumps_only_to_a_plausible_or_confirmed_time() {
        let now = Instant::now();
        for (down_ms, confirmed_ms, waits) in [
            (DAY_MS / 2, 0, false),
            (DAY_MS, 0, true),
            (DAY_MS, 9 * DAY_MS, true),
            (90 * DAY_MS, 90 * DAY_MS, false),
        ] {
            let mut clock = PhysicalClock::new(now);
            clock.guard = guard(NOON_MS + confirmed_ms);
            clock.take_over(NOON_MS, now, us(NOON_MS + down_ms));
            let jump = clock.advance(now, us(NOON_MS + down_ms)) - NOON_MS;
            assert_eq!((clock.is_waiting(), jump), (waits, if waits { 0 } else { down_ms }));
        }
    }

    #[test]
    fn older_copy_waits_only_until_a_node_proves_a_recent_timestamp() {
        let now = Instant::now();
        let mut clock = PhysicalClock::new(now);
        clock.guard = guard(0);
        clock.take_over(NOON_MS - 9 * DAY_MS, now, us(NOON_MS));
        clock.restart(NOON_MS - 5 * DAY_MS, now, us(NOON_MS));
        assert!(clock.is_waiting());
        clock.restart(NOON_MS - 1000, now, us(NOON_MS));
        assert_eq!((clock.advance(now, us(NOON_MS)), clock.is_waiting()), (NOON_MS, false));
    }

    #[test]
    fn new_leader_with_a_doubtful_wall_clock_keeps_the_rate_until_it_is_confirmed() {
        let (now, wall_ms) = (Instant::now(), NOON_MS + 3 * DAY_MS);
        let mut clock = PhysicalClock::new(now);
        clock.follow(NOON_MS, now);
        clock.guard = guard(0);
        clock.take_over(NOON_MS, now, us(wall_ms));
        assert_eq!(clock.advance(now + ms(5000), us(wall_ms)), NOON_MS + 5000);
        assert!(clock.jump().is_some_and(|jump| !jump.is_waiting));
        clock.guard = guard(wall_ms);
        assert_eq!(clock.advance(now + ms(5000), us(wall_ms)), wall_ms);
        assert!(clock.jump().is_none());
    }
}
