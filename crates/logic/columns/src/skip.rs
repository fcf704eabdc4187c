//! Passes the chunks that the consumer of a read can take by the bounds of their columns.

use crate::chunk::{Base, Chunk};
use crate::read::{Reached, Read};
use crate::segment::{Lookup, Position};
use crate::source::{Consumer, StoredRows};
use crate::{check, summary};
use isotherm_plan::batch::{Field, Outline};
use isotherm_types::KeyRange;

/// The cost that is reported for a skipped chunk.
pub(crate) const SKIP_COST: u64 = 1 << 9;

/// What a read carries from one chunk to the next.
pub(crate) struct Pass<'a> {
    pub bases: Lookup<'a>,
    /// They have other columns than the bases.
    deltas: Lookup<'a>,
    /// Whether the last chunk in memory was skipped.
    pub is_skipping: bool,
}

impl<'a> Pass<'a> {
    pub fn new(fields: &'a [Field]) -> Self {
        Self { bases: Lookup::new(fields), deltas: Lookup::new(fields), is_skipping: false }
    }
}

impl<S: StoredRows, C: Consumer> Read<'_, S, C> {
    /// Passes the chunks on disk with which a `gap` begins, as long as the consumer skips them. `None` if it skips none.
    pub(crate) fn skip_disk(
        &mut self,
        gap: &KeyRange,
        lookup: &mut Lookup<'_>,
    ) -> Result<Option<Reached>, S::Error> {
        let (mut rest, mut reached) = (self.consumer.may_skip().then(|| gap.clone()), None);
        while let Some(span) = rest
            && let Some(chunk) = self.stored.disk_chunk(&span)
            && chunk.span().start() == span.start()
            && span.covers(chunk.span())
            && (!self.verifies || check::equals_rows(&*chunk, self.stored)? == Some(true))
            && let Some(rows) =
                summary::skip(&*chunk, (self.at, lookup), &self.ticket.budget, self.consumer)
        {
            self.outcome.skipped_rows += rows as u64;
            reached = Some(chunk.span().end().clone());
            rest =
                span.beyond(chunk.span()).filter(|_| self.consumer.spend(SKIP_COST).is_continue());
        }
        Ok(reached)
    }

    /// Offers the consumer to skip a `base`, of whose rows so many are `hidden`. Returns whether it has.
    pub(crate) fn skip_base(&mut self, base: &Base, positions: &[Position], hidden: usize) -> bool {
        let bounds = &|field: usize| base.bounds.get(&base.segment, positions[field]);
        self.offer(&[Outline { rows: base.bounds.rows, hidden, bounds }])
    }

    /// Offers a chunk with its changes, without making batches of them. It leaves a chunk that needs care to the slow way.
    pub(crate) fn skip_whole(&mut self, chunk: &Chunk, pass: &mut Pass<'_>) -> bool {
        let (base, at) = (&*chunk.base, self.at);
        if !self.consumer.may_skip() || at < base.valid_from {
            return false;
        }
        let Some(positions) = pass.bases.positions(&base.segment) else { return false };
        // It does not count as read, so its columns can make room.
        if chunk.is_unchanged(at) {
            return !base.is_sparse(base.bounds.rows) && self.skip_base(base, positions, 0);
        }
        if chunk.merge_due(at).is_none()
            && let Some(delta) = chunk.delta(&mut pass.deltas, at)
            && let Some(of_delta) = pass.deltas.positions(&delta.segment)
        {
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
            if !base.is_sparse(Outline::visible_rows(&parts)) && self.offer(&parts) {
                // It has to stay in memory, because a chunk on disk with patches cannot be skipped.
                base.note_use(positions);
                return true;
            }
        }
        false
    }

    fn offer(&mut self, parts: &[Outline<'_>]) -> bool {
        let is_skipped = self.consumer.skip(parts);
        if is_skipped {
            self.outcome.skipped_rows += Outline::visible_rows(parts) as u64;
        }
        is_skipped
    }
}
