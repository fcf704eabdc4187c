//! The memory and work that a statement may use on its coordinator.

use super::temp_files::TempFiles;
use isotherm_plan::sink::MEMORY_MAX;
use isotherm_plan::{PlanError, Result, Usage};

/// Most pairs of rows that the joins on the coordinator may try.
pub(super) const PAIRS_MAX: usize = 100_000_000;
/// Memory of a batch that is not charged to the statement, because it counts as overhead of the thread, like the stack.
const FREE_BATCH_BYTES: usize = 128 << 10;

/// The limits of a statement. A [`Cursor`](crate::Cursor) checks them at short intervals while it works.
#[derive(Clone, Copy)]
pub struct Allowance<'a> {
    /// Most memory of the statement, in bytes.
    pub bytes_max: usize,
    /// Whether the statement may go on while it holds the given number of bytes. If not, the cursor fails, and is of no
    /// further use.
    pub admits: &'a dyn Fn(usize) -> bool,
    /// Temporary files to spill to. Without them, a statement that does not fit into memory is refused.
    pub files: Option<&'a dyn TempFiles>,
}

impl Default for Allowance<'_> {
    fn default() -> Self {
        Self { bytes_max: MEMORY_MAX, admits: &|_| true, files: None }
    }
}

impl Allowance<'_> {
    /// Whether rows of this size should spill to a file.
    pub(super) fn spills(&self, bytes: usize) -> bool {
        self.files.is_some_and(|files| files.takes(bytes))
    }

    pub(super) fn is_exceeded_by(&self, bytes: usize) -> bool {
        bytes > self.bytes_max.max(MEMORY_MAX)
    }

    /// Checks the `usage` of a fold. The statement holds `held` further bytes, and has already `tried` this number of pairs.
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
