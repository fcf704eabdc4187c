//! The number of rows of a range.

use isotherm_types::Timestamp;
use std::collections::VecDeque;

/// How long changes are kept, in milliseconds: the number of rows is known at every timestamp since then.
const CHANGES_KEPT_MS: u64 = 5_000;
/// Most changes that are kept, of 16 bytes each.
const CHANGES_MAX: usize = 50_000;

/// The number of rows of a range, now and at the timestamps of the last seconds.
///
/// Everything that changes a row reports it here, in any order of the timestamps. The number itself is unknown until
/// the rows were counted once.
#[derive(Debug, Default)]
pub struct RowCount {
    /// Number of rows after all changes, if it is known.
    rows: Option<u64>,
    /// Sum of the changes since [`RowCount::begin`], while the rows are being counted.
    changed: Option<i64>,
    /// The changes after `since`, one for each timestamp, ascending.
    changes: VecDeque<(Timestamp, i64)>,
    /// The lowest timestamp that can be answered.
    since: Timestamp,
}

impl RowCount {
    /// Starts from the number of `rows` at the timestamp `at`; `None`: they were not counted.
    pub fn new(rows: Option<u64>, at: Timestamp) -> Self {
        Self { rows, since: at, ..Self::default() }
    }

    /// Number of rows after all changes, if it is known.
    pub fn rows(&self) -> Option<u64> {
        self.rows
    }

    /// Notes that the number of rows changed by `difference` at `ts`.
    pub fn change(&mut self, ts: Timestamp, difference: i64) {
        if difference == 0 {
            return;
        }
        self.rows = self.rows.and_then(|rows| rows.checked_add_signed(difference));
        self.changed = self.changed.map(|changed| changed + difference);
        if ts <= self.since {
            // Every timestamp that can be answered includes it.
            return;
        }
        match self.changes.back_mut() {
            Some((last, sum)) if *last == ts => *sum += difference,
            Some((last, _)) if *last > ts => {
                match self.changes.binary_search_by_key(&ts, |change| change.0) {
                    Ok(at) => self.changes[at].1 += difference,
                    Err(at) => self.changes.insert(at, (ts, difference)),
                }
            }
            _ => self.changes.push_back((ts, difference)),
        }
        while let Some(&(oldest, _)) = self.changes.front()
            && (oldest < ts.minus_ms(CHANGES_KEPT_MS) || self.changes.len() > CHANGES_MAX)
        {
            self.changes.pop_front();
            self.since = oldest;
        }
    }

    /// The number of rows at the timestamp `at`, if it is known. All changes up to `at` must have been reported.
    pub fn at(&self, at: Timestamp) -> Option<u64> {
        if at < self.since {
            return None;
        }
        let later = self.changes.iter().rev().take_while(|(ts, _)| *ts > at);
        self.rows?.checked_add_signed(-later.map(|(_, difference)| difference).sum::<i64>())
    }

    /// Begins to count the rows as they are now. Changes go on meanwhile.
    pub fn begin(&mut self) {
        self.changed = Some(0);
    }

    /// Whether the rows are being counted.
    pub fn is_counting(&self) -> bool {
        self.changed.is_some()
    }

    /// Ends what [`RowCount::begin`] began. `rows` is the number at that time. Without effect if the range has been
    /// replaced since.
    pub fn finish(&mut self, rows: u64) {
        if let Some(changed) = self.changed.take() {
            self.rows = rows.checked_add_signed(changed);
        }
    }

    /// Forgets the number: the rows have to be counted again.
    pub fn forget(&mut self) {
        (self.rows, self.changed) = (None, None);
    }

    /// Frees the memory of the changes.
    pub fn forget_changes(&mut self) {
        if let Some((newest, _)) = self.changes.back() {
            self.since = *newest;
            self.changes = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn ts(ms: u64) -> Timestamp {
        Timestamp::from_physical_ms(ms)
    }

    #[test]
    fn number_of_rows_is_known_at_the_timestamps_of_the_last_seconds() {
        let mut count = RowCount::new(Some(10), ts(1_000));
        count.change(ts(2_000), 3);
        count.change(ts(2_000), -1);
        count.change(ts(3_000), -4);
        let at = |count: &RowCount, ms| count.at(ts(ms));
        assert_eq!([at(&count, 999), at(&count, 1_000)], [None, Some(10)]);
        assert_eq!([at(&count, 2_000), at(&count, 2_999)], [Some(12), Some(12)]);
        assert_eq!([at(&count, 3_000), count.rows()], [Some(8), Some(8)]);
        // The changes at 2,000 are too old now.
        count.change(ts(7_001), 1);
        assert_eq!(
            [at(&count, 1_999), at(&count, 2_000), at(&count, 3_000)],
            [None, Some(12), Some(8)]
        );
        count.forget_changes();
        assert_eq!([at(&count, 7_000), at(&count, 7_001)], [None, Some(9)]);
        assert!(count.changes.capacity() == 0);
    }

    #[test]
    fn late_changes_count_from_their_own_timestamps_on() {
        for seed in 0..50 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let (mut count, mut all) = (RowCount::new(Some(1_000), ts(10_000)), Vec::new());
            for now in 100..250_u64 {
                let late = if rng.bool() { rng.u64(..80) } else { 0 };
                let (written, difference) = (ts((now - late) * 100), rng.i64(-2..=2));
                let since = count.since;
                count.change(written, difference);
                all.push((written, difference));
                if rng.u8(..100) == 0 {
                    count.forget_changes();
                }
                assert!((since..=ts(now * 100)).contains(&count.since), "seed {seed}");
                let at = ts((now - rng.u64(..60)) * 100);
                let sum: i64 = all.iter().filter(|c| c.0 <= at).map(|c| c.1).sum();
                let expected = (at >= count.since).then_some((1_000 + sum) as u64);
                assert_eq!(count.at(at), expected, "seed {seed} at {at}");
            }
        }
    }

    #[test]
    fn rows_are_counted_while_they_change() {
        let mut count = RowCount::new(None, ts(0));
        count.change(ts(1), 5);
        assert_eq!(count.at(ts(1)), None);
        count.begin();
        count.change(ts(2), 2);
        count.finish(5);
        assert_eq!([count.at(ts(1)), count.at(ts(2))], [Some(5), Some(7)]);
        // The range was replaced while its rows were counted.
        count.begin();
        count = RowCount::new(None, ts(3));
        count.finish(7);
        assert_eq!(count.at(ts(3)), None);
    }

    #[test]
    fn memory_of_the_changes_is_limited() {
        let mut count = RowCount::new(Some(0), ts(0));
        (0..2 * CHANGES_MAX as u64).for_each(|n| count.change(Timestamp(n + 1), 1));
        assert_eq!(count.changes.len(), CHANGES_MAX);
        assert_eq!(count.at(Timestamp(CHANGES_MAX as u64)), Some(CHANGES_MAX as u64));
        assert_eq!(count.at(Timestamp(CHANGES_MAX as u64 - 1)), None);
    }
}
