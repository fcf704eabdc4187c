//! The loop that executes operations while this member leads.

use super::ages::Ages;
use super::operation::{Change, Operation};
use super::plan::{Next, OperationPlan, Work};
use super::step_runner::StepRunner;
use crate::member::Meta;
use crate::registry::Registry;
use crate::state::OperationList;
use crate::steps::{NodeCallError, RangeLeaders};
use isotherm_task::guarded;
use isotherm_types::RangeMap;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Interval at which operations are planned, and delay before the next round of an operation: the map has
/// the result of the last one by then.
const TICK: Duration = Duration::from_millis(50);
/// Delay before a failed round is repeated.
const PAUSE: Duration = Duration::from_millis(200);

/// Operations that are not planned now: until a time, or (`None`) while one of their rounds runs.
type Paused = HashMap<u64, Option<Instant>>;

/// Starts, lists and executes operations.
pub(crate) struct Driver {
    pub(super) meta: Arc<Meta>,
    pub(super) registry: Arc<Registry>,
    pub(super) steps: StepRunner,
}

/// Plans the operations of one kind.
fn plan<T: OperationPlan>(
    operations: &OperationList<T>,
    ranges: &RangeMap,
    paused: &Paused,
    ages: &mut Ages,
) -> Vec<(Operation, Next)> {
    let now = Instant::now();
    let mut planned = Vec::new();
    for operation in operations.iter() {
        let progress = operation.progress();
        if paused.contains_key(&progress.id) {
            continue;
        }
        let is_late = !progress.state.has_ended() && ages.is_late(progress, now);
        if let Some(next) = operation.next(ranges, is_late) {
            planned.push((operation.clone().into(), next));
        }
    }
    planned
}

impl Driver {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        leaders: Arc<RangeLeaders>,
    ) -> Self {
        Self { meta, registry, steps: StepRunner::new(leaders) }
    }

    /// Executes operations as the leader of `term`, until dropped.
    pub(crate) async fn drive(self: Arc<Self>, term: u64) {
        self.steps.forget_all();
        let mut rounds: JoinSet<(u64, bool)> = JoinSet::new();
        let mut paused = Paused::new();
        let mut ages = Ages::default();
        loop {
            let now = Instant::now();
            paused.retain(|_, until| until.is_none_or(|until| until > now));
            for (operation, next) in self.due(&paused, &mut ages) {
                let (id, driver) = (operation.id(), self.clone());
                paused.insert(id, None);
                rounds.spawn(guarded("round of an operation", async move {
                    (id, driver.run(term, &operation, next).await.is_ok())
                }));
            }
            tokio::select! {
                Some(ended) = rounds.join_next(), if !rounds.is_empty() => {
                    if let Ok((id, is_ok)) = ended {
                        let pause = if is_ok { TICK } else { PAUSE };
                        paused.insert(id, Some(Instant::now() + pause));
                    }
                }
                () = tokio::time::sleep(TICK) => {}
            }
        }
    }

    /// All operations that need something to be done, planned from the current map.
    fn due(&self, paused: &Paused, ages: &mut Ages) -> Vec<(Operation, Next)> {
        let state = self.meta.state();
        let moves = state.moves().running().map(|operation| operation.id);
        let merges = state.merges().running().map(|operation| operation.id);
        ages.keep_only(moves.chain(merges));
        let mut due = plan(state.moves(), state.ranges(), paused, ages);
        due.extend(plan(state.merges(), state.ranges(), paused, ages));
        due
    }

    /// Runs one round of an operation.
    async fn run(&self, term: u64, operation: &Operation, next: Next) -> Result<(), NodeCallError> {
        let id = operation.id();
        let change = match next {
            Next::Wait(what) => {
                self.steps.note(id, format!("waits for {what}"));
                return Ok(());
            }
            Next::Change(change) => Some(change),
            Next::Do(work) => {
                self.meta.check_term(term).await?;
                match *work {
                    Work::Step { range, step } => {
                        self.steps.run(id, &range, &step).await?;
                        None
                    }
                    Work::RollForward(round) => round.roll_forward(&self.steps).await?,
                    Work::RollBack(round) => round.roll_back(&self.steps).await?,
                }
            }
        };
        let ends = matches!(change, Some(Change::Undone(_) | Change::End(_)));
        if ends || operation.progress().state.has_ended() {
            self.steps.forget(id);
        }
        if let Some(change) = change {
            let command = operation.command(change);
            tracing::info!(operation = id, range_id = %operation.range(), ?command, "operation changes state");
            // If the proposal fails, the next round comes to the same result.
            let _ = self.meta.propose(command, Some(term)).await;
        }
        Ok(())
    }
}
