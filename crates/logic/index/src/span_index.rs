//! The index of one span.

use crate::answer::{Answer, span_of};
use crate::block_totals::BlockTotals;
use crate::build::Build;
use crate::change_ring::{Change, ChangeRing};
use crate::item_change::ItemChange;
use crate::leaf::Leaf;
use crate::limits::{
    GROUPS_MAX, LARGE_LEAF, LARGEST_LEAF, LEAVES_FEW, SAMPLE_ROWS_MAX, UNDONE_MAX, UNKNOWN_MAX,
};
use crate::no_answer::NoAnswer;
use crate::sample::Sample;
use fastrand::Rng;
use isotherm_aggregate::{AggregateError, LiveAggregate, LiveResults, Partial, Query, Undone};
use isotherm_types::{Fault, Key, KeyRange, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The aggregates of a span, in leaves, and the last changes.
///
/// Invariants:
/// * the leaves are the state after all changes. The state at an earlier timestamp follows from them and `changes`;
/// * a leaf keeps its number as long as the index keeps its own. Leaves are divided only by a split or another build.
#[derive(Debug)]
pub struct SpanIndex {
    /// Number of its build, or of the last split or merge.
    pub(crate) number: u64,
    query: Arc<Query>,
    span: KeyRange,
    leaves: Vec<Leaf>,
    /// Results of blocks of leaves; not used if rows are grouped.
    totals: BlockTotals,
    changes: ChangeRing,
    /// The highest `valid_from` of all leaves.
    valid_from: Timestamp,
    /// No row that the leaves or the changes know has a larger key.
    last_key: Key,
    /// Number of rows, without those of leaves that are cut.
    rows: u64,
    /// Rows that were inserted since the last build, split or merge, and rows at that time.
    inserted: u64,
    built: u64,
    /// Rows of a leaf at the build.
    leaf_rows: u64,
    /// Another build is due, because the leaves are too large or too numerous.
    is_build_due: bool,
    /// Leaves that are cut, or whose result was unknown to a reader.
    unknown: BTreeSet<usize>,
}

impl SpanIndex {
    /// The index over `leaves`, which have the state at the timestamp `at`. `last_key` is the last key with a row.
    pub(crate) fn new(
        build: &Build,
        leaves: Vec<Leaf>,
        leaf_rows: u64,
        last_key: Key,
        at: Timestamp,
    ) -> Self {
        let mut index = Self {
            number: build.number,
            query: build.definition.query().clone(),
            span: build.span.clone(),
            leaves,
            totals: BlockTotals::default(),
            changes: ChangeRing::new(at),
            valid_from: Timestamp::ZERO,
            rows: 0,
            last_key,
            inserted: 0,
            built: 0,
            leaf_rows,
            is_build_due: false,
            unknown: BTreeSet::new(),
        };
        index.adopt_leaves();
        index
    }

    /// Computes everything that follows from the leaves, after they were replaced.
    fn adopt_leaves(&mut self) {
        self.leaves.shrink_to_fit();
        self.totals = BlockTotals::default();
        self.rows = self.leaves.iter().map(Leaf::rows).sum();
        (self.built, self.inserted) = (self.rows, 0);
        self.valid_from = self.leaves.iter().map(|leaf| leaf.valid_from).max().unwrap_or_default();
        let is_cut = |leaf: &usize| self.leaves[*leaf].aggregate.is_none();
        self.unknown = (0..self.leaves.len()).filter(is_cut).collect();
    }

    /// Returns the index of the keys from `key` on, which is strictly inside of the span. The rows of the leaf with this
    /// key have to be read again, on both sides. `at` is the timestamp of the split.
    pub(crate) fn split_off(&mut self, key: &Key, at: Timestamp, fault: Option<Fault>) -> Self {
        let first = self.leaf_of(key);
        let mut leaves = self.leaves.split_off(first);
        let is_cut = leaves[0].start != *key;
        if is_cut {
            let whole = std::mem::replace(&mut leaves[0], Leaf::cut(key, at));
            self.leaves.push(Leaf::cut(&whole.start, at));
            if fault == Some(Fault::InheritCutLeaf) {
                leaves[0].aggregate = whole.aggregate;
            }
        }
        let mut right = Self {
            query: self.query.clone(),
            span: span_of(key, self.span.end()),
            leaves,
            totals: BlockTotals::default(),
            changes: self.changes.split_off(first, is_cut),
            last_key: self.last_key.clone(),
            unknown: BTreeSet::new(),
            ..*self
        };
        self.span = span_of(self.span.start(), key);
        self.last_key = key.min(&self.last_key).clone();
        self.adopt_leaves();
        right.adopt_leaves();
        right
    }

    /// Adds the index of the keys that follow.
    pub(crate) fn append(&mut self, right: Self) {
        self.changes.append(right.changes, self.leaves.len());
        self.leaves.extend(right.leaves);
        self.last_key = right.last_key.max(right.span.start().clone());
        self.span = span_of(self.span.start(), right.span.end());
        self.adopt_leaves();
        self.is_build_due |= right.is_build_due || self.has_too_many_leaves();
    }

    fn has_too_many_leaves(&self) -> bool {
        let leaves_max = match self.query.is_grouped() {
            true => 1,
            false => LEAVES_FEW + LARGE_LEAF * (self.rows / self.leaf_rows),
        };
        self.leaves.len() as u64 > leaves_max
    }

    /// Whether the index should be rebuilt, because its leaves are too large or too many.
    pub fn is_build_due(&self) -> bool {
        self.is_build_due
    }

    /// Whether there are more groups than an index may have.
    pub fn has_too_many_groups(&self) -> bool {
        self.query.is_grouped() && self.leaves.iter().any(|l| l.groups() > GROUPS_MAX)
    }

    /// Applies a change of a row inside of the span. Changes must arrive in the order in which they were applied to the
    /// rows. Their timestamps can fall from one row to the next.
    pub fn apply(&mut self, change: ItemChange) {
        let ItemChange { key, ts, old, new } = change;
        let leaf = self.leaf_for(&key, old.is_none());
        self.totals.forget(leaf);
        let Some(aggregate) = &mut self.leaves[leaf].aggregate else {
            // Its repair needs the change.
            return self.changes.push(Change { ts, leaf, old, new });
        };
        if let Some(old) = &old {
            aggregate.remove(old);
            self.rows -= 1;
        }
        if let Some(new) = &new {
            aggregate.add(new);
            self.rows += 1;
        }
        if old.is_none() {
            self.inserted += 1;
            let rows = aggregate.rows();
            let pays_off =
                rows > self.leaf_rows.saturating_mul(LARGE_LEAF) && self.inserted > self.built / 4;
            self.is_build_due |= !self.query.is_grouped()
                && (pays_off || rows > self.leaf_rows.saturating_mul(LARGEST_LEAF));
        }
        self.changes.push(Change { ts, leaf, old, new });
    }

    /// The number of the leaf that contains `key`.
    fn leaf_of(&self, key: &Key) -> usize {
        self.leaves.partition_point(|leaf| leaf.start <= *key).saturating_sub(1)
    }

    /// The number of the leaf for a change of `key`. A key after all others starts a new leaf if the last one is full,
    /// so that rows that are inserted in the order of their keys fill one leaf after the other.
    fn leaf_for(&mut self, key: &Key, is_new: bool) -> usize {
        let at = self.leaf_of(key);
        if !is_new || at + 1 < self.leaves.len() || *key <= self.last_key {
            return at;
        }
        self.last_key = Key::copy_from_slice(key);
        if self.query.is_grouped() || self.leaves[at].rows() < self.leaf_rows {
            return at;
        }
        if self.leaves.len() == self.leaves.capacity() {
            // Doubling the capacity would double the memory of the index.
            self.leaves.reserve_exact(1 + self.leaves.len() / 32);
        }
        self.leaves.push(Leaf::new(key, &self.query));
        // If rows are deleted at the start meanwhile, as in a queue, leaves without rows are left there.
        self.is_build_due |= self.has_too_many_leaves();
        at + 1
    }

    /// The state of `span` at the timestamp `at`, as far as it is known. The index must have what `query` needs, and all
    /// changes up to `at` must have been applied.
    pub fn read(
        &mut self,
        span: &KeyRange,
        at: Timestamp,
        query: &Query,
    ) -> Result<Result<Answer, NoAnswer>, AggregateError> {
        let is_too_large = |leaf: &Leaf| leaf.groups() > query.groups_max();
        if !self.span.covers(span) {
            return Ok(Err(NoAnswer::NoIndex));
        }
        if at < self.changes.since() {
            return Ok(Err(NoAnswer::TooOld));
        }
        if self.query.is_grouped() && self.leaves.iter().any(is_too_large) {
            return Ok(Err(NoAnswer::TooManyGroups));
        }
        let inside = self.leaves_inside(span);
        if inside.is_empty() {
            return Ok(Err(if self.query.is_grouped() {
                NoAnswer::GroupedEdge
            } else {
                NoAnswer::Edge
            }));
        }
        let Some(undone) = self.undone(&inside, at) else { return Ok(Err(NoAnswer::Changing)) };
        let mut answer = Answer::default();
        let first = &self.leaves[inside.start].start;
        if span.start() != first {
            answer.add_unknown(span.start(), first, NoAnswer::Edge);
        }
        let mut next = inside.start;
        while next < inside.end {
            if let Some(block) = BlockTotals::block_at(next, inside.end, self.leaves.len())
                && at >= self.valid_from
                && undone.range(block.clone()).next().is_none()
                && self.read_block(block.clone(), query, &mut answer)?
            {
                next = block.end;
            } else {
                self.read_leaf(next, at, undone.get(&next), query, &mut answer)?;
                next += 1;
            }
        }
        let end = self.end_of(inside.end - 1);
        if end != span.end() {
            answer.add_unknown(end, span.end(), NoAnswer::Edge);
        }
        let has_gaps = answer.unknown.len() > UNKNOWN_MAX;
        Ok(if has_gaps { Err(answer.why.unwrap_or(NoAnswer::Changing)) } else { Ok(answer) })
    }

    /// Adds the newest result of a block of leaves to `answer`. Returns whether it is known.
    fn read_block(
        &mut self,
        block: Range<usize>,
        query: &Query,
        answer: &mut Answer,
    ) -> Result<bool, AggregateError> {
        if self.query.is_grouped() {
            return Ok(false);
        }
        let leaves = &self.leaves[block.clone()];
        let total = self
            .totals
            .get_or_compute(LiveResults::of(query), block.start, || total(leaves, query))?;
        let Some(total) = total else { return Ok(false) };
        let merge = |partial: &mut Partial| partial.merge_copy(total, query).map(|()| true);
        answer.add_known(&leaves[0].start, end_of(&self.leaves, &self.span, block.end - 1), merge)
    }

    /// Adds the result of a leaf at the timestamp `at` to `answer`, or its span if the result is unknown.
    fn read_leaf(
        &mut self,
        number: usize,
        at: Timestamp,
        undone: Option<&Undone>,
        query: &Query,
        answer: &mut Answer,
    ) -> Result<(), AggregateError> {
        let Leaf { start, aggregate, valid_from } = &self.leaves[number];
        let end = end_of(&self.leaves, &self.span, number);
        let (why, is_repairable) = match aggregate {
            Some(aggregate) if at >= *valid_from => {
                if answer
                    .add_known(start, end, |partial| aggregate.merge_into(partial, query, undone))?
                {
                    return Ok(());
                }
                match aggregate.is_repairable() {
                    _ if aggregate.has_unusable_rows(query, undone) => {
                        (NoAnswer::UnusableRows, false)
                    }
                    // A repair does not help if only the state at an earlier timestamp is unknown.
                    true => (
                        NoAnswer::ExtremesRemoved,
                        !aggregate.merge_into(&mut Partial::new(), query, None)?,
                    ),
                    false => (NoAnswer::TooManyDigits, false),
                }
            }
            _ => (NoAnswer::Split, aggregate.is_none()),
        };
        answer.add_unknown(start, end, why);
        if is_repairable {
            self.unknown.insert(number);
        }
        Ok(())
    }

    /// The leaves that lie completely inside of `span`.
    fn leaves_inside(&self, span: &KeyRange) -> Range<usize> {
        let first = self.leaves.partition_point(|leaf| leaf.start < *span.start());
        let end = match span.end() == self.span.end() {
            true => self.leaves.len(),
            // The last leaf that starts at or before the end of the span is not inside.
            false => {
                self.leaves.partition_point(|leaf| leaf.start <= *span.end()).saturating_sub(1)
            }
        };
        first..end.max(first)
    }

    fn end_of(&self, leaf: usize) -> &Key {
        end_of(&self.leaves, &self.span, leaf)
    }

    /// The changes after `at`, taken back, for those of the leaves `inside` that have some. `None`: there are too many.
    fn undone(&self, inside: &Range<usize>, at: Timestamp) -> Option<BTreeMap<usize, Undone>> {
        if self.changes.back_to(at).nth(UNDONE_MAX).is_some() {
            return None;
        }
        let mut all = BTreeMap::<usize, Undone>::new();
        for change in self.changes.back_to(at).filter(|change| inside.contains(&change.leaf)) {
            if let Some(aggregate) = &self.leaves[change.leaf].aggregate {
                let undone = all.entry(change.leaf).or_default();
                aggregate.undo(undone, change.old.as_ref(), change.new.as_ref());
            }
        }
        Some(all)
    }

    /// Forgets the changes if there were none since the last call.
    pub fn forget_idle_changes(&mut self) {
        self.changes.forget_if_idle();
    }

    /// A leaf whose rows have to be read again: its number and its span.
    pub fn leaf_to_repair(&self) -> Option<(usize, KeyRange)> {
        let number = *self.unknown.first()?;
        Some((number, span_of(&self.leaves[number].start, self.end_of(number))))
    }

    /// Arrival number of the last change.
    pub(crate) fn arrived(&self) -> u64 {
        self.changes.arrived()
    }

    /// Replaces a leaf by the aggregate of its rows, which were read at the timestamp `at` with the changes up to the
    /// arrival number `arrived`. Later changes can be below `at`. Returns whether that was possible.
    pub fn repair(
        &mut self,
        leaf: usize,
        mut aggregate: LiveAggregate,
        at: Timestamp,
        arrived: u64,
    ) -> bool {
        self.unknown.remove(&leaf);
        let missed = self.changes.arrived_after(arrived, leaf);
        let Some(missed) = missed.filter(|_| at >= self.changes.since()) else {
            // The leaf of groups is the whole span, and another read of it is no faster. A build keeps its own changes.
            self.is_build_due |= self.query.is_grouped();
            return false;
        };
        for change in missed {
            change.old.iter().for_each(|old| aggregate.remove(old));
            change.new.iter().for_each(|new| aggregate.add(new));
        }
        self.rows = self.rows - self.leaves[leaf].rows() + aggregate.rows();
        self.leaves[leaf].aggregate = Some(aggregate);
        self.totals.forget(leaf);
        true
    }

    /// The answer for some neighbouring leaves with few rows, at `now` or before one of the last changes. `None` if there
    /// is no answer, or if the first leaf has too many rows.
    pub fn sample(&mut self, now: Timestamp, rng: &mut Rng) -> Option<Sample> {
        let (first, mut rows) = (rng.usize(..self.leaves.len()), 0);
        let fits = |leaf: &&Leaf| {
            rows += leaf.rows();
            rows <= SAMPLE_ROWS_MAX
        };
        let last = first + rng.choice(0..self.leaves[first..].iter().take_while(fits).count())?;
        let span = span_of(&self.leaves[first].start, self.end_of(last));
        let changes = self.changes.back_to(self.changes.since()).take(UNDONE_MAX);
        let changed: Vec<_> = changes.map(|change| change.ts).collect();
        let at =
            rng.choice(changed).filter(|_| rng.bool()).map_or(now, |ts| Timestamp(ts.get() - 1));
        let query = self.query.clone();
        // An error, such as too many groups, is that of a reader as well.
        let known = self.read(&span, at, &query).ok()?.ok()?.known;
        Some(Sample { query, at, known })
    }

    /// Number of rows.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Memory in bytes.
    pub fn size_bytes(&self) -> usize {
        let leaves = self.leaves.iter().map(Leaf::size_bytes).sum::<usize>();
        leaves + self.totals.size_bytes() + self.changes.size_bytes()
    }
}

fn end_of<'a>(leaves: &'a [Leaf], span: &'a KeyRange, leaf: usize) -> &'a Key {
    leaves.get(leaf + 1).map_or(span.end(), |next| &next.start)
}

/// The result of `query` over `leaves`; `None` if a part of it is unknown.
fn total(leaves: &[Leaf], query: &Query) -> Result<Option<Partial>, AggregateError> {
    let mut total = Partial::new();
    for leaf in leaves {
        let Some(aggregate) = &leaf.aggregate else { return Ok(None) };
        if !aggregate.merge_into(&mut total, query, None)? {
            return Ok(None);
        }
    }
    Ok(Some(total))
}
