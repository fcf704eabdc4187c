//! The spans of the replicas on this node, which must not overlap.

use isotherm_types::{Key, KeyRange, RangeId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use thiserror::Error;

/// The spans of all replicas on this node, including spans that are reserved for snapshots and new replicas.
///
/// Invariant: no two spans overlap. A span is entered only when the change behind it is durable (a split is
/// flushed first), and is released only when the deletion of its rows is durable, so that rows of two ranges
/// never mix.
#[derive(Debug, Default)]
pub struct SpanTable {
    by_start: Mutex<BTreeMap<Key, (KeyRange, RangeId)>>,
    /// No range may gain a part of these, because a damaged file has lost their rows. Locked after `by_start`.
    closed: Mutex<Vec<KeyRange>>,
    /// Whether a range was refused a closed span since the last [`SpanTable::take_refusal`].
    has_refused: AtomicBool,
}

/// A span that was added for a replica which does not exist yet. Releases it on drop, unless it is kept.
#[derive(Debug)]
pub struct SpanReservation<'a> {
    spans: &'a SpanTable,
    /// `None`: the range had the span before, or it is kept.
    range: Option<RangeId>,
}

impl SpanReservation<'_> {
    /// Leaves the span to the range, from now on.
    pub fn keep(mut self) {
        self.range = None;
    }
}

impl Drop for SpanReservation<'_> {
    fn drop(&mut self) {
        if let Some(range) = self.range {
            self.spans.release(range);
        }
    }
}

/// The span overlaps that of another range on this node.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error(
    "span {span} of {range} overlaps {local_span} of {} on this node",
    .local.map_or_else(|| "a damaged file".to_owned(), |local| local.to_string())
)]
pub struct SpanOverlap {
    /// Range that requested the span.
    pub range: RangeId,
    /// The requested span.
    pub span: KeyRange,
    /// Range that has a part of the span; `None`: that part is closed.
    pub local: Option<RangeId>,
    /// The whole span of that range.
    pub local_span: KeyRange,
}

type Spans = BTreeMap<Key, (KeyRange, RangeId)>;

/// Returns an error if a range other than `range` and those in `over` has a part of `span`.
fn check_overlap(
    spans: &Spans,
    span: &KeyRange,
    range: RangeId,
    over: &[RangeId],
) -> Result<(), SpanOverlap> {
    let before = spans.range(..=span.start().clone()).next_back();
    let inside = spans.range(span.start().clone()..).take_while(|(k, _)| span.is_before_end(k));
    for (_, (local_span, local)) in before.into_iter().chain(inside) {
        if *local != range && !over.contains(local) && local_span.overlaps(span) {
            let (local, local_span) = (Some(*local), local_span.clone());
            return Err(SpanOverlap { range, span: span.clone(), local, local_span });
        }
    }
    Ok(())
}

/// Adds a span that was checked.
fn add(spans: &mut Spans, range: RangeId, span: &KeyRange) {
    let known = spans.get(span.start());
    // A larger span of the range is kept until the snapshot is installed: its rows still exist.
    if known.is_none_or(|(known, _)| !known.covers(span)) {
        spans.insert(span.start().clone(), (span.clone(), range));
    }
}

impl SpanTable {
    /// Adds `span` to the spans of `range`; returns an error if another range has a part of it.
    pub fn reserve(&self, range: RangeId, span: &KeyRange) -> Result<(), SpanOverlap> {
        self.reserve_over(range, span, &[])
    }

