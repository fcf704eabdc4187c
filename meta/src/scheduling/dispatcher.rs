//! The scheduling loop.

use super::execute::{ActionExecutor, ActionOutcome};
use super::journal::{Journal, JournalEntry};
use super::view::Views;
use crate::load_history::LoadEvent;
use crate::member::Meta;
use crate::metrics as names;
use crate::operations::{self, Driver};
use crate::recording::Recorder;
use crate::registry::Registry;
use crate::state::{Command, NodeIntent, Reply};
use crate::steps::RangeLeaders;
use isotherm_scheduler::{Action, ClusterView, Decision, Liveness, RangeView, Rule, Scheduler};
use isotherm_task::guarded;
use isotherm_types::{Key, NodeId, RangeId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// Interval of scheduling rounds while ranges are warm or operations run, and otherwise.
const TICK: Duration = Duration::from_millis(250);
const TICK_IDLE: Duration = Duration::from_secs(1);
/// After such a gap between two rounds this process was paused, and has yet to read the heartbeats that
/// arrived meanwhile.
const PAUSED_AFTER: Duration = Duration::from_secs(5);
/// Ranges that use more cores than this are warm.
const WARM_CORES: f64 = 0.005;

/// An action with its outcome; the error says what went wrong.
type Executed = (Action, Result<ActionOutcome, String>);

/// Asks the scheduler what to do, lets it be done, and remembers why. Used by the leader only.
pub(crate) struct Dispatcher {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    executor: Arc<ActionExecutor>,
    scheduler: Mutex<Scheduler>,
    journal: Mutex<Journal>,
    recorder: Arc<Recorder>,
    /// The zone of this member.
    zone: Option<String>,
    /// The last view that the scheduler saw; `None`: it decides nothing yet.
    last_view: Mutex<Option<ClusterView>>,
}

/// Whether this member accepted heartbeats in the last round, and when that was.
struct Listening {
    was_listening: bool,
    last_round: Instant,
}

/// Whether a replica on a live node does not respond to the leader of the range.
fn has_silent_replica(range: &RangeView, view: &ClusterView) -> bool {
    let is_up = |node| view.nodes.get(&node).is_some_and(|n| n.liveness == Liveness::Up);
    range.leader.is_some()
        && range.descriptor.voters().any(|r| !range.live.contains(&r.id) && is_up(r.node))
}

/// Whether `decision` takes a leadership from an impaired node.
fn is_for_health(decision: &Decision, view: &ClusterView) -> bool {
    let impairment = || {
        let range = view.ranges.iter().find(|range| range.descriptor.id == decision.range)?;
        view.nodes.get(&range.leader?)?.impairment
    };
    decision.rule == Rule::Evacuate
        && matches!(decision.action, Some(Action::Transfer { .. }))
        && impairment().is_some()
}

impl Dispatcher {
    pub(crate) fn new(
        meta: Arc<Meta>,
        registry: Arc<Registry>,
        leaders: Arc<RangeLeaders>,
        operations: Arc<Driver>,
        recorder: Arc<Recorder>,
        zone: Option<String>,
    ) -> Self {
        Self {
            meta: meta.clone(),
            registry,
            executor: Arc::new(ActionExecutor { meta, leaders, operations }),
            scheduler: Mutex::default(),
            journal: Mutex::default(),
            recorder,
            zone,
            last_view: Mutex::default(),
        }
    }

    /// Schedules as the leader of `term`, until dropped.
    pub(crate) async fn run(self: Arc<Self>, term: u64) {
        let mut views = Views::new(Instant::now(), self.zone.clone());
        let mut running: JoinSet<Executed> = JoinSet::new();
        *self.scheduler.lock() = Scheduler::new(self.meta.settings().scheduler.clone());
        *self.last_view.lock() = None;
        let mut listening = Listening { was_listening: true, last_round: Instant::now() };
        let mut round_ended = Instant::now();
        loop {
            let pause = if self.is_idle() && running.is_empty() { TICK_IDLE } else { TICK };
            tokio::select! {
                Some(Ok((action, result))) = running.join_next(), if !running.is_empty() => {
                    self.note_result(&action, result, views.clock(Instant::now()));
                }
                () = tokio::time::sleep_until((round_ended + pause).into()) => {
                    // Without a quorum no action can be executed, and nodes send heartbeats to another
                    // leader.
                    if self.is_listening(&mut listening)
                        && let Some(view) = views.view(&self.registry)
                    {
                        self.round(term, view, &mut running).await;
                    }
                    round_ended = Instant::now();
                }
            }
        }
    }

    /// Whether this member accepts heartbeats. If it could not for a while, nodes get time to reconnect.
    fn is_listening(&self, listening: &mut Listening) -> bool {
        let (now, is_listening) = (Instant::now(), self.meta.is_acknowledged());
        let was_paused = now.duration_since(listening.last_round) > PAUSED_AFTER;
        if is_listening && (!listening.was_listening || was_paused) {
            self.registry.resume_listening();
        }
        *listening = Listening { was_listening: is_listening, last_round: now };
        is_listening
    }

    /// Decides for one view, and starts the actions.
    async fn round(&self, term: u64, view: ClusterView, running: &mut JoinSet<Executed>) {
        let leaderless = view.ranges.iter().filter(|range| range.leader.is_none());
        let silent = view.ranges.iter().filter(|range| has_silent_replica(range, &view));
        let id = |range: &RangeView| range.descriptor.id;
        self.registry.update_ranges(leaderless.map(id), silent.map(id));
        for action in self.decide(&view) {
            let (executor, can_wait) =
                (self.executor.clone(), self.scheduler.lock().can_wait(&action));
            running.spawn(guarded("scheduled action", async move {
                let result = executor.execute(term, &action, can_wait).await;
                (action, result)
            }));
        }
        self.finish_decommissions(term, &view).await;
        *self.last_view.lock() = Some(view);
    }

    /// Whether no range is warm, no operation runs and no node is impaired or being decommissioned.
    fn is_idle(&self) -> bool {
        let view = self.registry.view();
        let state = &view.state;
        let is_moving =
            state.moves().running().next().is_some() || state.merges().running().next().is_some();
        let leaves = |n| state.intent(n) == NodeIntent::Decommissioning;
        let is_leaving = state.nodes().keys().any(|n| leaves(*n));
        !is_moving
            && !is_leaving
            && view.reports.health.impaired() == 0
            && !view.reports.loads.has_warm_range(WARM_CORES)
    }

    /// Runs the scheduler, notes its decisions in the journal, and returns the actions.
    fn decide(&self, view: &ClusterView) -> Vec<Action> {
        let started = Instant::now();
        let settings = self.meta.settings().scheduler.clone();
        let decisions = {
            let mut scheduler = self.scheduler.lock();
            scheduler.set(settings);
            scheduler.decide(view)
        };
        metrics::histogram!(names::DECIDE_SECONDS).record(started.elapsed());
        let mut journal = self.journal.lock();
        let mut actions = Vec::new();
        for decision in decisions {
            if let Some(action) = &decision.action {
                let rule = format!("{:?}", decision.rule);
                tracing::info!(range_id = %decision.range, rule, %action, reason = decision.reason, "decided");
                metrics::counter!(names::DECISIONS, "rule" => rule).increment(1);
                metrics::counter!(names::HEALTH_TRANSFERS)
                    .increment(is_for_health(&decision, view).into());
                actions.push(action.clone());
            }
            journal.note(decision, started);
        }
        actions
    }

    fn note_result(&self, action: &Action, result: Result<ActionOutcome, String>, now_ms: u64) {
        let is_postponed = result == Ok(ActionOutcome::Postponed);
        let result = result.map(|outcome| outcome.to_string());
        if is_postponed {
            tracing::info!(range_id = %action.range(), %action, "scheduled action postponed");
            self.scheduler.lock().note_postponed(action, now_ms);
            self.journal.lock().note_outcome(action, result);
            return;
        }
        if let Err(error) = &result {
            tracing::info!(range_id = %action.range(), %action, error, "scheduled action failed");
        }
        let outcome = result.as_ref().map(|_| ()).map_err(String::as_str);
        self.scheduler.lock().note_result(action, now_ms, outcome);
        let key = self.key_of(action);
        let event = self.journal.lock().note_outcome(action, result).map(|entry| {
            let failure = match &entry.outcome {
                Some(Err(why)) => why.as_str(),
                _ => "",
            };
            let texts = [&action.to_string(), &entry.decision.reason, failure];
            LoadEvent::new(operations::now_ms(), action.range(), &key, texts)
        });
        event.into_iter().for_each(|event| self.recorder.note(event));
    }

    /// A key where `action` is shown in the load history; the first one of all if its range is gone.
    fn key_of(&self, action: &Action) -> Key {
        if let Action::Split { keys, .. } = action {
            return keys.first().cloned().unwrap_or_default();
        }
        let state = self.meta.state();
        state.ranges().get(action.range()).map(|d| d.span.start().clone()).unwrap_or_default()
    }

    /// Marks decommissioning nodes without replicas as decommissioned.
    async fn finish_decommissions(&self, term: u64, view: &ClusterView) {
        let empty: Vec<NodeId> = {
            let state = self.meta.state();
            let leaving = view.nodes.keys().filter(|node| {
                state.intent(**node) == NodeIntent::Decommissioning
                    && !state.ranges().iter().any(|d| d.replica_on(**node).is_some())
                    && !state.moves().running().any(|operation| operation.to == **node)
            });
            leaving.copied().collect()
        };
        for node in empty {
            let command = Command::SetIntent { node, intent: NodeIntent::Decommissioned };
            if let Ok(Reply::Done) = self.meta.propose(command, Some(term)).await {
                tracing::info!(node_id = %node, "node decommissioned");
            }
        }
    }

    /// What the scheduler decides about `range` now; `None`: it decides nothing yet.
    pub(crate) fn explain(&self, range: RangeId) -> Option<Vec<Decision>> {
        let view = self.last_view.lock();
        Some(self.scheduler.lock().explain(view.as_ref()?, range))
    }

    /// Why the leaders of written ranges stand where they do; `None` without a lasting load.
    pub(crate) fn leaders_summary(&self) -> Option<String> {
        self.scheduler.lock().leaders_summary().map(str::to_owned)
    }

    /// The zone to which the leadership of the meta service should move now.
    pub(crate) fn meta_zone(&self) -> Option<String> {
        self.scheduler.lock().meta_zone().map(str::to_owned)
    }

    /// Earlier decisions about `range`, the newest first.
    pub(crate) fn decisions(&self, range: RangeId) -> Vec<JournalEntry> {
        self.journal.lock().of(range).cloned().collect()
    }

    /// Whether an action on `range` is under way, or was ordered so lately that its effects may be new.
    pub(crate) fn has_just_acted_on(&self, range: RangeId) -> bool {
        let is_recent =
            |entry: &JournalEntry| entry.outcome.is_none() || entry.at.elapsed().as_secs() < 3;
        self.journal
            .lock()
            .of(range)
            .any(|entry| entry.decision.action.is_some() && is_recent(entry))
    }

    /// The newest decision about a range that has an action; if there is none, the newest decision.
    pub(crate) fn newest_decision(&self, range: RangeId) -> Option<JournalEntry> {
        self.journal.lock().newest(range).cloned()
    }
}
