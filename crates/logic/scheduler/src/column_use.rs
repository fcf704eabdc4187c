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
/// A split or a new leader loses the kept totals, and a busy node needs minutes to build them again.
const TOTALS_REMEMBERED_MS: u64 = 300_000;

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
    /// The most kept totals that it has had lately. Without those that are on their way, a transfer would seem cheapest just while
    /// their builds raise the load.
    pub totals: u32,
    totals_reported_ms: u64,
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
        let is_missed = |before: &Self| {
            before.totals > range.kept_totals
                && now_ms.saturating_sub(before.totals_reported_ms) < TOTALS_REMEMBERED_MS
        };
        let (totals, totals_reported_ms) = before
            .filter(is_missed)
            .map_or((range.kept_totals, now_ms), |old| (old.totals, old.totals_reported_ms));
        let before = before.filter(|_| !is_changed);
        let filled_ms = match before {
            Some(before) if before.is_reported || !is_reported => before.filled_ms,
            _ => now_ms.saturating_add(FILL_MARGIN_MS + 2 * scan_ms(range)),
        };
        let since_ms = before.map_or(now_ms, |before| before.since_ms);
        let is_remembered = now_ms.saturating_sub(reported_ms) < REMEMBERED_MS;
        is_remembered.then_some(Self {
            since_ms,
            filled_ms,
            measured_ms,
            reported_ms,
            is_reported,
            totals,
            totals_reported_ms,
        })
    }

    /// What a range inherits when it is split off this one: the statements of its totals will read that piece too.
    pub fn of_piece(self) -> Option<Self> {
        (self.totals > 0).then_some(Self { measured_ms: 0, ..self })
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
