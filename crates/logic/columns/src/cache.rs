//! The chunks of one replica. Its lock is held only for moments, because apply waits for it.

use crate::budget::{ABANDONED_TICKS, CacheBudget, HoldsUnread, IDLE_TICKS};
use crate::chunk::{BaseRows, Chunk};
use crate::demand::{Demand, Want};
use crate::tail::{Tail, TailChange};
use isotherm_plan::batch::Field;
use isotherm_types::{Fault, Key, KeyRange, RowChange, Timestamp};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

/// A read builds no chunks once the changes since its snapshot have this [weight](Tail::weight).
const WATCHED_MAX: usize = 16_384;
/// Most chunks that a read takes with one lock and one search.
const FOUND_MAX: usize = 32;
/// Most tables that are remembered as dense.
const DENSE_MAX: usize = 32;

/// The cached columns of a replica. They are no part of its replicated state.
#[derive(Default)]
pub struct ColumnCache(Mutex<State>);

#[derive(Default)]
struct State {
    /// Disjoint chunks, by their first key.
    chunks: BTreeMap<Key, Chunk>,
    /// The watches of running reads, by the number of their ticket. All end whenever rows change in another way than by
    /// apply.
    watches: BTreeMap<u64, Watch>,
    tickets: u64,
    demand: Demand,
    /// The tables that a sample has shown to be dense, each with the depth of its span and the tick of that sample.
    dense: VecDeque<(Key, usize, u64)>,
}

/// Collects the changes that the snapshot of a read may lack, for the tails of the chunks that the read builds.
struct Watch {
    /// The span of the read, extended to the ends of the chunks that it cuts.
    span: KeyRange,
    budget: Arc<CacheBudget>,
    /// `None` after too many changes, or if there is no memory for a chunk.
    changes: Option<Tail>,
}

/// Lets one read use chunks and add some.
pub struct ReadTicket {
    pub(crate) cache: Arc<ColumnCache>,
    number: u64,
    pub(crate) budget: Arc<CacheBudget>,
}

/// What the cache has at the start of a span.
pub(crate) enum CacheLookup {
    /// At least one chunk. Each begins where the previous one ends.
    Chunks(Vec<Chunk>),
    Gap {
        span: KeyRange,
        has_neighbour: bool,
    },
}

/// Whether an injected fault makes the chunk miss this change. Only negative controls use it.
fn misses(chunk: &Chunk, change: &RowChange) -> bool {
    match chunk.base.budget().fault {
        Some(Fault::ColumnsMissChanges) => change.ts.physical_ms().is_multiple_of(8),
        Some(Fault::ColumnsMissLateChanges) => change.ts < chunk.newest(),
        _ => false,
    }
}

impl State {
    fn overlapping<'a>(
        &'a self,
        span: &'a KeyRange,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<BaseRows>> {
        self.chunks_in(span).map(|chunk| &chunk.base)
    }

    fn chunks_in<'a>(&'a self, span: &'a KeyRange) -> impl DoubleEndedIterator<Item = &'a Chunk> {
        let first = self
            .chunks
            .range::<Key, _>(..=span.start())
            .next_back()
            .filter(|(_, chunk)| chunk.base.span.is_before_end(span.start()))
            .map_or(span.start(), |(start, _)| start);
        let end = if span.end().is_empty() { Unbounded } else { Excluded(span.end()) };
        self.chunks.range::<Key, _>((Included(first), end)).map(|(_, chunk)| chunk)
    }

    fn chunk_of(&mut self, key: &Key) -> Option<&mut Chunk> {
        let (_, chunk) = self.chunks.range_mut::<Key, _>(..=key).next_back()?;
        chunk.base.span.is_before_end(key).then_some(chunk)
    }

    fn insert(&mut self, base: Arc<BaseRows>, changes: &Tail) {
        let tail: Tail =
            changes.changes().iter().filter(|change| base.span.contains(change.key())).collect();
        if tail.weight() < base.tail_max() {
            self.chunks.insert(base.span.start().clone(), Chunk { base, tail });
        }
    }

    fn apply(&mut self, change: &RowChange) {
        let mut copy = None;
        let mut append = |tail: &mut Tail, budget: &Arc<CacheBudget>, max: usize| {
            let copy = copy.get_or_insert_with(|| TailChange::copy(change, budget)).clone();
            copy.map(|copy| tail.push(copy)).is_some() && tail.weight() < max
        };
        for watch in self.watches.values_mut().filter(|watch| watch.span.contains(&change.key)) {
            watch.changes.take_if(|tail| !append(tail, &watch.budget, WATCHED_MAX));
        }
        if let Some(Chunk { base, tail }) =
            self.chunk_of(&change.key).filter(|chunk| !misses(chunk, change))
            && !append(tail, base.budget(), base.tail_max())
        {
            let start = base.span.start().clone();
            self.chunks.remove(&start);
        }
    }
}

