//! Invariants that are checked after each entry that any replica applies.

use crate::journal;
use crate::network::{HostId, STRAY_NODE, current};
use anyhow::ensure;
use isotherm_rangestore::{AppliedEntry, observe_applied_entries};
use isotherm_types::{Key, KeyRange, RangeId, Timestamp};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};

thread_local! {
    /// Entries that were applied since the last check. All hosts run on one thread.
    static UNCHECKED: RefCell<Vec<AppliedEntry>> = const { RefCell::new(Vec::new()) };
    /// The keys of which each host has applied a write.
    static APPLIED: RefCell<BTreeSet<(HostId, Key)>> = const { RefCell::new(BTreeSet::new()) };
    static HIGHEST_RANGE: Cell<RangeId> = const { Cell::new(RangeId(0)) };
}

/// Whether a replica on `host` has applied a write of `key`.
pub fn has_applied(host: HostId, key: &Key) -> bool {
    APPLIED.with_borrow(|applied| applied.contains(&(host, key.clone())))
}

/// The highest id of a range that has applied an entry.
pub fn highest_range() -> RangeId {
    HIGHEST_RANGE.get()
}

/// The state of the cluster that follows from all entries, each as of the first replica that applied it.
#[derive(Default)]
pub struct Invariants {
    logs: BTreeMap<RangeId, BTreeMap<u64, AppliedEntry>>,
    spans: BTreeMap<RangeId, KeyRange>,
    absorbed: BTreeSet<RangeId>,
    /// Ranges that a recovery has ended.
    replaced: BTreeSet<RangeId>,
    /// Whether the spans have covered all keys once. At the start, some ranges have applied nothing yet.
    is_complete: bool,
    /// Timestamp of the last entry with each key, in whichever range.
    written: BTreeMap<Key, Timestamp>,
}

impl Invariants {
    /// Begins to observe all replicas of this process.
    pub fn observe() -> Self {
        observe_applied_entries(|mut entry| {
            if !journal::is_on() {
                // They would keep all values of the life in memory.
                entry.writes = Vec::new();
            }
            // Another cluster has other ranges under the same ids.
            if current() != STRAY_NODE {
                let keys = entry.keys.iter().map(|key| (current(), key.clone()));
                APPLIED.with_borrow_mut(|applied| applied.extend(keys));
                HIGHEST_RANGE.set(highest_range().max(entry.descriptor.id));
                UNCHECKED.with_borrow_mut(|entries| entries.push(entry));
            }
        });
        Self::default()
    }

    /// Checks the entries that were applied since the last call.
    pub fn check(&mut self) -> anyhow::Result<()> {
        UNCHECKED.take().into_iter().try_for_each(|entry| self.add(entry))
    }

    /// Expects new ranges for `spans`. Further entries of the old ones are not checked: a survivor applies the tail of its
    /// log, which can differ from what the lost nodes have committed.
    pub fn replace(&mut self, spans: &[KeyRange]) {
        let old = self.spans.iter().filter(|(_, own)| spans.iter().any(|span| span.overlaps(own)));
        self.replaced.extend(old.map(|(range, _)| *range));
        // A survivor may have missed a merge.
        self.replaced.extend(&self.absorbed);
        self.spans.retain(|range, _| !self.replaced.contains(range));
        self.is_complete = false;
    }

    /// Fails unless entries of all ranges were seen: the checks would have checked nothing.
    pub fn finish(&self) -> anyhow::Result<()> {
        ensure!(
            self.is_complete && !self.written.is_empty(),
            "entries were not observed, or their spans do not have each key once: {:?}",
            self.spans
        );
        Ok(())
    }

    fn add(&mut self, entry: AppliedEntry) -> anyhow::Result<()> {
        let range = entry.descriptor.id;
        if self.replaced.contains(&range) {
            return Ok(());
        }
        let log = self.logs.entry(range).or_default();
        if let Some(first) = log.get(&entry.index) {
            ensure!(*first == entry, "replicas differ at one entry: {first:?} and {entry:?}");
            return Ok(());
        }
        if let Some((_, last)) = log.last_key_value() {
            ensure!(entry.index == last.index + 1, "{entry:?} does not follow {last:?}");
            // Within a term, openraft lets a candidate with a higher id succeed the leader.
            let is_current = entry.leadership >= last.leadership;
            ensure!(is_current, "a deposed leader has committed {entry:?} after {last:?}");
        }
        log.insert(entry.index, entry.clone());
        self.check_writes(&entry)?;
        journal::add(&entry)?;
        self.check_ids(&entry)?;
        self.check_spans(entry)
    }

    /// A split gives its children ids that no range has had.
    fn check_ids(&self, entry: &AppliedEntry) -> anyhow::Result<()> {
        for child in &entry.children {
            let is_used = self.spans.contains_key(&child.id)
                || self.absorbed.contains(&child.id)
                || self.replaced.contains(&child.id);
            ensure!(!is_used, "the id {} names two ranges after {entry:?}", child.id);
        }
        Ok(())
    }

    /// Only the range that owns a key writes it, and a new owner continues above the timestamps of the last one.
    /// This holds for entries, steps included. A step can write rows below its entry, so the replay checks their timestamps.
    fn check_writes(&mut self, entry: &AppliedEntry) -> anyhow::Result<()> {
        let range = &entry.descriptor;
        for key in &entry.keys {
            let is_owned = range.span.contains(key) && !self.absorbed.contains(&range.id);
            ensure!(is_owned, "a range has written a key of another one: {entry:?}");
            let before = self.written.insert(key.clone(), entry.ts);
            ensure!(before <= Some(entry.ts), "{key:?} was written at {before:?} before {entry:?}");
        }
        Ok(())
    }

    /// Each key is in the span of exactly one range.
    fn check_spans(&mut self, entry: AppliedEntry) -> anyhow::Result<()> {
        let changed = entry.children.iter().chain([&*entry.descriptor]);
        self.spans.extend(changed.map(|range| (range.id, range.span.clone())));
        self.absorbed.extend(entry.absorbed);
        self.spans.retain(|range, _| !self.absorbed.contains(range));
        let mut spans: Vec<_> = self.spans.values().collect();
        spans.sort_by_key(|span| span.start());
        let all = KeyRange::all();
        let is_tiled = spans.first().is_some_and(|first| first.start() == all.start())
            && spans
                .windows(2)
                .all(|pair| pair[0].end() == pair[1].start() && !pair[0].overlaps(pair[1]))
            && spans.last().is_some_and(|last| last.end() == all.end());
        ensure!(is_tiled || !self.is_complete, "spans overlap or have a gap: {:?}", self.spans);
        self.is_complete = is_tiled;
        Ok(())
    }
}
