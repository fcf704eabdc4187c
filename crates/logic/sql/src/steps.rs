//! Bounds the work of parsing and planning, and lets the caller pause or end it.

use crate::error::{Result, refuse_as};
use isotherm_pgtypes::SqlState;
use isotherm_plan::PlanError;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicUsize};

/// Most steps of one pass over a statement. A step is about one visit of a token, an expression or a node.
const STEPS_MAX: usize = 4_000_000;
pub(crate) const STEPS_PER_CHECKPOINT: usize = 128;

/// A function that parsing and planning call at short intervals. It may block, and returns whether the work should go on.
#[derive(Debug, Clone, Copy)]
pub struct Checkpoint(pub fn() -> bool);

impl Default for Checkpoint {
    fn default() -> Self {
        Self(|| true)
    }
}

/// Counts the steps of a pass. Taking a step cannot fail, so that any function can do it. The pass has to [check](Self::check) in its
/// loops, and before it returns a result.
#[derive(Debug, Default)]
pub struct StepCounter {
    checkpoint: Checkpoint,
    /// Atomic because walks share the graph, which has to stay `Sync`.
    taken: AtomicUsize,
    /// The steps of earlier passes.
    earlier: usize,
    is_cancelled: AtomicBool,
}

impl StepCounter {
    /// A count that begins at zero.
    pub fn new(checkpoint: Checkpoint) -> Self {
        Self { checkpoint, ..Self::default() }
    }

    /// Counts steps, and calls the checkpoint if that is due.
    pub fn take(&self, count: usize) {
        let before = self.taken.fetch_add(count, Relaxed);
        if before % STEPS_PER_CHECKPOINT + count >= STEPS_PER_CHECKPOINT && !(self.checkpoint.0)() {
            self.is_cancelled.store(true, Relaxed);
        }
    }

    /// Fails once the pass has been cancelled or has exceeded its limit.
    pub fn check(&self) -> Result<()> {
        if self.is_cancelled.load(Relaxed) {
            return Err(PlanError::CANCELLED.into());
        }
        if self.taken.load(Relaxed) - self.earlier > STEPS_MAX {
            return refuse_as(
                SqlState::STATEMENT_TOO_COMPLEX,
                format!(
                    "planning the statement takes more than {STEPS_MAX} steps: use fewer tables, conditions or long parameters, or divide it"
                ),
            );
        }
        Ok(())
    }

    /// Begins a new pass with the full limit. A running statement makes a plan for each of its stages, and for each part of
    /// a large join.
    pub(crate) fn begin_pass(&mut self) {
        self.earlier = *self.taken.get_mut();
    }
}
