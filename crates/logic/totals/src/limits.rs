//! The limits on the memory and the work of a total.

use crate::miss_reason::MissReason;
use isotherm_plan::{PlanError, Progress, Usage};
use std::cell::Cell;
use std::time::Duration;

/// A total is dropped when no query has used it for this long.
pub const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// Most residual rows of a total, in chunks. Every query folds them, but fewer of them mean more builds. This number roughly
/// minimizes both costs for a range of a few million rows that gets a few hundred per second.
const RESIDUAL_CHUNKS_MAX: usize = 8;
/// One total may take the size of the pool divided by this number.
const POOL_PARTS: usize = 8;
/// Most memory of one total, however large the pool is, because every query copies the total.
const BYTES_MAX: usize = 16 << 20;
/// Memory that the values of one batch may always take.
const BATCH_BYTES_MIN: usize = 2 << 20;
/// Most [work](Usage::work) for one batch: some tens of milliseconds.
const BATCH_WORK_MAX: usize = 32 << 20;
/// Most work for one answer, during which the query shows no progress.
pub(crate) const ANSWER_WORK_MAX: usize = 8 * BATCH_WORK_MAX;

/// The limits of the totals on a node.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A span with fewer rows gets no total.
    pub rows_min: u64,
    pub(crate) residual_rows_max: usize,
    /// Most memory of one total.
    pub(crate) bytes_max: usize,
}

impl Limits {
    /// The limits for a pool of `pool_bytes`, on a node whose chunks of columns have `chunk_rows` rows. A span needs
    /// `chunks_min` chunks to get a total.
    pub fn new(pool_bytes: usize, chunk_rows: usize, chunks_min: usize) -> Self {
        Self {
            rows_min: (chunks_min * chunk_rows) as u64,
            residual_rows_max: RESIDUAL_CHUNKS_MAX * chunk_rows,
            bytes_max: (pool_bytes / POOL_PARTS).min(BYTES_MAX),
        }
    }

    /// Evaluates one batch, and subtracts its work from `left`. After any failure the query scans the rows instead, and that
    /// scan reports the error if it concerns the query.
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
