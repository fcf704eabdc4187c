//! Offers the chunks in memory to the consumer of a read by the bounds of their columns.

use crate::chunk::{BaseRows, Chunk};
use crate::segment::{ColumnLookup, Position};
use crate::source::Consumer;
use isotherm_plan::batch::{Field, Outline};
use isotherm_types::Timestamp;

/// What a read carries from one chunk to the next.
pub(crate) struct Pass<'a> {
    pub bases: ColumnLookup<'a>,
    /// A separate lookup, because deltas have other columns than bases.
    deltas: ColumnLookup<'a>,
    /// Whether the last chunk in memory was skipped.
    pub is_skipping: bool,
}

impl<'a> Pass<'a> {
    pub fn new(fields: &'a [Field]) -> Self {
        Self {
            bases: ColumnLookup::new(fields),
            deltas: ColumnLookup::new(fields),
            is_skipping: false,
        }
    }

    /// Offers a chunk with its changes, without making batches of them. Returns the number of its visible rows if the
    /// consumer has skipped them. A chunk that is due to be merged or joined is not offered.
    pub fn skip(
        &mut self,
        chunk: &Chunk,
        at: Timestamp,
        consumer: &mut impl Consumer,
    ) -> Option<usize> {
        let base = &*chunk.base;
        if !consumer.may_skip() || at < base.valid_from || chunk.merge_due(at).is_some() {
            return None;
        }
        let positions = self.bases.positions(&base.segment)?;
        if chunk.is_unchanged(at) {
            // A skipped chunk does not count as read, so its columns can be evicted.
            let is_skipped =
                !base.is_sparse(base.bounds.rows) && skip_base(base, positions, 0, consumer);
            return is_skipped.then_some(base.bounds.rows);
        }
        let delta = chunk.delta(&mut self.deltas, at)?;
        let of_delta = self.deltas.positions(&delta.segment)?;
        let parts = [
            Outline {
                rows: base.bounds.rows,
                hidden: base.segment.count_hidden(&delta.replaced, at),
                bounds: &|field| base.bounds.get(&base.segment, positions[field]),
            },
            Outline {
                rows: delta.bounds.rows,
                hidden: delta.segment.count_hidden(&[], at),
                bounds: &|field| delta.bounds.get(&delta.segment, of_delta[field]),
            },
        ];
        let rows = Outline::visible_rows(&parts);
        (!base.is_sparse(rows) && consumer.skip(&parts)).then(|| {
            // It has to stay in memory, because a chunk on disk with patches cannot be skipped.
            base.note_use(positions);
            rows
        })
    }
}

/// Offers only a `base`, which has `hidden` invisible rows. Returns whether the consumer has skipped it.
pub(crate) fn skip_base(
    base: &BaseRows,
    positions: &[Position],
    hidden: usize,
    consumer: &mut impl Consumer,
) -> bool {
    let bounds = &|field: usize| base.bounds.get(&base.segment, positions[field]);
    consumer.skip(&[Outline { rows: base.bounds.rows, hidden, bounds }])
}
