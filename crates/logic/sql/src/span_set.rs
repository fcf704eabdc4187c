//! Disjoint spans in key order.

use isotherm_types::KeyRange;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SpanSet(Vec<KeyRange>);

impl SpanSet {
    /// Most spans in a set; beyond that, the nearest are joined. Each is a separate read on the nodes, and a round trip for
    /// pages.
    const COUNT_MAX: usize = 256;
    /// Most spans that are read, unless each is a single key. A small span has too few rows to be cached, so a large number
    /// of them can cost more than a full scan.
    const WIDE_COUNT_MAX: usize = 32;

    /// The union of the `spans`. If those are too many, it also covers some gaps between them.
    pub fn of(spans: impl IntoIterator<Item = KeyRange>) -> Self {
        let mut all = Vec::from_iter(spans);
        all.sort_by(|a, b| a.start().cmp(b.start()));
        all.dedup_by(|next, last| {
            let touch = last.overlaps(next) || last.end() == next.start();
            touch.then(|| *last = last.hull(next)).is_some()
        });
        Self(all).at_most(Self::COUNT_MAX)
    }

    /// Joins spans until they are few enough to be worth reading one by one.
    pub fn for_reading(self) -> Self {
        let are_keys = self.0.iter().all(|span| *span == KeyRange::point(span.start()));
        if are_keys { self } else { self.at_most(Self::WIDE_COUNT_MAX) }
    }

    /// Closes the gaps whose ends share the longest prefix, which are likely to have the fewest rows.
    fn at_most(self, count: usize) -> Self {
        let Self(all) = self;
        if all.len() <= count {
            return Self(all);
        }
        let shared = |gap: &usize| {
            all[gap - 1].end().iter().zip(all[*gap].start()).take_while(|(a, b)| a == b).count()
        };
        let mut starts = Vec::from_iter(1..all.len());
        starts.sort_by_cached_key(shared);
        starts.truncate(count - 1);
        starts.extend([0, all.len()]);
        starts.sort_unstable();
        Self(starts.windows(2).map(|run| all[run[0]].hull(&all[run[1] - 1])).collect())
    }

    pub fn intersect(&self, other: &Self) -> Self {
        Self::of(other.0.iter().flat_map(|span| self.within(span)))
    }

    /// The parts of the set that lie in `span`.
    pub fn within(&self, span: &KeyRange) -> impl Iterator<Item = KeyRange> {
        let first = self.0.partition_point(|own| !own.is_before_end(span.start()));
        self.0[first..].iter().map_while(|own| own.intersect(span))
    }

    /// The smallest span that covers the set.
    pub fn hull(&self) -> Option<KeyRange> {
        Some(self.0.first()?.hull(self.0.last()?))
    }

    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub fn into_spans(self) -> Vec<KeyRange> {
        self.0
    }
}