impl ColumnCache {
    /// Whether the cache has no chunk and no watch, so that apply need not pass it any changes.
    pub fn is_empty(&self) -> bool {
        let state = self.0.lock();
        state.chunks.is_empty() && state.watches.values().all(|watch| watch.changes.is_none())
    }

    /// Whether the chunks that queries still use have at least `least` rows.
    pub fn has_used_rows(&self, least: usize) -> bool {
        let mut rows = 0;
        self.0
            .lock()
            .chunks
            .values()
            .filter(|chunk| chunk.base.unused_ticks() < ABANDONED_TICKS)
            .any(|chunk| {
                rows += chunk.base.segment.rows();
                rows >= least
            })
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
        let demand = self.0.lock().demand.clone();
        let mut state = owner.0.lock();
        state.chunks.append(&mut taken);
        state
            .demand
            .inherit(demand, &KeyRange::new(start.clone(), Key::new()).expect("it has no end"));
    }

    /// The fields that queries have read in `span`, here or on the leader. The most recent come first.
    pub fn wants(&self, span: &KeyRange, budget: &CacheBudget) -> Vec<Want> {
        let demand = &mut self.0.lock().demand;
        demand.advance(budget.now());
        demand.within(span)
    }

    /// Records a query that ran `idle_hours` ago. Fields that cannot be stored are left out.
    pub fn want(&self, span: &KeyRange, fields: &[Field], idle_hours: u32, budget: &CacheBudget) {
        let demand = &mut self.0.lock().demand;
        demand.advance(budget.now());
        demand.note(span, fields, idle_hours);
    }

    /// Whether a sample of the last minute has shown that a table with this shape is dense in spans of this depth.
    pub(crate) fn is_dense(&self, (shape, depth): (&Key, usize), budget: &CacheBudget) -> bool {
        let (dense, now) = (&self.0.lock().dense, budget.now());
        dense.iter().any(|own| (&own.0, own.1) == (shape, depth) && now < own.2 + IDLE_TICKS)
    }

    pub(crate) fn note_dense(&self, (shape, depth): (&Key, usize), budget: &CacheBudget) {
        let dense = &mut self.0.lock().dense;
        dense.truncate(DENSE_MAX - 1);
        // Copied, because the shape can share the buffer of a request.
        dense.push_front((Key::copy_from_slice(shape), depth, budget.now()));
    }

    fn take_from(&self, start: &Key) -> BTreeMap<Key, Chunk> {
        let mut state = self.0.lock();
        state.watches.clear();
        let taken = state.chunks.split_off(start);
        if state.chunk_of(start).is_some() {
            state.chunks.pop_last();
        }
        taken
    }

    /// Drops the chunks that have served no read for a minute.
    pub fn drop_idle(&self) {
        self.drop_if(|chunk| chunk.base.unused_ticks() >= IDLE_TICKS);
    }

    /// Drops each column that no query has read lately, and the chunks of which no column was read.
    pub fn drop_idle_columns(&self, budget: &CacheBudget) {
        self.keep_columns_read_since(budget.idle_before());
    }

