//! Divides changes into messages.

use super::types::{Change, Changes};
use isotherm_types::Timestamp;
use std::collections::VecDeque;

/// Changes that were read, in the order in which they are returned.
pub(super) struct Ready {
    pub changes: VecDeque<Change>,
    /// What the last of them resolves, if anything.
    pub resolves: Option<Timestamp>,
    pub source: Source,
    /// Whether a message has had some changes of the timestamp of the next one.
    pub is_within_timestamp: bool,
}

/// Where changes come from, and so how they are read again.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Source {
    Snapshot,
    /// All changes of their timestamps, in the order of those.
    ByTime,
    /// Changes above `after` and up to `until`, in the order of their keys.
    ByKey {
        after: Timestamp,
        until: Timestamp,
    },
}

impl Ready {
    /// The next message, of about `bytes_max`. It ends between two timestamps if it can, so that it resolves one.
    pub fn take(&mut self, bytes_max: usize) -> Changes {
        let mut bytes = 0;
        let fits = |change: &&Change| {
            let has_capacity = bytes < bytes_max;
            bytes += change.size_bytes();
            has_capacity
        };
        let (mut count, mut resolved) = (self.changes.iter().take_while(fits).count(), None);
        match self.changes.get(count) {
            None => resolved = self.resolves,
            Some(next) if self.source == Source::ByTime => {
                let whole = self.changes.partition_point(|change| change.ts < next.ts);
                if whole > 0 {
                    (count, resolved) = (whole, Some(self.changes[whole - 1].ts));
                }
            }
            Some(_) => {}
        }
        self.is_within_timestamp = resolved.is_none();
        Changes {
            changes: self.changes.drain(..count).collect(),
            resolved,
            is_snapshot: self.source == Source::Snapshot,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ChangeKind;
    use isotherm_types::limits::CHANGE_PAGE_BYTES;

    /// The number of changes and the resolved timestamp of each message. Two changes fill one.
    fn messages(times: &[u64], is_by_time: bool) -> Vec<(usize, Option<u64>)> {
        let change = |ts: &u64| Change {
            key: vec![b'k'; CHANGE_PAGE_BYTES / 2].into(),
            ts: Timestamp(*ts),
            kind: ChangeKind::Delete,
            entry: None,
            previous: None,
        };
        let (changes, resolves) = (times.iter().map(change).collect(), Some(Timestamp(9)));
        let source = if is_by_time { Source::ByTime } else { Source::Snapshot };
        let mut ready = Ready { changes, resolves, source, is_within_timestamp: false };
        let taken = std::iter::from_fn(|| {
            (!ready.changes.is_empty()).then(|| ready.take(CHANGE_PAGE_BYTES))
        });
        taken.map(|taken| (taken.changes.len(), taken.resolved.map(Timestamp::get))).collect()
    }

    #[test]
    fn no_resolved_timestamp_divides_the_changes_of_one() {
        let times = [1, 2, 2, 2, 3, 4];
        assert_eq!(messages(&times, true), [(1, Some(1)), (2, None), (2, Some(3)), (1, Some(9))]);
        assert_eq!(messages(&times, false), [(2, None), (2, None), (2, Some(9))]);
    }
}
