//! Since when a range has cached columns, and whether its load is still that of filling them.

use crate::RangeView;

/// Bytes on disk that one core turns into columns in a millisecond, roughly.
const SCANNED_BYTES_PER_MS: u64 = 64 << 10;
/// The size of a range may lack its newest rows.
const SCAN_MIN_MS: u64 = 1000;
/// A new leader reports no columns until the next query, which is expected for this long.
const REMEMBERED_MS: u64 = 120_000;
/// Added to the estimate of a scan, whose threads give way to all other work.
const FILL_MARGIN_MS: u64 = 20_000;
/// Queries come in bursts, so their load is averaged over this time.
const AVERAGED_MS: u64 = 30_000;

/// The CPU time in which a new leader rebuilds the columns of `range`.
pub(crate) fn scan_ms(range: &RangeView) -> u64 {
    (range.live_bytes() / SCANNED_BYTES_PER_MS).max(SCAN_MIN_MS)
}

/// The use of a range by queries that need its columns.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ColumnUse {
    /// When it got its first columns, its leader or its bounds, whichever was last.
    pub since_ms: u64,
    /// Until when the leader may be scanning. If that load counted, each transfer would cause the next.
    filled_ms: u64,
    /// How much time the average of the load covers.
    measured_ms: u64,
    reported_ms: u64,
    is_reported: bool,
}

impl ColumnUse {
    /// What follows `before` in a view at `now_ms`. `is_changed`: the range has another leader or other bounds.
    pub fn next(
        before: Option<Self>,
        range: &RangeView,
        is_changed: bool,
        now_ms: u64,
    ) -> Option<Self> {
        let is_reported = range.has_columns;
        let reported_ms = if is_reported { now_ms } else { before?.reported_ms };
        let measured_ms = before.map_or(0, |before| before.measured_ms);
        let before = before.filter(|_| !is_changed);
        let filled_ms = match before {
            Some(before) if before.is_reported || !is_reported => before.filled_ms,
            _ => now_ms.saturating_add(FILL_MARGIN_MS + 2 * scan_ms(range)),
        };
        let since_ms = before.map_or(now_ms, |before| before.since_ms);
        let is_remembered = now_ms.saturating_sub(reported_ms) < REMEMBERED_MS;
        is_remembered.then_some(Self { since_ms, filled_ms, measured_ms, reported_ms, is_reported })
    }

    /// Counts the last `elapsed_ms` as measured, and returns their weight in the average of the load.
    pub fn measure(&mut self, elapsed_ms: u64, now_ms: u64) -> f64 {
        let counted_ms = elapsed_ms.min(now_ms.saturating_sub(self.filled_ms)).min(AVERAGED_MS);
        self.measured_ms = (self.measured_ms + counted_ms).min(AVERAGED_MS);
        counted_ms as f64 / self.measured_ms.max(1) as f64
    }

    /// Whether the average is complete and current.
    pub fn is_load_known(&self, now_ms: u64) -> bool {
        now_ms >= self.filled_ms && self.measured_ms == AVERAGED_MS
    }
}
