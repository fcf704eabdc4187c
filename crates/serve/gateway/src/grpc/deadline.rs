//! When a call has to give up, so that its caller still learns why, and whether a write was applied.

use std::time::{Duration, Instant};
use tonic::codegen::http;

/// The response gets a twentieth of the caller's time limit, within these bounds.
const MARGIN_MIN: Duration = Duration::from_millis(20);
const MARGIN_MAX: Duration = Duration::from_millis(250);
/// Shorter limits get no margin, which would take too much of them.
const LIMIT_MIN: Duration = Duration::from_millis(200);

/// The time at which `request` gives up, if its caller has a deadline.
pub(super) fn of<B>(request: &http::Request<B>) -> Option<Instant> {
    let header = request.headers().get("grpc-timeout")?;
    // Live totals are shared with other callers.
    if request.uri().path().starts_with("/isotherm.v1.Kv/Watch") {
        return None;
    }
    Instant::now().checked_add(time_to_work(header.to_str().ok()?)?)
}

fn time_to_work(header: &str) -> Option<Duration> {
    let (count, unit) = header.split_at_checked(header.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(count.parse().ok()?).map(without_margin)
}

/// The part of a caller's time `limit` in which work may go on.
pub(super) fn without_margin(limit: Duration) -> Duration {
    if limit < LIMIT_MIN { limit } else { limit - (limit / 20).clamp(MARGIN_MIN, MARGIN_MAX) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_gives_up_just_before_its_caller() {
        for (header, ms) in [("3S", 2850), ("3000000u", 2850), ("200m", 180), ("1M", 59_750)] {
            assert_eq!(time_to_work(header), Some(Duration::from_millis(ms)), "{header}");
        }
        assert_eq!(time_to_work("199m"), Some(Duration::from_millis(199)));
        for ignored in ["", "S", "3", "3s", "-3S", "3é", "99999999999H"] {
            assert_eq!(time_to_work(ignored), None, "{ignored}");
        }
    }
}
