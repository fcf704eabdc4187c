//! The unsent result of one scan thread. It continues from slice to slice and from range to range, because a fold of its own
//! for each would create all groups again.

use crate::limits::{
    LARGE_PIECE_BYTES, LARGE_SEND_EVERY, PIECE_BYTES, PIECE_SPANS_BYTES, SEND_EVERY,
    SMALL_PIECE_BYTES,
};
use crate::results::{Covered, Piece};
use isotherm_aggregate::PausedFold;
use isotherm_memory::{ByteBudget, BytesHeld};
use isotherm_types::KeyRange;
use std::time::Instant;

/// A fold, and the spans whose rows it has.
pub struct PartialFold {
    pub fold: PausedFold,
    covered: Vec<Covered>,
    covered_bytes: usize,
    since: Instant,
    /// When the caller last heard of its progress.
    reported: Instant,
    memory: BytesHeld,
}

impl PartialFold {
    pub fn new(memory: &ByteBudget) -> Self {
        Self {
            fold: PausedFold::Empty,
            covered: Vec::new(),
            covered_bytes: 0,
            since: Instant::now(),
            reported: Instant::now(),
            memory: memory.none(),
        }
    }

    /// Notes that the fold now has the rows of a further span. If it `continues` the previous one, they are reported as one.
    pub fn cover(&mut self, mut next: Covered, continues: bool) {
        if let Some(last) = self.covered.pop_if(|_| continues) {
            self.covered_bytes -= last.size_bytes();
            next.span = KeyRange::new(last.span.start().clone(), next.span.end().clone())
                .expect("it follows the last one");
            let work = std::mem::replace(&mut next.work, last.work);
            next.work += work;
        }
        self.covered_bytes += next.size_bytes();
        self.covered.push(next);
        self.memory.set(self.fold.size_bytes());
    }

    /// Whether it takes memory that the node lacks.
    pub fn is_in_the_way(&self) -> bool {
        self.memory.bytes() >= SMALL_PIECE_BYTES && self.memory.budget().spare() == 0
    }

    fn is_large(&self) -> bool {
        self.memory.bytes() >= PIECE_BYTES
    }

    /// A partial fold for one short slice, if the caller is due to hear of progress. Sending this one would create all its groups again.
    pub fn stand_in(&mut self) -> Option<Self> {
        (self.is_large() && self.reported.elapsed() >= SEND_EVERY).then(|| {
            self.reported = Instant::now();
            Self::new(self.memory.budget())
        })
    }

    /// Whether it is old or large enough to be sent.
    pub fn is_due(&self) -> bool {
        self.since.elapsed() >= if self.is_large() { LARGE_SEND_EVERY } else { SEND_EVERY }
            || self.fold.size_bytes()
                >= self.memory.budget().spare().clamp(PIECE_BYTES, LARGE_PIECE_BYTES)
            || self.covered_bytes >= PIECE_SPANS_BYTES
            || self.is_in_the_way()
    }

    /// Begins anew after its fold was lost. Returns the spans whose rows were in that.
    pub fn reset(&mut self) -> Vec<Covered> {
        let empty = Self::new(self.memory.budget());
        std::mem::replace(self, empty).covered
    }

    /// Its result, if it has any. It then begins anew.
    pub fn take<E>(&mut self) -> Option<Piece<E>> {
        let empty = Self::new(self.memory.budget());
        let Self { fold, covered, memory, .. } = std::mem::replace(self, empty);
        (!covered.is_empty()).then(|| Piece::Folded(covered, fold.finish(), memory))
    }
}
