//! Columns of several widths, the newest being the narrowest, and events.

use isotherm_codec::{list_bytes, uint_bytes};
use isotherm_types::limits::LOAD_EVENTS_MAX;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Seconds that a column stands for, and the number of such columns: half an hour, six hours, two days.
const TIERS: [(u32, usize); 3] = [(10, 180), (60, 360), (300, 576)];

/// What was measured during one interval.
pub(crate) trait Column: Clone + Default {
    /// Largest encoded size.
    const BYTES_MAX: usize;

    /// End of the interval, in milliseconds since 1970.
    fn ends_ms(&self) -> u64;

    /// Length of the interval.
    fn seconds(&self) -> u32;

    /// The average of `columns`, as one column of `seconds`.
    fn average(columns: &[&Self], ends_ms: u64, seconds: u32) -> Self;

    /// Start of the interval, in milliseconds since 1970.
    fn begins_ms(&self) -> u64 {
        self.ends_ms().saturating_sub(u64::from(self.seconds()) * 1000)
    }
}

/// What has happened at one time.
pub(crate) trait Event: Clone + Default + PartialEq {
    /// Largest encoded size.
    const BYTES_MAX: usize;

    /// In milliseconds since 1970.
    fn at_ms(&self) -> u64;
}

/// The last two days.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub(crate) struct History<C, E> {
    /// By [`TIERS`], each in the order of time.
    tiers: [VecDeque<C>; TIERS.len()],
    /// In the order of time.
    events: VecDeque<E>,
}

/// A part of a history, in the order of time.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct HistoryPage<C, E> {
    /// Each with its tier, which its length does not tell if measuring began or ended within its interval.
    pub columns: Vec<(usize, C)>,
    /// Events up to the end of the last column; if nothing follows, all events.
    pub events: Vec<E>,
    /// More columns follow.
    pub has_more: bool,
}

/// The tier of a column that covers all of its interval.
pub(crate) fn tier_of(seconds: u32) -> usize {
    TIERS.iter().position(|(width, _)| *width >= seconds).unwrap_or(TIERS.len() - 1)
}

impl<C: Column, E: Event> History<C, E> {
    /// Seconds that a newly measured column stands for.
    pub const SECONDS: u32 = TIERS[0].0;

    /// Largest encoded size, without the version.
    pub const BYTES_MAX: usize = {
        let (mut bytes, mut tier) = (list_bytes(LOAD_EVENTS_MAX, E::BYTES_MAX), 0);
        while tier < TIERS.len() {
            bytes += uint_bytes(TIERS[tier].1 as u64) + TIERS[tier].1 * C::BYTES_MAX;
            tier += 1;
        }
        bytes
    };

    /// Adds a column that ends later than all others. Those that end later or at the same time are removed: the clock
    /// was set back.
    pub fn add(&mut self, column: C) {
        self.add_to(tier_of(column.seconds()), column);
    }

    fn add_to(&mut self, tier: usize, column: C) {
        let columns = &mut self.tiers[tier];
        while columns.back().is_some_and(|last| last.ends_ms() >= column.ends_ms()) {
            columns.pop_back();
        }
        let last = columns.back().map(C::ends_ms);
        if let (Some(last), Some((seconds, _))) = (last, TIERS.get(tier + 1)) {
            // Interval of the next tier in which a column ends.
            let interval = |ends_ms: u64| ends_ms.saturating_sub(1) / (u64::from(*seconds) * 1000);
            if interval(column.ends_ms()) != interval(last) {
                let parts: Vec<_> = columns
                    .iter()
                    .rev()
                    .take_while(|c| interval(c.ends_ms()) == interval(last))
                    .collect();
                // It must not reach back to a time that was not measured, such as before the cluster existed.
                let begins_ms = parts.last().map_or(last, |first| first.begins_ms());
                let measured = (last.saturating_sub(begins_ms) / 1000).min(u64::from(*seconds));
                let average = C::average(&parts, last, measured as u32);
                self.add_to(tier + 1, average);
            }
        }
        let columns = &mut self.tiers[tier];
        columns.push_back(column);
        while columns.len() > TIERS[tier].1 {
            columns.pop_front();
        }
    }

    /// Adds an event, unless it is known.
    pub fn add_event(&mut self, event: E) {
        if !self.events.contains(&event) {
            self.events.push_back(event);
        }
        while self.events.len() > LOAD_EVENTS_MAX {
            self.events.pop_front();
        }
    }