    pub(crate) fn keep_columns_read_since(&self, tick: u64) {
        let starts: Vec<Key> = self
            .0
            .lock()
            .chunks
            .iter()
            .filter(|(_, chunk)| !chunk.base.usage.are_all_read_since(tick))
            .map(|(start, _)| start.clone())
            .collect();
        for start in starts {
            let mut state = self.0.lock();
            let Some(old) = state.chunks.remove(&start) else { continue };
            if let Some(base) = old.base.with_columns_read_since(tick) {
                state.chunks.insert(start, Chunk { base, tail: old.tail });
            }
            // Apply need not wait until the columns are freed.
            drop(state);
        }
    }

    /// Drops the chunks that are written but have served no read for a long time, so that writers stop paying for them.
    pub fn drop_abandoned(&self) {
        self.drop_if(|chunk| {
            chunk.tail.weight() > 0 && chunk.base.unused_ticks() >= ABANDONED_TICKS
        });
    }

    fn drop_if(&self, is_dropped: impl Fn(&Chunk) -> bool) {
        // Freed after the lock is released.
        let _dropped: Vec<_> =
            self.0.lock().chunks.extract_if(.., |_, chunk| is_dropped(chunk)).collect();
    }

    /// One of the chunks, chosen by a random number.
    pub fn any_chunk(&self, random: usize) -> Option<Chunk> {
        let state = self.0.lock();
        state.chunks.values().nth(random.checked_rem(state.chunks.len())?).cloned()
    }

    /// Whether a read of `fields` at `at`, with this number of `expressions`, can use a chunk at `key`.
    pub fn serves(
        &self,
        key: &Key,
        (fields, expressions): (&[Field], usize),
        at: Timestamp,
    ) -> bool {
        let base = self.0.lock().chunk_of(key).map(|chunk| chunk.base.clone());
        base.filter(|base| base.valid_from <= at)
            .and_then(|base| {
                Some(base.segment.batch(&base.segment.positions(fields)?, at, None, &[]))
            })
            .is_some_and(|batch| batch.suits(expressions))
    }

    /// Keys that divide `span` into at most `parts` parts of at least `chunks_min` chunks. `None` if a read of `fields` at `at`
    /// will mostly scan.
    pub fn cuts(
        &self,
        span: &KeyRange,
        (fields, at): (&[Field], Timestamp),
        parts: usize,
        chunks_min: usize,
    ) -> Option<Vec<Key>> {
        let state = self.0.lock();
        let bases: Vec<&Arc<BaseRows>> = state.overlapping(span).collect();
        // The middle chunk stands for all, because they were mostly built by the same read.
        bases
            .get(bases.len() / 2)
            .filter(|base| base.valid_from <= at)?
            .segment
            .positions(fields)?;
        let all: Vec<&KeyRange> = bases.iter().map(|base| &base.span).collect();
        let gaps = all.windows(2).filter(|pair| pair[0].end() != pair[1].start()).count();
        KeyRange::new(all.first()?.start().clone(), all.last()?.end().clone())
            .ok()
            .filter(|cached| cached.covers(span) && gaps <= all.len() / chunks_min)?;
        let parts = parts.min(all.len() / chunks_min);
        Some((1..parts).map(|part| all[all.len() * part / parts].start().clone()).collect())
    }

    /// Begins a read of `span`. Its snapshot must be taken afterwards, and contain every apply that has found the cache empty.
    pub fn ticket(self: &Arc<Self>, span: &KeyRange, budget: &Arc<CacheBudget>) -> ReadTicket {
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
                span: watched,
                budget: budget.clone(),
                changes: budget.may_have_capacity().then(Tail::default),
            },
        );
        ReadTicket { cache: self.clone(), number, budget: budget.clone() }
    }
}

impl HoldsUnread for ColumnCache {
    fn drop_unread(&self) {
        self.keep_columns_read_since(0);
    }
}

