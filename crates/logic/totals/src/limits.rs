//! The bounds of what a total takes.

use crate::miss_reason::MissReason;
use isotherm_plan::{PlanError, Progress, Usage};
use std::cell::Cell;
use std::time::Duration;

/// A total that no query has used for so long is dropped.
pub const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// Every query folds the residual rows, and fewer of them mean more builds. Near this number the sum is least for a range of some
/// million rows that gets some hundred per second.
const RESIDUAL_CHUNKS_MAX: usize = 8;
/// One total gets at most one of so many parts of the pool, …
const POOL_PARTS: usize = 8;
/// … and at most this much, because every query copies it.
const BYTES_MAX: usize = 16 << 20;
/// The values of one batch may always take this much memory, …
const BATCH_BYTES_MIN: usize = 2 << 20;
/// … and this much [work](Usage::work): some tens of milliseconds.
const BATCH_WORK_MAX: usize = 32 << 20;
/// The rows of one answer may take so much, because its query shows no progress meanwhile.
pub(crate) const ANSWER_WORK_MAX: usize = 8 * BATCH_WORK_MAX;

/// What the totals of a node may take.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A span with fewer rows gets no total.
    pub rows_min: u64,
    pub(crate) residual_rows_max: usize,
    /// Memory of one total.
    pub(crate) bytes_max: usize,
}

impl Limits {
    /// For a pool of so many bytes, on a node whose chunks of columns have so many rows. A span needs `chunks_min` of them.
    pub fn new(pool_bytes: usize, chunk_rows: usize, chunks_min: usize) -> Self {
        Self {
            rows_min: (chunks_min * chunk_rows) as u64,
            residual_rows_max: RESIDUAL_CHUNKS_MAX * chunk_rows,
            bytes_max: (pool_bytes / POOL_PARTS).min(BYTES_MAX),
        }
    }

    /// Evaluates one batch, and takes its work from what is `left`. Any failure means that the rows are read, which reports it if it concerns the query.
    pub(crate) fn evaluate<T>(
        &self,
        left: &Cell<usize>,
        is_abandoned: &dyn Fn() -> bool,
        evaluation: impl FnOnce(&Progress<'_>) -> isotherm_plan::Result<T>,
    ) -> Result<T, MissReason> {
        let (work, bytes_max) = (Cell::new(0), self.bytes_max.max(BATCH_BYTES_MIN));
        let progress = |usage: Usage| {
            work.update(|before| before + usage.work);
            left.update(|before| before.saturating_sub(usage.work));
            let fits = left.get() > 0 && usage.batch_bytes.max(usage.kept_bytes) <= bytes_max;
            match fits && work.get() <= BATCH_WORK_MAX && !is_abandoned() {
                true => Ok(()),
                false => Err(PlanError::CANCELLED),
            }
        };
        evaluation(&progress).map_err(|_| MissReason::TooHeavy)
    }
}
