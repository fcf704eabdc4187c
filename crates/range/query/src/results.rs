//! Results of spans, and how they become one.

use crate::QueryError;
use crate::limits::{INLINE_BYTES_MAX, PARTIAL_BYTES_MAX};
use isotherm_aggregate::{Job, JobPartial};
use isotherm_columns::Miss;
use isotherm_memory::BytesHeld;
use isotherm_totals::MissReason;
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
    /// The part of `rows` that came from cached columns.
    pub cached_rows: u64,
    /// The part of `cached_rows` whose columns were on disk.
    pub disk_rows: u64,
    /// Further rows, which the bounds of their columns have ruled out.
    pub skipped_rows: u64,
    /// Why the others of `rows` did not come from columns.
    pub miss: Option<Miss>,
    /// Bytes of the keys and values of the others.
    pub bytes: u64,
    /// Time on the scan threads.
    pub took: Duration,
    /// Whether an index had a part of the result.
    pub indexed: bool,
    /// Why rows were read.
    pub why: Option<ScanReason>,
    /// The rows that a kept total has answered for. Then `rows` are only its residual and changed ones.
    pub kept_rows: Option<u64>,
    /// Why none has.
    pub why_not_kept: Option<MissReason>,
}

impl AddAssign for Work {
    fn add_assign(&mut self, more: Self) {
        self.rows += more.rows;
        self.cached_rows += more.cached_rows;
        self.disk_rows += more.disk_rows;
        self.skipped_rows += more.skipped_rows;
        self.miss = more.miss.or(self.miss);
        self.bytes += more.bytes;
        self.took += more.took;
        self.indexed |= more.indexed;
        self.why = self.why.or(more.why);
        self.kept_rows = self.kept_rows.into_iter().chain(more.kept_rows).reduce(|a, b| a + b);
        self.why_not_kept = self.why_not_kept.or(more.why_not_kept);
    }
}

/// A span whose rows are complete in a partial.
pub(crate) struct Covered {
    pub range: RangeId,
    pub version: u64,
    pub span: KeyRange,
    pub work: Work,
}

/// What a span or a refusal takes in a message beside its keys and texts.
pub(crate) const ENTRY_BYTES: usize = 64;

impl Covered {
    pub fn size_bytes(&self) -> usize {
        ENTRY_BYTES + self.span.start().len() + self.span.end().len()
    }
}

/// A result of the reader.
pub(crate) enum Piece<E> {
    /// The partial aggregate over the rows of some spans, and its memory.
    Folded(Vec<Covered>, JobPartial, BytesHeld),
    /// Why the rest of a part of a range was not read.
    Refused(RangeId, QueryError<E>),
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

    pub fn size_bytes(&self) -> usize {
        self.partial.size_bytes()
    }

    /// Whether adding `piece` can take too long for an async thread.
    pub fn is_slow_to_add(&self, piece: &Piece<E>) -> bool {
        matches!(piece, Piece::Folded(_, partial, _) if partial.size_bytes().max(self.partial.size_bytes()) > INLINE_BYTES_MAX)
    }

    /// Adds a piece.
    pub fn add(mut self, piece: Piece<E>, aggregate: &Job) -> Result<Self, QueryError<E>> {
        match piece {
            Piece::Folded(covered, partial, _memory) => {
                self.partial.merge(partial, aggregate).map_err(QueryError::Aggregate)?;
                for Covered { range, span, work, .. } in covered {
                    self.covered.push(span);
                    *self.work.entry(range).or_default() += work;
                }
            }
            Piece::Refused(range, error) => {
                self.refusals.insert(range, error);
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
