//! What a statement may take of its coordinator.

use super::temp_files::TempFiles;
use isotherm_plan::sink::MEMORY_MAX;
use isotherm_plan::{PlanError, Result, Usage};

/// Most pairs of rows that the joins on the coordinator may try.
pub(super) const PAIRS_MAX: usize = 100_000_000;
/// So much of the values of a batch belongs to its thread, as the stack does.
const FREE_BATCH_BYTES: usize = 128 << 10;

/// Is asked at short intervals while a [`Cursor`](crate::Cursor) works.
#[derive(Clone, Copy)]
pub struct Allowance<'a> {
    /// Most memory of the statement, in bytes.
    pub bytes_max: usize,
    /// Whether the statement may go on, and hold so many bytes in all. If not, the cursor fails, and is of no further use.
    pub admits: &'a dyn Fn(usize) -> bool,
    /// Without them, what does not fit into memory is refused.
    pub files: Option<&'a dyn TempFiles>,
}

impl Default for Allowance<'_> {
    fn default() -> Self {
        Self { bytes_max: MEMORY_MAX, admits: &|_| true, files: None }
    }
}

impl Allowance<'_> {
    /// Whether rows that take so many `bytes` should move to a file.
    pub(super) fn spills(&self, bytes: usize) -> bool {
        self.files.is_some_and(|files| files.takes(bytes))
    }

    pub(super) fn is_exceeded_by(&self, bytes: usize) -> bool {
        bytes > self.bytes_max.max(MEMORY_MAX)
    }

    /// Checks a fold of a statement that has `held` bytes beside it, and has `tried` pairs before it.
    pub(super) fn check_fold(&self, held: usize, tried: usize, usage: Usage) -> Result<()> {
        if tried + usage.pairs > PAIRS_MAX {
            return Err(PlanError::Limit(
                "the joins try more than 100 million pairs of rows: join by = on columns with few duplicates, or group or filter the tables first",
            ));
        }
        self.check_size(held + usage.kept_bytes)?;
        self.admit(held + usage.kept_bytes, usage.batch_bytes)
    }

    pub(super) fn check(&self, bytes: usize) -> Result<()> {
        self.check_size(bytes)?;
        self.admit(bytes, 0)
    }

    /// The values of a batch count toward the memory of the node, but have a limit of their own.
    pub(super) fn admit(&self, bytes: usize, batch_bytes: usize) -> Result<()> {
        let all = bytes + batch_bytes.saturating_sub(FREE_BATCH_BYTES);
        if (self.admits)(all) { Ok(()) } else { Err(PlanError::CANCELLED) }
    }

    fn check_size(&self, bytes: usize) -> Result<()> {
        if self.is_exceeded_by(bytes) {
            return Err(PlanError::Limit(
                "the rows of the subqueries, joins and windows take more memory than a query may on this node: group or filter them \
                 first, select fewer columns, or give the nodes more memory",
            ));
        }
        Ok(())
    }
}
