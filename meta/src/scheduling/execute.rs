//! Execution of one action of the scheduler.

use crate::member::Meta;
use crate::operations::{Driver, NewOperation};
use crate::state::Command;
use crate::steps::{NodeCallError, RangeLeaders, RangeStep, StepResult};
use isotherm_scheduler::Action;
use isotherm_types::{Key, NodeId, RangeId, ReplicaId};
use std::fmt;
use std::sync::Arc;

/// What has become of an action that did not fail.
#[derive(PartialEq, Eq)]
pub(super) enum ActionOutcome {
    Done,
    /// It goes on as this operation, or has cancelled it.
    Operation(u64),
    /// The move that it should cancel had ended.
    HadEnded,
    /// The target of a transfer that can wait was not ready.
    Postponed,
}

impl fmt::Display for ActionOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Done => f.write_str("done"),
            Self::Operation(id) => write!(f, "operation {id}"),
            Self::HadEnded => f.write_str("it had ended"),
            Self::Postponed => f.write_str("postponed until the target has found its expiry times"),
        }
    }
}

/// Lets range leaders and the driver of operations do what the scheduler decided.
pub(super) struct ActionExecutor {
    pub(super) meta: Arc<Meta>,
    pub(super) leaders: Arc<RangeLeaders>,
    pub(super) operations: Arc<Driver>,
}

impl ActionExecutor {
    /// Executes an action as the leader of `term`, and returns its outcome. Moves and merges continue as
    /// operations; all other actions are done when this returns. The error says what went wrong.
    pub(super) async fn execute(
        &self,
        term: u64,
        action: &Action,
        can_wait: bool,
    ) -> Result<ActionOutcome, String> {
        self.meta.check_term(term).await.map_err(|error| error.message)?;
        let new = match action {
            Action::Split { range, keys } => {
                return self.split(term, *range, keys).await;
            }
            Action::Transfer { range, to } => {
                let result =
                    self.step(*range, RangeStep::TransferLeader { to: *to, can_wait }).await?;
                return Ok(if result.is_postponed {
                    ActionOutcome::Postponed
                } else {
                    ActionOutcome::Done
                });
            }
            Action::Remove { range, from } => return self.remove(*range, *from).await,
            Action::CancelMove { range } => return self.cancel_move(*range, term).await,
            Action::Merge { left, right } => NewOperation::Merge { left: *left, right: *right },
            Action::Move { range, from, to } => {
                NewOperation::Move { range: *range, from: *from, to: *to }
            }
            Action::Add { range, to } => NewOperation::Add { range: *range, to: *to },
        };
        let started = self.operations.start(new, None, Some(term)).await;
        started.map(ActionOutcome::Operation).map_err(|error| error.message)
    }

    async fn split(
        &self,
        term: u64,
        range: RangeId,
        keys: &[Key],
    ) -> Result<ActionOutcome, String> {
        let pieces = self.step(range, RangeStep::Split { keys: keys.to_vec() }).await?.descriptors;
        let ranges: Vec<_> =
            pieces.iter().filter(|d| keys.contains(d.span.start())).map(|d| d.id).collect();
        if let Err(error) = self.meta.propose(Command::MarkAutomatic { ranges }, Some(term)).await {
            tracing::debug!(range_id = %range, %error, "the new boundaries count as an operator's");
        }
        Ok(ActionOutcome::Done)
    }

    /// Needs no operation: there is nothing to undo, and the range completes a joint configuration by itself.
    async fn remove(&self, range: RangeId, from: NodeId) -> Result<ActionOutcome, String> {
        // The setting or the range may have changed since the decision. The step is bound to the epoch of this descriptor.
        let descriptor = {
            let state = self.meta.state();
            let max = state.replicas_max().unwrap_or(usize::MAX);
            state.ranges().get(range).filter(|d| d.voters().count() > max).cloned()
        };
        let descriptor = descriptor.ok_or("it has no replica to spare any more")?;
        let drop = descriptor.replica_on(from).ok_or("the replica is gone")?.id;
        let step = RangeStep::ReplaceVoter { promote: ReplicaId(0), drop };
        self.leaders.execute(&descriptor, &step).await.map_err(|error| error.message)?;
        Ok(ActionOutcome::Done)
    }

    async fn step(&self, range: RangeId, step: RangeStep) -> Result<StepResult, String> {
        let descriptor = self.meta.state().ranges().get(range).cloned();
        let descriptor = descriptor.ok_or_else(|| format!("there is no range {range}"))?;
        let executed = self.leaders.execute(&descriptor, &step).await;
        executed.map_err(|error: NodeCallError| error.message)
    }

    async fn cancel_move(&self, range: RangeId, term: u64) -> Result<ActionOutcome, String> {
        let Some(id) = self.operations.move_of(range) else { return Ok(ActionOutcome::HadEnded) };
        let cancelled = self.operations.cancel(id, Some(term)).await;
        cancelled.map(|()| ActionOutcome::Operation(id)).map_err(|error| error.message)
    }
}