impl ReadTicket {
    /// Finds the chunks or the gap at the start of `span`. A chunk may be younger than the ticket: it still has every change
    /// that the snapshot has.
    ///
    /// Apply has to copy a tail that a read holds, so chunks with tails are not taken in advance, unless the read
    /// `is_skipping`.
    pub(crate) fn find(&self, span: &KeyRange, is_skipping: bool) -> CacheLookup {
        let state = self.cache.0.lock();
        if !state.watches.contains_key(&self.number) {
            return CacheLookup::Gap { span: span.clone(), has_neighbour: false };
        }
        let mut chunks = state.chunks_in(span);
        if let Some(first) = chunks.next().filter(|first| first.base.span.start() <= span.start()) {
            let mut end = first.base.span.end();
            let further = chunks.take(FOUND_MAX - 1).take_while(|next| {
                (is_skipping || next.tail.changes().is_empty())
                    && std::mem::replace(&mut end, next.base.span.end()) == next.base.span.start()
            });
            return CacheLookup::Chunks([first].into_iter().chain(further).cloned().collect());
        }
        let before = state
            .chunks
            .range::<Key, _>(..span.start())
            .next_back()
            .map(|(_, chunk)| chunk.base.span.end());
        let next = state.overlapping(span).next().map(|base| base.span.start());
        let gap = KeyRange::new(span.start().clone(), next.unwrap_or(span.end()).clone())
            .expect("no chunk has the start");
        CacheLookup::Gap {
            span: gap,
            has_neighbour: next.is_some() || before == Some(span.start()),
        }
    }

    /// Whether the ticket has collected all changes that a new chunk of `span` needs.
    pub(crate) fn watches(&self, span: &KeyRange) -> bool {
        let state = self.cache.0.lock();
        let watch = state.watches.get(&self.number);
        watch.is_some_and(|watch| watch.changes.is_some() && watch.span.covers(span))
    }

    /// Adds a base from the read's snapshot, in place of the chunks that it covers. It is not added if it would cut a chunk.
    pub(crate) fn add(&self, base: Arc<BaseRows>) {
        let has_unread = !base.usage.are_all_read_since(0);
        let mut state = self.cache.0.lock();
        let replaced: Vec<Arc<BaseRows>> = state.overlapping(&base.span).cloned().collect();
        let watch = state.watches.get(&self.number).filter(|watch| watch.span.covers(&base.span));
        if let Some(changes) = watch.and_then(|watch| watch.changes.clone())
            && replaced.iter().all(|old| base.span.covers(&old.span))
        {
            replaced.iter().for_each(|old| drop(state.chunks.remove(old.span.start())));
            state.insert(base, &changes);
            drop(state);
            if has_unread {
                self.budget.note_unread(Arc::<ColumnCache>::downgrade(&self.cache));
            }
        }
    }

    pub(crate) fn remove(&self, start: &Key) {
        let _chunk = self.cache.0.lock().chunks.remove(start);
    }

    /// Merges the changes up to `until` into a chunk. Without memory for that, the chunk is dropped.
    pub(crate) fn merge(&self, chunk: &Chunk, until: Timestamp) {
        let (bases, start) = (chunk.merged(until).unwrap_or_default(), chunk.base.span.start());
        let mut state = self.cache.0.lock();
        let Some(current) =
            state.chunks.get(start).filter(|current| Arc::ptr_eq(&current.base, &chunk.base))
        else {
            return;
        };
        // Changes that have arrived during the merge stay in the tail, whatever their timestamps.
        let (seen, arrived) = current.tail.changes().split_at(chunk.tail.changes().len());
        let left = seen.iter().filter(|change| change.ts > until).chain(arrived).collect();
        state.chunks.remove(start);
        bases.into_iter().for_each(|base| state.insert(base, &left));
    }
}

impl Drop for ReadTicket {
    fn drop(&mut self) {
        let _watch = self.cache.0.lock().watches.remove(&self.number);
    }
}
