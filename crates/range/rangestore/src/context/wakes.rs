//! The ranges that may have changed although they slept. A watch asks for them, instead of reading every sleeping range.
//!
//! A write needs the sleeping leader to wake, or a new leader. That needs a new vote of one of the replicas that have confirmed the
//! old one. Both are noted here before they take effect, so before the write gets its timestamp (ADR 0043).

use isotherm_types::RangeId;
use isotherm_types::limits::WAKES_MAX;
use parking_lot::Mutex;
use std::collections::VecDeque;

/// A place in the wakes of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WakePosition {
    /// Identifies the start of the store.
    pub boot: u64,
    /// The number of wakes since then.
    pub count: u64,
}

/// The latest wakes of a node.
pub struct Wakes(Mutex<(VecDeque<RangeId>, WakePosition)>);

impl Wakes {
    /// For the start of a store that `boot` identifies.
    pub fn new(boot: u64) -> Self {
        Self(Mutex::new((VecDeque::new(), WakePosition { boot, count: 0 })))
    }

    /// Notes that the replica of `range` stops sleeping as its leader, has a new vote, or is damaged.
    pub fn note(&self, range: RangeId) {
        let (ranges, end) = &mut *self.0.lock();
        if ranges.len() == WAKES_MAX {
            ranges.pop_front();
        }
        ranges.push_back(range);
        end.count += 1;
    }

    /// The current position, and the wakes after an earlier one. `None`: they are not all known.
    pub fn after(&self, after: Option<WakePosition>) -> (WakePosition, Option<Vec<RangeId>>) {
        let (ranges, end) = &*self.0.lock();
        let first = after.filter(|after| after.boot == end.boot).and_then(|after| {
            ranges.len().checked_sub(usize::try_from(end.count.checked_sub(after.count)?).ok()?)
        });
        (*end, first.map(|first| ranges.range(first..).copied().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_is_complete_only_within_one_start_and_its_memory() {
        let wakes = Wakes::new(7);
        let (begin, listed) = wakes.after(None);
        assert_eq!(listed, None);
        wakes.note(RangeId(1));
        let (next, listed) = wakes.after(Some(begin));
        assert_eq!(listed, Some(vec![RangeId(1)]));
        assert_eq!(wakes.after(Some(next)).1, Some(vec![]));
        assert_eq!(Wakes::new(8).after(Some(begin)).1, None);
        (0..WAKES_MAX).for_each(|_| wakes.note(RangeId(2)));
        assert_eq!(wakes.after(Some(next)).1, Some(vec![RangeId(2); WAKES_MAX]));
        assert_eq!(wakes.after(Some(begin)).1, None);
    }
}
