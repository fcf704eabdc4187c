//! The chunks of one replica. Its lock is held only for moments, because apply waits for it.

use crate::budget::{Budget, IDLE_TICKS};
use crate::chunk::{Base, Chunk};
use crate::tail::{Change, Tail};
use isotherm_types::{Fault, Key, KeyRange, RowChange, Timestamp};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

/// A read builds no chunks once the changes since its snapshot have this [weight](Tail::weight).
const WATCHED_MAX: usize = 16_384;

/// The cached columns of a replica. They are no part of its replicated state.
#[derive(Default)]
pub struct ColumnCache(Mutex<State>);

#[derive(Default)]
struct State {
    /// Disjoint, by their first key.
    slots: BTreeMap<Key, Slot>,
    /// By the number of their ticket. They end whenever rows change in another way than by apply.
    watches: BTreeMap<u64, Watch>,
    tickets: u64,
}

struct Slot {
    chunk: Chunk,
    /// The tick of the last read.
    used_at: u64,
}

/// Collects what the snapshot of a read may lack, for the tails of the chunks that it builds.
struct Watch {
    span: KeyRange,
    budget: Arc<Budget>,
    /// `None` after too many, or if there is no room for a chunk.
    changes: Option<Tail>,
}

/// Lets one read use chunks and add some.
pub struct Ticket {
    cache: Arc<ColumnCache>,
    number: u64,
    pub(crate) budget: Arc<Budget>,
    /// The span of the read, and the rest of the chunks that it cuts.
    pub(crate) watched: KeyRange,
}

/// What the cache has at the start of a span.
pub(crate) enum Found {
    Chunk(Chunk),
    Gap { span: KeyRange, has_neighbour: bool },
}

impl Slot {
    /// Only for negative controls.
    fn misses(&self, change: &RowChange) -> bool {
        match self.chunk.base.budget().fault {
            Some(Fault::ColumnsMissChanges) => change.ts.physical_ms().is_multiple_of(8),
            Some(Fault::ColumnsMissLateChanges) => change.ts < self.chunk.newest(),
            _ => false,
        }
    }
}

impl State {
    fn overlapping<'a>(
        &'a self,
        span: &'a KeyRange,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<Base>> {
        let first = self
            .slots
            .range::<Key, _>(..=span.start())
            .next_back()
            .map_or(span.start(), |(start, _)| start);
        let end = if span.end().is_empty() { Unbounded } else { Excluded(span.end()) };
        self.slots
            .range::<Key, _>((Included(first), end))
            .map(|(_, slot)| &slot.chunk.base)
            .filter(|base| base.span.overlaps(span))
    }

    fn slot_of(&mut self, key: &Key) -> Option<&mut Slot> {
        let (_, slot) = self.slots.range_mut::<Key, _>(..=key).next_back()?;
        slot.chunk.base.span.is_before_end(key).then_some(slot)
    }

    fn insert(&mut self, base: Arc<Base>, changes: &Tail) {
        let tail: Tail =
            changes.changes().iter().filter(|change| base.span.contains(change.key())).collect();
        if tail.weight() < base.tail_max() {
            self.slots.insert(
                base.span.start().clone(),
                Slot { used_at: base.budget().now(), chunk: Chunk { base, tail } },
            );
        }
    }

    fn apply(&mut self, change: &RowChange) {
        let mut copy = None;
        let mut append = |tail: &mut Tail, budget: &Arc<Budget>, max: usize| {
            let copy = copy.get_or_insert_with(|| Change::copy(change, budget)).clone();
            copy.map(|copy| tail.push(copy)).is_some() && tail.weight() < max
        };
        for watch in self.watches.values_mut().filter(|watch| watch.span.contains(&change.key)) {
            watch.changes.take_if(|tail| !append(tail, &watch.budget, WATCHED_MAX));
        }
        if let Some(Slot { chunk: Chunk { base, tail }, .. }) =
            self.slot_of(&change.key).filter(|slot| !slot.misses(change))
            && !append(tail, base.budget(), base.tail_max())
        {
            let start = base.span.start().clone();
            self.slots.remove(&start);
        }
    }
}

impl ColumnCache {
    /// Whether it needs no changes.
    pub fn is_empty(&self) -> bool {
        let state = self.0.lock();
        state.slots.is_empty() && state.watches.values().all(|watch| watch.changes.is_none())
    }

    /// Takes the changes of applied entries, before any read can see them in the rows.
    pub fn apply(&self, changes: &[RowChange]) {
        let mut state = self.0.lock();
        changes.iter().for_each(|change| state.apply(change));
    }

    /// Drops all chunks, and keeps running reads from using or adding any.
    pub fn clear(&self) {
        drop(self.take_from(&Key::new()));
    }

    /// Gives the chunks from `start` on to the replica that owns these keys after a split or a merge.
    pub fn hand_over(&self, start: &Key, owner: &Self) {
        let mut taken = self.take_from(start);
        drop(owner.take_from(start));
        owner.0.lock().slots.append(&mut taken);
    }

    fn take_from(&self, start: &Key) -> BTreeMap<Key, Slot> {
        let mut state = self.0.lock();
        state.watches.clear();
        let taken = state.slots.split_off(start);
        if state.slot_of(start).is_some() {
            state.slots.pop_last();
        }
        taken
    }

