//! Approximate size of a log behind each index. Decides how many entries are kept.

use std::collections::VecDeque;

/// Entries are grouped into segments of about this size.
const SEGMENT_BYTES: u64 = 64 << 10;

#[derive(Debug)]
struct Segment {
    first: u64,
    last: u64,
    bytes: u64,
}

/// Sizes of a log, in segments.
///
/// The sizes of the entries that were on disk at the start are not known. They count as one small segment,
/// which is purged as a whole once enough newer entries follow.
#[derive(Debug, Default)]
pub struct LogSizes {
    segments: VecDeque<Segment>,
}

impl LogSizes {
    /// The sizes of a log that was opened with the entries `first ..= last`.
    pub fn recovered(first: u64, last: u64) -> Self {
        Self { segments: VecDeque::from([Segment { first, last, bytes: SEGMENT_BYTES }]) }
    }

    /// Adds the entry `index`.
    pub fn push(&mut self, index: u64, bytes: usize) {
        let bytes = bytes as u64;
        match self.segments.back_mut() {
            Some(last) if last.bytes < SEGMENT_BYTES => {
                last.last = index;
                last.bytes += bytes;
            }
            _ => self.segments.push_back(Segment { first: index, last: index, bytes }),
        }
    }

    /// Removes every entry from `index` on.
    pub fn truncate_from(&mut self, index: u64) {
        while self.segments.back().is_some_and(|s| s.first >= index) {
            self.segments.pop_back();
        }
        if let Some(last) = self.segments.back_mut() {
            last.last = last.last.min(index.saturating_sub(1));
        }
    }

    /// Removes every entry below `index`.
    pub fn purge_below(&mut self, index: u64) {
        while self.segments.front().is_some_and(|s| s.last < index) {
            self.segments.pop_front();
        }
        if let Some(first) = self.segments.front_mut() {
            first.first = first.first.max(index);
        }
    }

    /// The last index that is followed by at least `keep_bytes`.
    pub fn index_before(&self, keep_bytes: u64) -> Option<u64> {
        let mut after = 0;
        for segment in self.segments.iter().rev() {
            if after >= keep_bytes {
                return Some(segment.last);
            }
            after += segment.bytes;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_least_the_requested_bytes_are_kept() {
        let mut sizes = LogSizes::recovered(1, 100);
        for index in 101..=110 {
            sizes.push(index, SEGMENT_BYTES as usize);
        }
        assert_eq!(sizes.index_before(0), Some(110));
        assert_eq!(sizes.index_before(3 * SEGMENT_BYTES), Some(107));
        assert_eq!(sizes.index_before(10 * SEGMENT_BYTES), Some(100));
        assert_eq!(sizes.index_before(11 * SEGMENT_BYTES), None);
        sizes.purge_below(108);
        sizes.truncate_from(110);
        assert_eq!(sizes.index_before(0), Some(109));
        assert_eq!(sizes.index_before(2 * SEGMENT_BYTES), None);
    }
}
