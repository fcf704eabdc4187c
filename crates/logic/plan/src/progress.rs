//! Tells the caller of an evaluation what it takes, so that the caller can pause it, end it, or try fewer rows at once.
//!
//! Work is counted and not timed, so that a busy machine does not change how a query runs.

use crate::error::{PlanError, Result};
use std::cell::Cell;
use std::cmp::Ordering;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// Most work between two reports to the caller.
const UNTOLD_WORK_MAX: usize = 128 << 10;
/// Most comparisons of a sort between two reports.
const UNTOLD_COMPARISONS_MAX: usize = 1 << 14;
/// The cost of a round of a join, in pairs.
const ROUND_PAIRS: usize = 16;
/// The work of one pair, beside its expressions.
const PAIR_WORK: usize = 2;

/// What an evaluation has taken.
#[derive(Debug, Clone, Copy, Default)]
pub struct Usage {
    /// The work since the last report, in units of one byte that is passed over.
    pub work: usize,
    /// The pairs of rows that its joins have tried in all.
    pub pairs: usize,
    /// The memory of its groups or rows.
    pub kept_bytes: usize,
    /// The memory of the values of the current batch.
    pub batch_bytes: usize,
}

/// Is told the usage about once in a millisecond, or more often. An error ends the evaluation, whose result is then of no use.
pub type Progress<'a> = dyn Fn(Usage) -> Result<()> + 'a;

/// Adds up the usage of all rounds of a batch.
pub(crate) struct Tally<'a> {
    progress: &'a Progress<'a>,
    work: Cell<usize>,
    pairs: Cell<usize>,
    kept_bytes: Cell<usize>,
    /// The most that the values of the current batch may take.
    batch_bytes_max: Cell<usize>,
    is_too_wide: Cell<bool>,
}

impl<'a> Tally<'a> {
    pub fn new(progress: &'a Progress<'a>) -> Self {
        let (work, pairs, kept_bytes, is_too_wide) = Default::default();
        Self { progress, work, pairs, kept_bytes, batch_bytes_max: usize::MAX.into(), is_too_wide }
    }

    pub fn limit_batch(&self, bytes_max: usize) {
        self.batch_bytes_max.set(bytes_max);
    }

    /// Whether it has failed because of that limit.
    pub fn is_too_wide(&self) -> bool {
        self.is_too_wide.get()
    }

    #[inline]
    pub fn spend(&self, work: usize, batch_bytes: usize) -> Result<()> {
        self.work.update(|before| before + work);
        if self.work.get() < UNTOLD_WORK_MAX { Ok(()) } else { self.tell(batch_bytes) }
    }

    pub fn count_round(&self, pairs: usize) {
        self.pairs.update(|before| before + pairs + ROUND_PAIRS);
        self.work.update(|before| before + (pairs + ROUND_PAIRS) * PAIR_WORK);
    }

    /// Tells the caller at once, because a sink can grow by much with little work.
    pub fn keep(&self, kept_bytes: usize, batch_bytes: usize) -> Result<()> {
        self.kept_bytes.set(kept_bytes);
        self.tell(batch_bytes)
    }

    fn tell(&self, batch_bytes: usize) -> Result<()> {
        if batch_bytes > self.batch_bytes_max.get() {
            self.is_too_wide.set(true);
            return Err(PlanError::Limit("the values of a batch take too much memory"));
        }
        let (work, pairs, kept_bytes) = (self.work.take(), self.pairs.get(), self.kept_bytes.get());
        (self.progress)(Usage { work, pairs, kept_bytes, batch_bytes })
    }
}

/// An unstable sort that calls `check` at short intervals, and ends with its error.
pub(crate) fn sort_checked<T>(
    all: &mut [T],
    compare: impl Fn(&T, &T) -> Ordering,
    check: &dyn Fn() -> Result<()>,
) -> Result<()> {
    let mut count = 0_usize;
    let checked = |a: &T, b: &T| {
        count += 1;
        if count.is_multiple_of(UNTOLD_COMPARISONS_MAX)
            && let Err(error) = check()
        {
            // The sort of the standard library has no other way out. This calls no panic hook.
            resume_unwind(Box::new(error));
        }
        compare(a, b)
    };
    catch_unwind(AssertUnwindSafe(|| all.sort_unstable_by(checked)))
        .map_err(|thrown| *thrown.downcast().unwrap_or_else(|panic| resume_unwind(panic)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sort_ends_at_the_first_failed_check() {
        let mut all = Vec::from_iter((0..100_000_u32).map(u32::reverse_bits));
        let ended = sort_checked(&mut all, u32::cmp, &|| Err(PlanError::CANCELLED));
        assert!(ended == Err(PlanError::CANCELLED) && !all.is_sorted());
        assert!(sort_checked(&mut all, u32::cmp, &|| Ok(())).is_ok() && all.is_sorted());
    }
}
