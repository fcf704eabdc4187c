//! How many rows the ranges that this node leads have in a span.

use super::Store;
use isotherm_storage::RowTally;
use isotherm_types::KeyRange;

/// Most ranges whose rows are estimated for one span: those at its two ends, and some that a split has left uncounted.
const ESTIMATES_MAX: usize = 8;

impl Store {
    /// Estimates the rows of `span` in the ranges that this node leads, and wakes none of them. Leaves out a range
    /// about which it cannot tell, which [`RowTally::covers`] reveals. Blocking.
    pub fn tally_rows(&self, span: &KeyRange) -> RowTally {
        let mut led = self.replicas.select(|replica| {
            replica.descriptor().span.overlaps(span) && replica.leadership().is_some()
        });
        // The same ranges are sampled each time, so that the figures of idle data do not vary.
        led.sort_by_key(|replica| replica.range);
        let (mut tally, mut counted, mut estimates) = (RowTally::default(), Vec::new(), 0);
        for replica in &led {
            if let Some((range, rows)) = replica.rows_within(span) {
                counted.push((replica, range, rows));
            } else if estimates < ESTIMATES_MAX {
                estimates += 1;
                tally += replica.estimate_rows(span).unwrap_or_default();
            }
        }
        // No replica counts its deadlines, so the largest range stands for the others.
        let largest = counted.iter().max_by_key(|(_, _, rows)| *rows);
        if let Some(typical) = largest.and_then(|(replica, _, _)| replica.estimate_rows(span)) {
            for (_, range, rows) in &counted {
                tally += typical.scaled(range, *rows);
            }
        }
        tally
    }
}