    /// Like [`SpanTable::reserve`], for a replica that is about to be created.
    pub fn reserve_new(
        &self,
        range: RangeId,
        span: &KeyRange,
    ) -> Result<SpanReservation<'_>, SpanOverlap> {
        let mut spans = self.by_start.lock();
        check_overlap(&spans, span, range, &[])?;
        self.check_open(&spans, range, span)?;
        // A range keeps its first key for ever, so that this finds any span that it has: its rows may exist.
        let is_new = !spans.contains_key(span.start());
        add(&mut spans, range, span);
        Ok(SpanReservation { spans: self, range: is_new.then_some(range) })
    }

    /// Like [`SpanTable::reserve`], but ignores the spans of the ranges in `over`, which were merged into
    /// `range`.
    pub fn reserve_over(
        &self,
        range: RangeId,
        span: &KeyRange,
        over: &[RangeId],
    ) -> Result<(), SpanOverlap> {
        let mut spans = self.by_start.lock();
        check_overlap(&spans, span, range, over)?;
        self.check_open(&spans, range, span)?;
        add(&mut spans, range, span);
        Ok(())
    }

    /// Replaces the closed spans. From then on, one without [`SpanTable::owners`] gets none.
    pub fn set_closed(&self, spans: Vec<KeyRange>) {
        *self.closed.lock() = spans;
    }

    /// Whether a range was refused a closed span since the last call. One that waits for the span asks again and again.
    pub fn take_refusal(&self) -> bool {
        self.has_refused.swap(false, Ordering::Relaxed)
    }

    /// Whether a part of `span` is closed.
    pub fn is_closed(&self, span: &KeyRange) -> bool {
        self.closed.lock().iter().any(|closed| closed.overlaps(span))
    }

    fn check_open(
        &self,
        spans: &Spans,
        range: RangeId,
        span: &KeyRange,
    ) -> Result<(), SpanOverlap> {
        let is_own = spans.get(span.start()).is_some_and(|(own, _)| own.covers(span));
        let closed = self.closed.lock();
        let Some(local_span) = closed.iter().find(|closed| !is_own && closed.overlaps(span)) else {
            return Ok(());
        };
        self.has_refused.store(true, Ordering::Relaxed);
        Err(SpanOverlap { range, span: span.clone(), local: None, local_span: local_span.clone() })
    }

    /// The range whose span ends at `key`. From the moment at which a split is applied that is a child, although its
    /// replica starts later.
    pub fn ending_at(&self, key: &Key) -> Option<RangeId> {
        let spans = self.by_start.lock();
        let (_, (span, range)) = spans.range(..key.clone()).next_back()?;
        (span.end() == key).then_some(*range)
    }

    /// Sets the span of a range and removes the spans of the ranges in `absorbed`, which were merged into it.
    pub fn take_over(
        &self,
        (range, span): (RangeId, KeyRange),
        absorbed: &[RangeId],
    ) -> Result<(), SpanOverlap> {
        let mut spans = self.by_start.lock();
        check_overlap(&spans, &span, range, absorbed)?;
        spans.retain(|_, (_, owner)| *owner != range && !absorbed.contains(owner));
        spans.insert(span.start().clone(), (span, range));
        Ok(())
    }

    /// Replaces the spans of all ranges in `owners`, after a split, an install or a start.
    pub fn replace(&self, owners: &[(RangeId, KeyRange)]) -> Result<(), SpanOverlap> {
        self.exchange(&[], owners)
    }

    /// The ranges that have a part of `span`.
    pub fn owners(&self, span: &KeyRange) -> Vec<RangeId> {
        let spans = self.by_start.lock();
        spans.values().filter(|(own, _)| own.overlaps(span)).map(|(_, range)| *range).collect()
    }

    /// Like [`SpanTable::replace`], and releases the spans of `gone` in the same step.
    pub fn exchange(
        &self,
        gone: &[RangeId],
        owners: &[(RangeId, KeyRange)],
    ) -> Result<(), SpanOverlap> {
        let mut spans = self.by_start.lock();
        let mut next = spans.clone();
        next.retain(|_, (_, range)| {
            !gone.contains(range) && !owners.iter().any(|(owner, _)| owner == range)
        });
        for (range, span) in owners {
            check_overlap(&next, span, *range, &[])?;
            next.insert(span.start().clone(), (span.clone(), *range));
        }
        *spans = next;
        Ok(())
    }

    /// Resets the span of `range` to `span`. Does nothing if the span was released in the meantime.
    pub fn restore(&self, range: RangeId, span: &KeyRange) {
        let mut spans = self.by_start.lock();
        let before = spans.len();
        spans.retain(|_, (_, owner)| *owner != range);
        if spans.len() < before {
            spans.insert(span.start().clone(), (span.clone(), range));
        }
    }

    /// Releases all spans of `range`.
    pub fn release(&self, range: RangeId) {
        self.by_start.lock().retain(|_, (_, owner)| *owner != range);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn span(a: &str, b: &str) -> KeyRange {
        KeyRange::new(a.to_owned(), b.to_owned()).expect("ordered")
    }

    #[test]
    fn overlapping_span_is_refused_until_it_is_released() {
        let table = SpanTable::default();
        table.reserve(RangeId(1), &span("", "m")).expect("free");
        assert!(table.reserve(RangeId(2), &span("k", "z")).is_err());
        assert!(table.reserve(RangeId(2), &span("", "a")).is_err());
        table.reserve(RangeId(2), &span("m", "")).expect("free");
        let halves = [(RangeId(1), span("", "f")), (RangeId(3), span("f", "m"))];
        table.replace(&halves).expect("a split of range 1");
        assert!(table.reserve(RangeId(4), &span("g", "h")).is_err());
        table.reserve(RangeId(3), &span("f", "g")).expect("a smaller snapshot of the same range");
        assert!(table.reserve(RangeId(4), &span("k", "l")).is_err(), "its rows still exist");
        table.restore(RangeId(3), &span("f", "m"));
        assert!(
            table.reserve(RangeId(4), &span("k", "l")).is_err(),
            "the range had the span before"
        );
        table.release(RangeId(3));
        table.restore(RangeId(3), &span("f", "m"));
        table.reserve(RangeId(4), &span("g", "h")).expect("free again");
    }

    #[test]
    fn reservation_for_a_new_replica_is_released_unless_it_is_kept() {
        let table = SpanTable::default();
        let reserve = || table.reserve_new(RangeId(1), &span("a", "m")).expect("free");
        drop(reserve());
        table.reserve(RangeId(2), &span("k", "z")).expect("released");
        table.release(RangeId(2));
        reserve().keep();
        assert!(table.reserve(RangeId(2), &span("k", "z")).is_err(), "it was kept");
        drop(reserve());
        assert!(table.reserve(RangeId(2), &span("k", "z")).is_err(), "the range had it before");
    }

    #[test]
    fn merge_takes_over_the_span_of_the_neighbour() {
        let table = SpanTable::default();
        let halves = [(RangeId(1), span("", "m")), (RangeId(2), span("m", "t"))];
        table.replace(&halves).expect("free");
        table.reserve(RangeId(3), &span("t", "")).expect("free");
        assert!(table.reserve_over(RangeId(1), &span("", ""), &[RangeId(2)]).is_err());
        let whole = (RangeId(1), span("", "t"));
        table.reserve_over(RangeId(1), &whole.1, &[RangeId(2)]).expect("range 2 is being merged");
        table.restore(RangeId(1), &span("", "m"));
        assert!(table.reserve(RangeId(4), &span("n", "o")).is_err(), "range 2 still exists");
        table.take_over(whole, &[RangeId(2)]).expect("range 2 is merged");
        table.restore(RangeId(2), &span("m", "t"));
        let owner =
            table.reserve(RangeId(4), &span("n", "o")).expect_err("the span belongs to range 1");
        assert_eq!(owner.local, Some(RangeId(1)));
    }

    #[test]
    fn closed_span_gets_no_further_owner() {
        let table = SpanTable::default();
        table.reserve(RangeId(1), &span("", "g")).expect("free");
        table.set_closed(vec![span("f", "h")]);
        table.reserve(RangeId(1), &span("", "g")).expect("a snapshot of its owner");
        assert!(!table.take_refusal());
        assert!(table.reserve(RangeId(1), &span("", "m")).is_err());
        assert!(table.reserve_new(RangeId(2), &span("g", "m")).is_err());
        table.reserve(RangeId(3), &span("m", "")).expect("beside it");
        table.release(RangeId(1));
        assert!(table.reserve_new(RangeId(1), &span("", "g")).is_err());
        assert!(table.take_refusal());
        assert!(!table.take_refusal(), "an old refusal shows no wait");
        table.set_closed(Vec::new());
        table.reserve(RangeId(1), &span("", "g")).expect("open again");
    }
}
