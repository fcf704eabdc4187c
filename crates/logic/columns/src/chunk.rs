//! The rows of an interval of keys, at any timestamp from some time on.

use crate::budget::{Budget, Charge, IDLE_TICKS};
use crate::segment::Segment;
use crate::tail::Tail;
use isotherm_plan::batch::{Batch, Field};
use isotherm_types::{Key, KeyRange, Timestamp};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// Changes stay in the tail for so long if they can, so that slow queries and reads of the recent past can use the chunk.
const RECENT_MS: u64 = 5000;
/// A merge pays off once one row in so many has changed.
const MERGED_PART: usize = 32;
/// A chunk is divided when its columns have grown to this size.
const BYTES_MAX: usize = 4 << 20;

/// The newest rows that a span had at one moment.
pub(crate) struct Base {
    pub span: KeyRange,
    /// No row of the span was written or deleted above this timestamp until that moment.
    pub valid_from: Timestamp,
    pub segment: Segment,
    /// What the last read has made of the tail.
    delta: Mutex<Option<(Arc<Delta>, Charge)>>,
    charge: Charge,
    /// The tick at which it was built.
    built_at: u64,
    /// The last tick at which it has served a read. One that passes it by and scans does not count.
    used_at: AtomicU64,
}

/// The effect of the first changes of a tail, for the timestamps between two of them.
struct Delta {
    changes: usize,
    times: Range<Timestamp>,
    replaced: Vec<u16>,
    segment: Segment,
}

/// A base, and all changes of its span since. The first of them may be in the base already, which does no harm.
#[derive(Clone)]
pub struct Chunk {
    pub(crate) base: Arc<Base>,
    pub(crate) tail: Tail,
}

impl Base {
    /// `None` without memory.
    pub fn new(
        span: KeyRange,
        valid_from: Timestamp,
        mut segment: Segment,
        budget: &Arc<Budget>,
    ) -> Option<Arc<Self>> {
        // The bounds can be parts of a request.
        let span =
            KeyRange::new(Key::copy_from_slice(span.start()), Key::copy_from_slice(span.end()))
                .ok()?;
        let charge = budget.charge(
            2 * size_of::<Self>() + span.start().len() + span.end().len() + segment.size_bytes(),
        )?;
        budget.share(&mut segment.fields);
        Some(Arc::new(Self {
            span,
            valid_from,
            segment,
            delta: Mutex::default(),
            charge,
            built_at: budget.now(),
            used_at: budget.now().into(),
        }))
    }

    pub fn budget(&self) -> &Arc<Budget> {
        &self.charge.budget
    }

    pub fn note_use(&self) {
        self.used_at.store(self.budget().now(), Relaxed);
    }

    pub fn unused_ticks(&self) -> u64 {
        self.budget().now().saturating_sub(self.used_at.load(Relaxed))
    }

    /// Whether it should be joined with its neighbours, if it has so many `rows` left. A new one would come out the same.
    pub fn is_sparse(&self, rows: usize) -> bool {
        let full = self.budget().chunk_rows.min(BYTES_MAX / self.segment.row_bytes.max(1));
        4 * rows < full && self.built_at + IDLE_TICKS <= self.budget().now()
    }

    /// The [weight](Tail::weight) at which a chunk is dropped. Reads keep the tail below half of it.
    pub fn tail_max(&self) -> usize {
        (self.budget().chunk_rows / 2).max(256)
    }
}

impl Chunk {
    /// The highest timestamp that it knows.
    pub fn newest(&self) -> Timestamp {
        self.times().fold(self.base.valid_from, Timestamp::max)
    }

    fn times(&self) -> impl Iterator<Item = Timestamp> {
        self.tail.changes().iter().map(|change| change.ts)
    }

    /// Its rows within `span` at `at`, which is not below [`Base::valid_from`]. `None` if it lacks one of the fields.
    pub(crate) fn batches(
        &self,
        fields: &[Field],
        at: Timestamp,
        span: &KeyRange,
    ) -> Option<Vec<Batch>> {
        let (base, within) = (&self.base.segment, (!span.covers(&self.base.span)).then_some(span));
        if self.tail.changes().is_empty() {
            return Some(vec![base.batch(fields, at, within, &[])?]);
        }
        let delta = self.delta(fields, at)?;
        Some(vec![
            base.batch(fields, at, within, &delta.replaced)?,
            delta.segment.batch(fields, at, within, &[])?,
        ])
    }

    fn delta(&self, fields: &[Field], at: Timestamp) -> Option<Arc<Delta>> {
        let changes = self.tail.changes().len();
        let known = self.base.delta.lock().as_ref().map(|(delta, _)| delta.clone());
        let known = known.filter(|delta| delta.changes == changes && delta.times.contains(&at));
        if known.as_ref().is_some_and(|delta| delta.segment.columns_of(fields).is_some()) {
            return known;
        }
        let (keys, rows) = self.tail.until(at);
        let kept = known.as_ref().map_or(&[][..], |delta| &delta.segment.fields);
        let mut segment = Segment::parse_for(&rows, fields, kept, &[])?;
        self.base.budget().share(&mut segment.fields);
        let delta = Arc::new(Delta {
            changes,
            times: self.times().filter(|ts| *ts <= at).max().unwrap_or_default()
                ..self.times().filter(|ts| *ts > at).min().unwrap_or(Timestamp::MAX),
            replaced: keys.iter().filter_map(|key| self.base.segment.find(key)).collect(),
            segment,
        });
        let charge = self.base.budget().charge(
            size_of::<Delta>() + size_of_val(&delta.replaced[..]) + delta.segment.size_bytes(),
        );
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

    /// Bases for the same span that contain the changes up to `until`; several if it has grown. `None` without memory.
    pub(crate) fn merged(&self, until: Timestamp) -> Option<Vec<Arc<Base>>> {
        let (Base { span, segment: old, valid_from, .. }, budget) =
            (&*self.base, self.base.budget());
        let (keys, rows) = self.tail.until(until);
        let sources = [old, &Segment::parse(&rows, old.fields.iter().cloned())?];
        let key = |(source, row): &(usize, usize)| sources[*source].key(*row);
        let unchanged = (0..old.rows())
            .map(|row| (0, row))
            .filter(|pick| keys.binary_search(&key(pick)).is_err());
        let mut picked: Vec<_> = unchanged.chain((0..rows.count()).map(|row| (1, row))).collect();
        picked.sort_by_key(key);
        let valid_from = self.times().filter(|ts| *ts <= until).fold(*valid_from, Timestamp::max);
        let count =
            picked.len().div_ceil(budget.chunk_rows).max(old.size_bytes().div_ceil(BYTES_MAX));
        let parts: Vec<&[_]> = if picked.is_empty() {
            vec![&[]]
        } else {
            picked.chunks(picked.len().div_ceil(count)).collect()
        };
        let cuts = parts[1..].iter().map(|part| Key::copy_from_slice(key(&part[0])));
        let bounds: Vec<Key> =
            [span.start().clone()].into_iter().chain(cuts).chain([span.end().clone()]).collect();
        let base = |(part, bounds): (&&[_], &[Key])| {
            Base::new(
                KeyRange::new(bounds[0].clone(), bounds[1].clone()).ok()?,
                valid_from,
                Segment::gather(sources, part)?,
                budget,
            )
        };
        parts.iter().zip(bounds.windows(2)).map(base).collect()
    }
}
