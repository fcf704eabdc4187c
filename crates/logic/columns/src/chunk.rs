//! The rows of an interval of keys, at any timestamp from some time on.

use crate::bounds::LazyBounds;
use crate::budget::{CacheBudget, Charge, IDLE_TICKS};
use crate::delta::Delta;
use crate::segment::{ColumnLookup, ColumnSegment, Position};
use crate::tail::{Tail, effect};
use crate::usage::ColumnUsage;
use isotherm_plan::batch::{Batch, Field};
use isotherm_types::{Key, KeyRange, Timestamp};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// How long changes stay in the tail if they can, so that slow queries and reads of the recent past can use the chunk.
const RECENT_MS: u64 = 5000;
/// A merge pays off once the tail has one change per this number of rows.
const MERGED_PART: usize = 32;

/// The newest rows that a span had at one moment.
pub(crate) struct BaseRows {
    pub span: KeyRange,
    /// No row of the span was written or deleted above this timestamp until that moment.
    pub valid_from: Timestamp,
    pub segment: ColumnSegment,
    pub usage: ColumnUsage,
    pub bounds: LazyBounds,
    /// The tail as the last read has parsed it.
    delta: Mutex<Option<(Arc<Delta>, Charge)>>,
    charge: Charge,
    /// The tick at which it was built.
    built_at: u64,
    /// The last tick at which it has served a read. A read that scans the rows instead does not count.
    used_at: AtomicU64,
}

/// A base, and all changes of its span since. The first changes may be in the base already, which does no harm.
#[derive(Clone)]
pub struct Chunk {
    pub(crate) base: Arc<BaseRows>,
    pub(crate) tail: Tail,
}

impl BaseRows {
    /// `None` if the budget has no memory for the base.
    pub fn new(
        span: KeyRange,
        valid_from: Timestamp,
        mut segment: ColumnSegment,
        usage: ColumnUsage,
        budget: &Arc<CacheBudget>,
    ) -> Option<Arc<Self>> {
        // Copied, because the bounds can share the buffer of a request.
        let span =
            KeyRange::new(Key::copy_from_slice(span.start()), Key::copy_from_slice(span.end()))
                .ok()?;
        let charge = budget.charge(Self::size_bytes(&span, &segment, &usage))?;
        budget.share(&mut segment.fields);
        Some(Arc::new(Self {
            span,
            valid_from,
            bounds: LazyBounds::new(&segment),
            segment,
            usage,
            delta: Mutex::default(),
            charge,
            built_at: budget.now(),
            used_at: budget.now().into(),
        }))
    }

    fn size_bytes(span: &KeyRange, segment: &ColumnSegment, usage: &ColumnUsage) -> usize {
        let ends = span.start().len() + span.end().len();
        let bounds = LazyBounds::bytes_max(segment);
        2 * size_of::<Self>() + ends + bounds + segment.size_bytes() + usage.heap_bytes()
    }

    /// A successor with only the columns that were read since `tick`, which takes over their charge. `None` if there are
    /// none.
    pub fn with_columns_read_since(&self, tick: u64) -> Option<Arc<Self>> {
        let stays = |column| self.usage.is_read_since(column, tick);
        let mut segment = stays(0).then(|| self.segment.with_columns(stays))?;
        let usage = self.usage.carried(&self.segment.fields, &segment.fields);
        self.budget().share(&mut segment.fields);
        Some(Arc::new(Self {
            charge: self.charge.split_off(Self::size_bytes(&self.span, &segment, &usage)),
            span: self.span.clone(),
            bounds: LazyBounds::new(&segment),
            segment,
            usage,
            delta: Mutex::default(),
            used_at: self.used_at.load(Relaxed).into(),
            ..*self
        }))
    }

    pub fn budget(&self) -> &Arc<CacheBudget> {
        &self.charge.budget
    }

    pub fn note_use(&self, positions: &[Position]) {
        let now = self.budget().now();
        self.used_at.store(now, Relaxed);
        self.usage.note(self.segment.used_by(positions), now);
    }

    pub fn unused_ticks(&self) -> u64 {
        self.budget().now().saturating_sub(self.used_at.load(Relaxed))
    }

    /// Whether the chunk has too few `rows` left, and should be joined with its neighbours. A new chunk is exempt, because a
    /// rebuild would give the same result.
    pub fn is_sparse(&self, rows: usize) -> bool {
        self.segment.are_few(rows, self.budget().chunk_rows)
            && self.built_at + IDLE_TICKS <= self.budget().now()
    }