    /// Adds a page of another member's history.
    pub fn add_page(&mut self, page: HistoryPage<C, E>) {
        for (tier, column) in page.columns {
            let tier = tier.min(TIERS.len() - 1);
            // This member was away for longer than the narrower columns reach. Its own ones would hide those that follow.
            self.tiers[..tier].iter_mut().for_each(VecDeque::clear);
            self.add_to(tier, column);
        }
        page.events.into_iter().for_each(|event| self.add_event(event));
    }

    /// Columns that end after `after_ms`, in the order of time, each time in the narrowest column that there is.
    fn tiered_after(&self, after_ms: u64) -> impl Iterator<Item = (usize, &C)> {
        let begin = |tier: usize| self.tiers[tier].front().map_or(u64::MAX, C::begins_ms);
        // A wide column that begins before the first narrow one replaces those that it overlaps.
        let part = |tier: usize, from_ms: u64, until_ms: u64| {
            let columns = self.tiers[tier].iter().skip_while(move |c| c.begins_ms() < from_ms);
            columns
                .take_while(move |column| column.begins_ms() < until_ms)
                .map(move |column| (tier, column))
        };
        let end =
            |last: Option<(usize, &C)>, before_ms| last.map_or(before_ms, |(_, c)| c.ends_ms());
        let wide = part(2, 0, begin(1));
        let wide_ends_ms = end(wide.clone().last(), 0);
        let middle = part(1, wide_ends_ms, begin(0));
        let middle_ends_ms = end(middle.clone().last(), wide_ends_ms);
        let all = wide.chain(middle).chain(part(0, middle_ends_ms, u64::MAX));
        all.filter(move |(_, column)| column.ends_ms() > after_ms)
    }

    #[cfg(test)]
    pub fn columns_after(&self, after_ms: u64) -> impl Iterator<Item = &C> {
        self.tiered_after(after_ms).map(|(_, column)| column)
    }

    /// Events after `after_ms`, in the order of time.
    pub fn events_after(&self, after_ms: u64) -> impl Iterator<Item = &E> {
        self.events.iter().filter(move |event| event.at_ms() > after_ms)
    }

    /// What follows `after_ms`, in at most `columns_max` columns.
    pub fn page_after(&self, after_ms: u64, columns_max: usize) -> HistoryPage<C, E> {
        // The reader has later columns if the clock was set back: it gets all that there are now.
        let after_ms = if after_ms <= self.ends_ms() { after_ms } else { 0 };
        let mut later = self.tiered_after(after_ms).map(|(tier, column)| (tier, column.clone()));
        let columns: Vec<_> = later.by_ref().take(columns_max).collect();
        let has_more = later.next().is_some();
        let ends_ms = columns.last().map_or(after_ms, |(_, column)| column.ends_ms());
        let events =
            self.events_after(after_ms).filter(|event| !has_more || event.at_ms() <= ends_ms);
        HistoryPage { columns, events: events.cloned().collect(), has_more }
    }

