//! Lets nodes execute the steps of operations, and keeps notes on them for operators.

use crate::steps::{NodeCallError, RangeLeaders, RangeStep, StepResult};
use isotherm_types::{RangeDescriptor, limits};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;

/// Runs steps of operations.
pub(super) struct StepRunner {
    leaders: Arc<RangeLeaders>,
    /// The current step of each operation as text, with the error of its last attempt.
    notes: Mutex<HashMap<u64, String>>,
}

impl StepRunner {
    pub(super) fn new(leaders: Arc<RangeLeaders>) -> Self {
        Self { leaders, notes: Mutex::default() }
    }

    /// The current step of an operation; empty if there is none.
    pub(super) fn note_of(&self, id: u64) -> String {
        self.notes.lock().get(&id).cloned().unwrap_or_default()
    }

    pub(super) fn note(&self, id: u64, mut note: String) {
        limits::cut_text(&mut note);
        self.notes.lock().insert(id, note);
    }

    pub(super) fn forget(&self, id: u64) {
        self.notes.lock().remove(&id);
    }

    /// Forgets the notes of an earlier leadership.
    pub(super) fn forget_all(&self) {
        self.notes.lock().clear();
    }

    /// Lets the leader of `range` execute a step of operation `id`.
    pub(super) async fn run(
        &self,
        id: u64,
        range: &RangeDescriptor,
        step: &RangeStep,
    ) -> Result<StepResult, NodeCallError> {
        let what = step.describe(range.id);
        self.note(id, what.clone());
        let result = self.leaders.execute(range, step).await;
        match &result {
            Ok(_) => {
                tracing::info!(operation = id, range_id = %range.id, epoch = %range.epoch, step = what, "operation step done");
            }
            Err(error) => {
                tracing::debug!(operation = id, range_id = %range.id, epoch = %range.epoch, step = what, %error, "operation step failed");
                self.note(id, format!("{what}: {error}"));
            }
        }
        result
    }

    /// Waits until all replicas of a range have synced its freeze.
    pub(super) async fn await_frozen(
        &self,
        id: u64,
        frozen: &RangeDescriptor,
    ) -> Result<(), NodeCallError> {
        self.note(id, format!("wait until all replicas of {} are frozen", frozen.id));
        self.leaders.await_frozen(frozen).await
    }
}
