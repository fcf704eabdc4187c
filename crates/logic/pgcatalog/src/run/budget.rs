//! Bounds the work and the memory of one run.

use crate::error::{Result, fail};
use isotherm_pgtypes::Datum;

/// A step is about one operation on one row.
const STEPS_MAX: usize = 30_000_000;
const BYTES_MAX: usize = 256 << 20;
/// Steps between two checks with the caller, and bytes that each check reserves in advance.
const STEPS_PER_CHECK: usize = 1 << 15;
const BYTES_AHEAD: usize = 128 << 10;
/// Handling this number of bytes counts as one step.
pub(super) const BYTES_PER_STEP: usize = 32;
/// Overhead of a row: its allocation, and its entry in a list or a table.
pub(super) const ROW_BYTES: usize = 80;

pub(crate) struct Budget<'a> {
    admits: &'a dyn Fn(usize) -> bool,
    /// Memory in use. Code that drops what was allocated since some point sets this back.
    pub held: usize,
    /// Memory that is reused until the end of the run.
    kept: usize,
    admitted: usize,
    steps: usize,
    next_check: usize,
}

pub(super) fn row_bytes(row: &[Datum]) -> usize {
    ROW_BYTES + size_of_val(row) + row.iter().map(Datum::heap_bytes).sum::<usize>()
}

impl<'a> Budget<'a> {
    pub fn new(admits: &'a dyn Fn(usize) -> bool) -> Self {
        Self { admits, held: 0, kept: 0, admitted: 0, steps: 0, next_check: STEPS_PER_CHECK }
    }

    pub fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > self.next_check { self.check() } else { Ok(()) }
    }

    pub fn hold(&mut self, bytes: usize) -> Result<()> {
        self.held = self.held.saturating_add(bytes);
        if self.held.saturating_add(self.kept) > self.admitted { self.check() } else { Ok(()) }
    }

    /// Keeps the memory that was taken since `mark` until the end of the run.
    pub fn keep(&mut self, mark: usize) {
        self.kept += self.held - mark;
        self.held = mark;
    }

    fn check(&mut self) -> Result<()> {
        self.admitted = self.admitted.max(self.held.saturating_add(self.kept + BYTES_AHEAD));
        if self.steps > STEPS_MAX || self.admitted > BYTES_MAX {
            fail!(
                PROGRAM_LIMIT_EXCEEDED,
                "this statement about the catalog takes too much work or memory: add conditions, and join on equal columns"
            );
        }
        self.next_check = self.steps + STEPS_PER_CHECK;
        if !(self.admits)(self.admitted) {
            fail!(
                OUT_OF_MEMORY,
                "the node lacks the memory for this statement about the catalog: add conditions, or try again"
            );
        }
        Ok(())
    }
}
