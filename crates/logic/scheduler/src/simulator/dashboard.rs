//! Queries of all ranges at a fixed interval: their load comes in bursts, and a new leader first scans its rows.

use super::simulation::{ActualLoad, TICK_MS};
use crate::RangeView;

/// Slower than the scheduler assumes, because it must not depend on a good estimate.
const SCANNED_BYTES_PER_SECOND: f64 = 40e6;

/// Turns the demand of each interval into one query.
#[derive(Debug, Clone, Copy)]
pub struct Dashboard {
    pub every_ms: u64,
}

impl Dashboard {
    /// The cores that `range` uses in the tick at `now_ms`.
    pub(super) fn serve(self, range: &mut RangeView, actual: &mut ActualLoad, now_ms: u64) -> f64 {
        if now_ms.is_multiple_of(self.every_ms) && actual.query_seconds <= 0.0 {
            actual.query_seconds = actual.demand.0 * self.every_ms as f64 / 1000.0;
            if !std::mem::replace(&mut range.has_columns, true) {
                actual.query_seconds += range.size_bytes as f64 / SCANNED_BYTES_PER_SECOND;
            }
        }
        let tick = TICK_MS as f64 / 1000.0;
        let served = actual.query_seconds.min(tick);
        actual.query_seconds -= served;
        served / tick
    }
}
