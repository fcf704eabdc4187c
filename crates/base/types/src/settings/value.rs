//! Values of settings as operators write them. The errors say what is wrong with a value.

use crate::limits::LABEL_BYTES_MAX;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::{Duration, SystemTime};

/// Scans rely on this minimum of the retention until they have protected their timestamp.
const DURATION_MIN: Duration = Duration::from_secs(1);
/// The longest duration that a setting can have.
pub const DURATION_MAX: Duration = Duration::from_secs(30 * 24 * 60 * 60);
const HIBERNATE_MIN: Duration = Duration::from_millis(50);
const HIBERNATE_MAX: Duration = Duration::from_secs(60 * 60);
const SIZE_MIN: u64 = 1 << 20;

/// How a leader ensures its leadership before a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadConfirm {
    /// By its lease, and by a quorum if the lease has expired.
    Lease,
    /// By a quorum, each time.
    Quorum,
}

impl FromStr for ReadConfirm {
    type Err = String;

    fn from_str(value: &str) -> Result<Self, String> {
        match value {
            "lease" => Ok(Self::Lease),
            "quorum" => Ok(Self::Quorum),
            _ => Err(format!("{value:?} is none of lease, quorum")),
        }
    }
}

pub fn text(value: &str) -> Result<String, String> {
    Ok(value.to_owned())
}

/// The name of a zone, or nothing.
pub fn zone(value: &str) -> Result<Option<String>, String> {
    if value.len() > LABEL_BYTES_MAX {
        return Err(format!("the name of a zone has at most {LABEL_BYTES_MAX} bytes"));
    }
    Ok((!value.is_empty()).then(|| value.to_owned()))
}

pub fn replicas(value: &str) -> Result<usize, String> {
    let count = [1, 3, 5].into_iter().find(|count: &usize| count.to_string() == value);
    count.ok_or_else(|| "use 1, 3 or 5, which survive the failure of 0, 1 or 2 nodes".to_owned())
}

pub fn boolean(value: &str) -> Result<bool, String> {
    value.parse().map_err(|_| format!("{value:?} is none of true, false"))
}

/// A duration from 50 ms to one hour, or `off`.
pub fn hibernation(value: &str) -> Result<Option<Duration>, String> {
    match humantime::parse_duration(value) {
        Ok(idle) if (HIBERNATE_MIN..=HIBERNATE_MAX).contains(&idle) => Ok(Some(idle)),
        Ok(_) => Err(format!("{value:?} is not between 50ms and 1h")),
        Err(_) if value == "off" => Ok(None),
        Err(e) => Err(format!("{value:?} is neither `off` nor a duration such as 5s: {e}")),
    }
}

/// From one second to [`DURATION_MAX`].
pub fn duration(value: &str) -> Result<Duration, String> {
    duration_in(value, DURATION_MIN..=DURATION_MAX)
}

/// The time of one round trip or sync.
pub fn latency(value: &str) -> Result<Duration, String> {
    duration_in(value, Duration::from_millis(1)..=Duration::from_secs(60))
}

fn duration_in(value: &str, allowed: RangeInclusive<Duration>) -> Result<Duration, String> {
    let parsed = humantime::parse_duration(value)
        .map_err(|e| format!("{value:?} is not a duration such as 10m: {e}"))?;
    if allowed.contains(&parsed) {
        return Ok(parsed);
    }
    let bounds = [*allowed.start(), *allowed.end()].map(humantime::format_duration);
    Err(format!("{value:?} is not between {} and {}", bounds[0], bounds[1]))
}

/// A [`duration`] in milliseconds.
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
pub fn rfc3339(value: &str) -> Result<Option<SystemTime>, humantime::TimestampError> {
    (!value.is_empty()).then(|| humantime::parse_rfc3339(value)).transpose()
}

/// Like [`rfc3339`], with an example in the error.
pub fn time(value: &str) -> Result<Option<SystemTime>, String> {
    rfc3339(value).map_err(|e| format!("{value:?} is not a time such as 2027-01-31T12:00:00Z: {e}"))
}

/// In bytes, at least 1 MiB.
pub fn size(value: &str) -> Result<u64, String> {
    // `1G` and `1GB` are powers of 1000 for some programs, and of 1024 for others.
    match value.parse::<bytesize::ByteSize>().ok().filter(|_| value.ends_with("iB")) {
        Some(size) if size.as_u64() >= SIZE_MIN => Ok(size.as_u64()),
        Some(_) => Err(format!("{value:?} is less than 1MiB")),
        None => Err(format!("{value:?} is not a size such as 256MiB or 1GiB")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_needs_a_unit_with_one_meaning() {
        assert_eq!(size("1024KiB"), Ok(1 << 20));
        assert_eq!(size("2 GiB"), Ok(2 << 30));
        for bad in ["1023KiB", "256", "1G", "1GB", "GiB", "-1GiB", ""] {
            assert!(size(bad).is_err(), "{bad}");
        }
    }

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