    /// End of the newest column, in milliseconds since 1970; 0: there is none.
    pub fn ends_ms(&self) -> u64 {
        self.tiers.iter().filter_map(|columns| columns.back()).map(C::ends_ms).max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::load_history::{LoadColumn, LoadEvent, LoadHistory, SpanLoad};
    use isotherm_types::limits::{LOAD_SPANS_MAX, SHOWN_KEY_BYTES_MAX, SHOWN_TEXT_BYTES_MAX};
    use isotherm_types::{Key, RangeId};

    const START_MS: u64 = 1_700_000_400_000;

    fn column(at_ms: u64, writes: f32) -> LoadColumn {
        LoadColumn::new(at_ms, 10, [(&b""[..], SpanLoad { writes, ..SpanLoad::default() })])
    }

    fn writes(column: &LoadColumn) -> f32 {
        column.spans().map(|(_, load)| load.writes).sum()
    }

    #[test]
    fn older_load_is_kept_in_wider_columns_without_gaps() {
        let mut history = LoadHistory::default();
        for n in 1..=30_000_u64 {
            history.add(column(START_MS + n * 10_000, 6.0));
        }
        let all: Vec<_> = history.columns_after(0).collect();
        assert!(all.iter().all(|column| (writes(column) - 6.0).abs() < 0.01));
        let widths: Vec<_> =
            [10, 60, 300].map(|s| all.iter().filter(|c| c.seconds == s).count()).into();
        assert!(
            widths[0] == 180 && (325..=331).contains(&widths[1]) && widths[2] > 480,
            "{widths:?}"
        );
        for pair in all.windows(2) {
            let gap_ms = pair[1].begins_ms() as i64 - pair[0].ends_ms as i64;
            assert_eq!(gap_ms, 0, "before {}", pair[1].ends_ms);
        }
        let last = history.ends_ms();
        assert_eq!(history.columns_after(last - 10_000).count(), 1);
        assert_eq!(history.columns_after(last).count(), 0);
    }

    #[test]
    fn no_column_begins_before_the_first_measurement() {
        for first in [1, 4, 29] {
            let (mut history, mut copy) = (LoadHistory::default(), LoadHistory::default());
            let begins = |history: &LoadHistory| {
                Vec::from_iter(history.columns_after(0).map(Column::begins_ms))
            };
            for n in first..3_000 {
                history.add(column(START_MS + n * 10_000, 6.0));
                let oldest = history.columns_after(0).next().map(Column::begins_ms);
                assert_eq!(oldest, Some(START_MS + (first - 1) * 10_000), "from {first} at {n}");
            }
            copy.add_page(history.page_after(0, usize::MAX));
            assert_eq!(begins(&copy), begins(&history));
        }
    }

    #[test]
    fn member_that_was_away_copies_all_that_it_has_missed() {
        for away in [3, 400, 3_000] {
            let mut original = LoadHistory::default();
            (1..=500).for_each(|n| original.add(column(START_MS + n * 10_000, 6.0)));
            let mut copy = original.clone();
            (501..=500 + away).for_each(|n| original.add(column(START_MS + n * 10_000, 6.0)));
            copy.add_page(original.page_after(copy.ends_ms(), usize::MAX));
            let seconds: u32 = copy.columns_after(0).map(|column| column.seconds).sum();
            assert_eq!(u64::from(seconds), (500 + away) * 10, "away for {away} intervals");
        }
    }

    /// Another member receives the columns instead of measuring them.
    #[test]
    fn copy_of_the_columns_continues_like_the_original() {
        let mut original = LoadHistory::default();
        (1..=3_000).for_each(|n| original.add(column(START_MS + n * 10_000, n as f32)));
        let mut copy = LoadHistory::default();
        original.columns_after(0).cloned().for_each(|column| copy.add(column));
        let ends = |history: &LoadHistory| -> Vec<_> {
            history.columns_after(0).map(|c| (c.ends_ms, c.seconds, writes(c))).collect()
        };
        assert_eq!(ends(&original), ends(&copy));
    }

    #[test]
    fn clock_that_is_set_back_removes_what_is_in_the_future() {
        let mut history = LoadHistory::default();
        (1..=60).for_each(|n| history.add(column(START_MS + n * 10_000, 1.0)));
        history.add(column(START_MS + 25_000, 2.0));
        assert_eq!(history.tiers[0].len(), 3);
        assert_eq!(history.tiers[0].back().map(writes), Some(2.0));
    }

    #[test]
    fn largest_history_has_the_computed_size() {
        let mut history = LoadHistory::default();
        let keys: Vec<_> = (0..LOAD_SPANS_MAX as u32)
            .map(|n| [&n.to_be_bytes()[..], &[7; SHOWN_KEY_BYTES_MAX - 4]].concat())
            .collect();
        let largest = |at_ms| {
            LoadColumn::new(at_ms, u32::MAX, keys.iter().map(|key| (&key[..], SpanLoad::default())))
        };
        for (tier, (_, count)) in TIERS.iter().enumerate() {
            history.tiers[tier] = (0..*count as u64).map(|n| largest(u64::MAX - n)).collect();
        }
        let text = "x".repeat(SHOWN_TEXT_BYTES_MAX + 1);
        let event = |n: u64| {
            let (range, key) = (RangeId(u64::MAX), Key::from(vec![7; 100]));
            LoadEvent::new(u64::MAX - n, range, &key, [&text; 3])
        };
        (0..=LOAD_EVENTS_MAX as u64).for_each(|n| history.add_event(event(n)));
        let bytes = isotherm_codec::encode(&history).len();
        assert!(bytes <= LoadHistory::BYTES_MAX + 1, "{bytes} of {}", LoadHistory::BYTES_MAX);
        // Only the positions of the keys can be shorter.
        assert!(bytes > LoadHistory::BYTES_MAX - LoadHistory::BYTES_MAX / 50, "{bytes}");
        let read: LoadHistory =
            isotherm_codec::decode(&isotherm_codec::encode(&history)).unwrap_or_default();
        assert!(read == history);
    }
}