    /// Drops the chunks that were not read for a minute.
    pub fn drop_idle(&self, budget: &Budget) {
        // Freed after the lock is released.
        let _idle: Vec<_> = self
            .0
            .lock()
            .slots
            .extract_if(.., |_, slot| slot.used_at + IDLE_TICKS <= budget.now())
            .collect();
    }

    /// One of the chunks, chosen by a random number.
    pub fn any_chunk(&self, random: usize) -> Option<Chunk> {
        let state = self.0.lock();
        state
            .slots
            .values()
            .nth(random.checked_rem(state.slots.len())?)
            .map(|slot| slot.chunk.clone())
    }

    /// Keys that divide `span` into at most `parts` parts of at least `chunks_min` chunks. `None` unless it is cached, but for few gaps.
    pub fn cuts(&self, span: &KeyRange, parts: usize, chunks_min: usize) -> Option<Vec<Key>> {
        let state = self.0.lock();
        let all: Vec<&KeyRange> = state.overlapping(span).map(|base| &base.span).collect();
        let gaps = all.windows(2).filter(|pair| pair[0].end() != pair[1].start()).count();
        KeyRange::new(all.first()?.start().clone(), all.last()?.end().clone())
            .ok()
            .filter(|cached| cached.covers(span) && gaps <= all.len() / chunks_min)?;
        let parts = parts.min(all.len() / chunks_min);
        Some((1..parts).map(|part| all[all.len() * part / parts].start().clone()).collect())
    }

    /// Begins a read of `span`. Its snapshot must be taken afterwards, and contain every apply that has found the cache empty.
    pub fn ticket(self: &Arc<Self>, span: &KeyRange, budget: &Arc<Budget>) -> Ticket {
        let mut state = self.0.lock();
        let start = state
            .overlapping(span)
            .next()
            .map_or(span.start(), |base| base.span.start().min(span.start()));
        let last = state.overlapping(span).next_back().map_or(span.end(), |base| base.span.end());
        let end = std::cmp::max_by_key(last, span.end(), |end| (end.is_empty(), *end));
        let watched = KeyRange::new(start.clone(), end.clone()).expect("it covers a span");
        state.tickets += 1;
        let number = state.tickets;
        state.watches.insert(
            number,
            Watch {
                span: watched.clone(),
                budget: budget.clone(),
                changes: (!budget.is_full()).then(Tail::default),
            },
        );
        Ticket { cache: self.clone(), number, budget: budget.clone(), watched }
    }
}

impl Ticket {
    /// A chunk may be younger than the ticket: it still has every change that the snapshot has.
    pub(crate) fn find(&self, span: &KeyRange) -> Found {
        let mut state = self.cache.0.lock();
        if !state.watches.contains_key(&self.number) {
            return Found::Gap { span: span.clone(), has_neighbour: false };
        }
        if let Some(slot) = state.slot_of(span.start()) {
            slot.used_at = self.budget.now();
            return Found::Chunk(slot.chunk.clone());
        }
        let before = state
            .slots
            .range::<Key, _>(..span.start())
            .next_back()
            .map(|(_, slot)| slot.chunk.base.span.end());
        let next = state.overlapping(span).next().map(|base| base.span.start());
        let gap = KeyRange::new(span.start().clone(), next.unwrap_or(span.end()).clone())
            .expect("no chunk has the start");
        Found::Gap { span: gap, has_neighbour: next.is_some() || before == Some(span.start()) }
    }

    /// Adds a base of the read's snapshot, in place of the chunks that it covers. It yields to those that it would cut.
    pub(crate) fn add(&self, base: Arc<Base>) {
        let mut state = self.cache.0.lock();
        let replaced: Vec<Arc<Base>> = state.overlapping(&base.span).cloned().collect();
        let watch = state.watches.get(&self.number).filter(|watch| watch.span.covers(&base.span));
        if let Some(changes) = watch.and_then(|watch| watch.changes.clone())
            && replaced.iter().all(|old| base.span.covers(&old.span))
        {
            replaced.iter().for_each(|old| drop(state.slots.remove(old.span.start())));
            state.insert(base, &changes);
        }
    }

    pub(crate) fn remove(&self, start: &Key) {
        let _slot = self.cache.0.lock().slots.remove(start);
    }

    /// Merges the changes up to `until` into a chunk. Without memory for that, the chunk is dropped.
    pub(crate) fn merge(&self, chunk: &Chunk, until: Timestamp) {
        let (bases, start) = (chunk.merged(until).unwrap_or_default(), chunk.base.span.start());
        let mut state = self.cache.0.lock();
        let Some(slot) =
            state.slots.get(start).filter(|slot| Arc::ptr_eq(&slot.chunk.base, &chunk.base))
        else {
            return;
        };
        // What has arrived during the merge stays, whatever its timestamp.
        let (seen, arrived) = slot.chunk.tail.changes().split_at(chunk.tail.changes().len());
        let left = seen.iter().filter(|change| change.ts > until).chain(arrived).collect();
        state.slots.remove(start);
        bases.into_iter().for_each(|base| state.insert(base, &left));
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let _watch = self.cache.0.lock().watches.remove(&self.number);
    }
}
