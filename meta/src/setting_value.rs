//! Values of settings as operators write them. The errors say what is wrong with a value.

use isotherm_types::HibernateAfter;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

/// Scans rely on this minimum of the retention until they have protected their timestamp.
const DURATION_MIN: Duration = Duration::from_secs(1);
/// The longest duration that a setting can have.
pub const DURATION_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const HIBERNATE_MIN: Duration = Duration::from_millis(50);
const HIBERNATE_MAX: Duration = Duration::from_secs(60 * 60);
const SIZE_MIN: u64 = 1 << 20;

pub fn boolean(value: &str) -> Result<bool, String> {
    value.parse().map_err(|_| format!("{value:?} is none of true, false"))
}

/// A duration from 50 ms to one hour, or `off`.
pub fn hibernation(value: &str) -> Result<(), String> {
    let HibernateAfter(idle) = value.parse()?;
    if idle.is_none_or(|idle| (HIBERNATE_MIN..=HIBERNATE_MAX).contains(&idle)) {
        return Ok(());
    }
    Err(format!("{value:?} is not between 50ms and 1h"))
}

/// From one second to [`DURATION_MAX`].
pub fn duration(value: &str) -> Result<Duration, String> {
    let parsed = humantime::parse_duration(value)
        .map_err(|e| format!("{value:?} is not a duration such as 10m: {e}"))?;
    if (DURATION_MIN..=DURATION_MAX).contains(&parsed) {
        return Ok(parsed);
    }
    let bounds = [DURATION_MIN, DURATION_MAX].map(humantime::format_duration);
    Err(format!("{value:?} is not between {} and {}", bounds[0], bounds[1]))
}

/// The same in milliseconds.
pub fn millis(value: &str) -> Result<u64, String> {
    duration(value).map(|d| u64::try_from(d.as_millis()).unwrap_or(u64::MAX))
}

pub fn number(value: &str, allowed: RangeInclusive<f64>) -> Result<f64, String> {
    let parsed: f64 = value.parse().map_err(|_| format!("{value:?} is not a number"))?;
    if allowed.contains(&parsed) {
        return Ok(parsed);
    }
    Err(format!("{value:?} is not between {} and {}", allowed.start(), allowed.end()))
}

/// A [`duration`], or `off`.
pub fn duration_or_off(value: &str) -> Result<Option<Duration>, String> {
    (value != "off").then(|| duration(value)).transpose()
}

/// An RFC 3339 time in UTC, or nothing.
pub fn time(value: &str) -> Result<Option<SystemTime>, String> {
    let parsed = (!value.is_empty()).then(|| humantime::parse_rfc3339(value));
    parsed
        .transpose()
        .map_err(|e| format!("{value:?} is not a time such as 2027-01-31T12:00:00Z: {e}"))
}

/// In bytes, at least 1 MiB.
pub fn size(value: &str) -> Result<u64, String> {
    let units = [("KiB", 1_u64 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)];
    let split = units.iter().find_map(|(name, unit)| value.strip_suffix(name).map(|n| (n, unit)));
    let bytes = split.and_then(|(n, unit)| n.trim().parse::<u64>().ok()?.checked_mul(*unit));
    match bytes {
        Some(bytes) if bytes >= SIZE_MIN => Ok(bytes),
        Some(_) => Err(format!("{value:?} is less than 1MiB")),
        None => Err(format!("{value:?} is not a size such as 256MiB or 1GiB")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retention_has_bounds() {
        for good in ["1s", "10m", "1h 30m", "30d"] {
            assert!(duration(good).is_ok(), "{good}");
        }
        for bad in ["0s", "999ms", "31d", "soon", "10", "-1s", ""] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn hibernation_can_be_switched_off_and_has_bounds() {
        for good in ["off", "50ms", "5s", "1h"] {
            assert!(hibernation(good).is_ok(), "{good}");
        }
        for bad in ["0s", "10ms", "2h", "on", ""] {
            assert!(hibernation(bad).is_err(), "{bad}");
        }
    }
}
