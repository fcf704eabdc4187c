//! What a statement may take of its coordinator.

use isotherm_plan::sink::MEMORY_MAX;
use isotherm_plan::{PlanError, Result};

/// Most pairs of rows that the joins on the coordinator may try.
pub(super) const PAIRS_MAX: usize = 100_000_000;
/// A round of a join costs as much as so many pairs.
const ROUND_PAIRS: usize = 16;

/// Adds the pairs of a round to those that were `tried`.
pub(super) fn count_pairs(tried: &mut usize, pairs: usize) -> Result<()> {
    *tried += pairs + ROUND_PAIRS;
    if *tried > PAIRS_MAX {
        return Err(PlanError::Limit(
            "the joins try more than 100 million pairs of rows: join by = on columns with few duplicates, or group or filter the tables first",
        ));
    }
    Ok(())
}

/// Is asked at short intervals while a [`Cursor`](crate::Cursor) works.
#[derive(Clone, Copy)]
pub struct Allowance<'a> {
    /// Most memory of the statement, in bytes.
    pub bytes_max: usize,
    /// Whether the statement may go on, and hold so many bytes in all. If not, the cursor fails, and is of no further use.
    pub admits: &'a dyn Fn(usize) -> bool,
}

impl Default for Allowance<'_> {
    fn default() -> Self {
        Self { bytes_max: MEMORY_MAX, admits: &|_| true }
    }
}

impl Allowance<'_> {
    pub(super) fn is_exceeded_by(&self, bytes: usize) -> bool {
        bytes > self.bytes_max.max(MEMORY_MAX)
    }

    pub(super) fn check(&self, bytes: usize) -> Result<()> {
        if self.is_exceeded_by(bytes) {
            return Err(PlanError::Limit(
                "the rows of the subqueries, joins and windows take more memory than a query may on this node: group or filter them \
                 first, select fewer columns, or give the nodes more memory",
            ));
        }
        if (self.admits)(bytes) { Ok(()) } else { Err(PlanError::Limit("the query was cancelled")) }
    }
}
