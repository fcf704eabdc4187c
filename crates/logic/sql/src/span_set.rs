//! Disjoint spans in key order.

use isotherm_types::KeyRange;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SpanSet(Vec<KeyRange>);

impl SpanSet {
    /// Each span is a read of its own on the nodes, and a round trip for pages. Of more, the nearest are joined.
    const COUNT_MAX: usize = 256;
    /// The same unless each has one key. The rows of a small span are too few to be cached, so many such spans can cost more than all keys.
    const WIDE_COUNT_MAX: usize = 32;

    /// The keys of any of the `spans`, and further ones if those are too many.
    pub fn of(spans: impl IntoIterator<Item = KeyRange>) -> Self {
        let mut all = Vec::from_iter(spans);
        all.sort_by(|a, b| a.start().cmp(b.start()));
        all.dedup_by(|next, last| {
            let touch = last.overlaps(next) || last.end() == next.start();
            touch.then(|| *last = last.hull(next)).is_some()
        });
        Self(all).at_most(Self::COUNT_MAX)
    }

    /// As few spans as are worth reading one by one.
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

    /// Its parts that lie in `span`.
    pub fn within(&self, span: &KeyRange) -> impl Iterator<Item = KeyRange> {
        let first = self.0.partition_point(|own| !own.is_before_end(span.start()));
        self.0[first..].iter().map_while(|own| own.intersect(span))
    }

    /// The least span with all its keys.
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