    /// The [weight](Tail::weight) at which a chunk is dropped. Reads keep the tail below half of it.
    pub fn tail_max(&self) -> usize {
        (self.budget().chunk_rows / 2).max(256)
    }
}

impl Chunk {
    /// The highest timestamp in the base or the tail.
    pub fn newest(&self) -> Timestamp {
        self.times().fold(self.base.valid_from, Timestamp::max)
    }

    /// Whether the chunk shows exactly the rows of its base at `at`.
    pub(crate) fn is_unchanged(&self, at: Timestamp) -> bool {
        let first_deadline = self.base.segment.deadlines.first();
        self.tail.changes().is_empty() && first_deadline.is_none_or(|(first, _)| at < *first)
    }

    fn times(&self) -> impl Iterator<Item = Timestamp> {
        self.tail.changes().iter().map(|change| change.ts)
    }

    /// The rows of the chunk `within` a span at `at`, which must not be below [`BaseRows::valid_from`]. The base has the
    /// `fields` at `positions`. `None` if the fields of the tail are too large.
    pub(crate) fn batches(
        &self,
        fields: &[Field],
        positions: &[Position],
        at: Timestamp,
        within: Option<&KeyRange>,
    ) -> Option<Vec<Batch>> {
        let base = &self.base.segment;
        if self.tail.changes().is_empty() {
            return Some(vec![base.batch(positions, at, within, &[])]);
        }
        let mut lookup = ColumnLookup::new(fields);
        let delta = self.delta(&mut lookup, at)?;
        Some(vec![
            base.batch(positions, at, within, &delta.replaced),
            delta.segment.batch(lookup.positions(&delta.segment)?, at, within, &[]),
        ])
    }

    /// Lets the next read parse the tail again, with only its own fields.
    pub(crate) fn forget_delta(&self) {
        *self.base.delta.lock() = None;
    }

    /// The effect of the tail at `at`, with the fields of the `lookup`. `None` if they are too large.
    pub(crate) fn delta(&self, lookup: &mut ColumnLookup<'_>, at: Timestamp) -> Option<Arc<Delta>> {
        let (base, tail, fields) = (&self.base.segment, &self.tail, lookup.fields);
        let known = self.base.delta.lock().as_ref().map(|(delta, _)| delta.clone());
        let usable = known.as_ref().filter(|known| lookup.positions(&known.segment).is_some());
        if usable.is_some_and(|known| known.shows(tail, at)) {
            return known;
        }
        // The queries of a dashboard alternate, so each parses the fields of the others too.
        let kept = known.as_ref().map_or(&[][..], |known| &known.segment.fields);
        let mut delta = usable
            .and_then(|known| known.extended(base, tail, at))
            .filter(|delta| delta.has(fields))
            .or_else(|| Delta::parse(base, tail, at, fields, kept))?;
        self.base.budget().share(&mut delta.segment.fields);
        let (charge, delta) = (self.base.budget().charge(delta.size_bytes()), Arc::new(delta));
        *self.base.delta.lock() = charge.map(|charge| (delta.clone(), charge));
        Some(delta)
    }

    /// The timestamp up to which a read at `at` should merge the tail, if that is due.
    pub(crate) fn merge_due(&self, at: Timestamp) -> Option<Timestamp> {
        let (enough, weight) =
            (self.base.budget().chunk_rows.div_ceil(MERGED_PART), self.tail.weight());
        let (until, enough) = match weight {
            _ if weight < enough => return None,
            _ if weight < self.base.tail_max() / 2 => (at.minus_ms(RECENT_MS), enough),
            _ => (at, self.tail.changes().len().div_ceil(2)),
        };
        (self.times().filter(|ts| *ts <= until).count() >= enough).then_some(until)
    }

    /// New bases for the same span that contain the changes up to `until`; several if the span has grown. `None` without
    /// memory.
    pub(crate) fn merged(&self, until: Timestamp) -> Option<Vec<Arc<BaseRows>>> {
        let (BaseRows { span, segment: old, valid_from, usage, .. }, budget) =
            (&*self.base, self.base.budget());
        let (keys, rows) = effect(self.tail.until(until));
        let whole = old.updated(&keys, &rows)?;
        let valid_from = self.times().filter(|ts| *ts <= until).fold(*valid_from, Timestamp::max);
        let base = |(span, part)| BaseRows::new(span, valid_from, part, usage.clone(), budget);
        whole.divided(span, budget.chunk_rows)?.into_iter().map(base).collect()
    }
}
