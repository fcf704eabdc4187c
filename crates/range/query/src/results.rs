//! Results of spans, and how they become one.

use crate::QueryError;
use crate::limits::{INLINE_BYTES_MAX, PARTIAL_BYTES_MAX};
use isotherm_aggregate::{Job, JobPartial};
use isotherm_columns::Miss;
use isotherm_types::{KeyRange, RangeId};
use std::collections::{HashMap, VecDeque};
use std::ops::AddAssign;
use std::time::Duration;

/// Why rows of a part have to be read, for the user.
pub type ScanReason = &'static str;

/// Work that was done for a result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Work {
    /// Visible rows that were read.
    pub rows: u64,
    /// Those of them that came from cached columns.
    pub cached_rows: u64,
    /// Why the others did not.
    pub miss: Option<Miss>,
    /// Bytes of the keys and values of the others.
    pub bytes: u64,
    /// Time on the scan threads.
    pub took: Duration,
    /// Whether an index had a part of the result.
    pub indexed: bool,
    /// Why rows were read.
    pub why: Option<ScanReason>,
}

impl AddAssign for Work {
    fn add_assign(&mut self, more: Self) {
        self.rows += more.rows;
        self.cached_rows += more.cached_rows;
        self.miss = more.miss.or(self.miss);
        self.bytes += more.bytes;
        self.took += more.took;
        self.indexed |= more.indexed;
        self.why = self.why.or(more.why);
    }
}

/// The partial aggregate over the rows of `covered`.
pub(crate) struct Folded {
    pub covered: KeyRange,
    pub partial: JobPartial,
    pub work: Work,
}

impl Folded {
    /// Adds the result of the span that follows.
    pub fn extend<E>(&mut self, next: Self, aggregate: &Job) -> Result<(), QueryError<E>> {
        let covered = KeyRange::new(self.covered.start().clone(), next.covered.end().clone());
        self.covered = covered.map_err(|e| QueryError::Internal(e.to_string()))?;
        self.work += next.work;
        self.partial.merge(next.partial, aggregate).map_err(QueryError::Aggregate)
    }
}

/// The result of a part of a range, or the reason why the rest of it was refused.
pub(crate) struct Piece<E> {
    pub range: RangeId,
    pub result: Result<Folded, QueryError<E>>,
}

/// Results that are sent together.
pub struct Results<E> {
    /// The partial aggregate over the rows of `covered`, in at least one part; each fits into a message.
    pub partial: VecDeque<JobPartial>,
    /// Disjoint spans whose rows are complete.
    pub covered: Vec<KeyRange>,
    /// Ranges whose parts cannot be read any further.
    pub refusals: HashMap<RangeId, QueryError<E>>,
    /// The work for each range.
    pub work: HashMap<RangeId, Work>,
}

/// Pieces that are merged as they arrive, while their groups are still in the cache of the processor.
pub(crate) struct Merged<E> {
    partial: JobPartial,
    covered: Vec<KeyRange>,
    refusals: HashMap<RangeId, QueryError<E>>,
    work: HashMap<RangeId, Work>,
}

impl<E> Merged<E> {
    pub fn new() -> Self {
        let (partial, covered, refusals, work) = Default::default();
        Self { partial, covered, refusals, work }
    }

    /// Whether adding `piece` can take too long for an async thread.
    pub fn is_slow_to_add(&self, piece: &Piece<E>) -> bool {
        piece.result.as_ref().is_ok_and(|folded| {
            folded.partial.size_bytes().max(self.partial.size_bytes()) > INLINE_BYTES_MAX
        })
    }

    /// Adds a piece.
    pub fn add(mut self, piece: Piece<E>, aggregate: &Job) -> Result<Self, QueryError<E>> {
        match piece.result {
            Ok(folded) => {
                self.partial.merge(folded.partial, aggregate).map_err(QueryError::Aggregate)?;
                self.covered.push(folded.covered);
                *self.work.entry(piece.range).or_default() += folded.work;
            }
            Err(error) => {
                self.refusals.insert(piece.range, error);
            }
        }
        Ok(self)
    }

    /// Whether [`Self::finish`] can take too long for an async thread.
    pub fn is_slow_to_finish(&self) -> bool {
        self.partial.size_bytes() > INLINE_BYTES_MAX
    }

    /// Divides the groups into messages.
    pub fn finish(self, aggregate: &Job) -> Result<Results<E>, QueryError<E>> {
        let Self { partial, covered, refusals, work } = self;
        let partial = partial.split(PARTIAL_BYTES_MAX, aggregate).map_err(QueryError::Aggregate)?;
        Ok(Results { partial: partial.into(), covered, refusals, work })
    }
}
