//! Finds failures, elections and operations, by comparing the cluster with what it was a second before.

use crate::load_history::{ClusterEvent, EventKind};
use crate::operations::{Driver, Operation, now_ms};
use crate::problems::names;
use crate::recording::Recorder;
use crate::registry::{NodeState, Registry, View};
use crate::scheduling::Dispatcher;
use crate::state::{NodeIntent, OperationState};
use isotherm_types::{Incarnation, NodeId, RangeId};
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(1);
/// Most ranges that an event names.
const NAMED_MAX: usize = 8;

/// What a leader compares.
pub(crate) struct EventWatch<'a> {
    pub registry: &'a Registry,
    pub operations: &'a Driver,
    pub dispatcher: &'a Dispatcher,
    pub recorder: &'a Recorder,
}

/// The cluster at the last comparison.
#[derive(Default)]
struct Known {
    is_complete: bool,
    nodes: BTreeMap<NodeId, (NodeState, NodeIntent, Incarnation)>,
    not_voting: Vec<NodeId>,
    /// The last known leader of every range.
    leaders: HashMap<RangeId, Option<NodeId>>,
    has_unavailable: bool,
    /// The newest operations, each with whether its end is still to be noted.
    operations: HashMap<u64, bool>,
}

impl EventWatch<'_> {
    /// Notes the election of `member`, and then all other events, until dropped. `not_voting` lists members.
    pub async fn run(&self, member: NodeId, not_voting: impl Fn() -> Vec<NodeId>) {
        self.note(
            EventKind::Election,
            None,
            format!("meta member {} was elected as the leader", member.get()),
        );
        let mut known = Known::default();
        loop {
            tokio::time::sleep(INTERVAL).await;
            self.compare(&mut known, not_voting());
        }
    }

    fn note(&self, kind: EventKind, node: Option<NodeId>, text: String) {
        self.recorder.activity().add_event(ClusterEvent::new(now_ms(), kind, node, text));
    }

    fn compare(&self, known: &mut Known, not_voting: Vec<NodeId>) {
        let view = self.registry.view();
        if !view.state.is_bootstrapped() {
            return;
        }
        let (nodes, unavailable) = (node_events(known, &view), availability_event(known, &view));
        let (mut elected, mut split) = range_changes(known, &view);
        drop(view);
        nodes.into_iter().for_each(|(kind, node, text)| self.note(kind, Some(node), text));
        unavailable.into_iter().for_each(|(kind, text)| self.note(kind, None, text));
        // The scheduler notes its own actions, with their reasons.
        elected
            .retain(|change| change.has_failed || !self.dispatcher.has_just_acted_on(change.range));
        split.retain(|parent| !self.dispatcher.has_just_acted_on(*parent));
        self.note_leaders(&elected);
        if !split.is_empty() {
            let which = names(&split[..split.len().min(NAMED_MAX)], split.len() as u64);
            self.note(EventKind::Operation, None, format!("split of {which}"));
        }
        self.note_members(known, not_voting);
        self.note_operations(known);
        known.is_complete = true;
    }

    fn note_leaders(&self, elected: &[NewLeader]) {
        let Some(first) = elected.first() else { return };
        let named = elected
            .iter()
            .take(NAMED_MAX)
            .map(|new| format!("{} from {} to {}", new.range, new.from, new.to));
        let which = names(&Vec::from_iter(named), elected.len() as u64);
        let node = elected.iter().all(|new| new.from == first.from).then_some(first.from);
        let text = match elected.len() {
            1 => format!("a range has a new leader: {which}"),
            count => format!("{count} ranges have new leaders: {which}"),
        };
        self.note(EventKind::Election, node, text);
    }

    fn note_members(&self, known: &mut Known, not_voting: Vec<NodeId>) {
        for member in not_voting.iter().filter(|member| !known.not_voting.contains(member)) {
            self.note(
                EventKind::Failure,
                None,
                format!("meta member {} does not vote", member.get()),
            );
        }
        for member in known.not_voting.iter().filter(|member| !not_voting.contains(member)) {
            self.note(
                EventKind::Recovery,
                None,
                format!("meta member {} is no longer missed", member.get()),
            );
        }
        known.not_voting = not_voting;
    }

    fn note_operations(&self, known: &mut Known) {
        let before = std::mem::take(&mut known.operations);
        for operation in self.operations.newest().into_iter().map(|listed| listed.operation) {
            let (range, what) = match &operation {
                Operation::Move(of) if of.from.get() == 0 => {
                    (of.range, format!("a replica of {} on {}", of.range, of.to))
                }
                Operation::Move(of) => {
                    (of.range, format!("the move of {} from {} to {}", of.range, of.from, of.to))
                }
                Operation::Merge(of) => {
                    (of.left, format!("the merge of {} and {}", of.left, of.right))
                }
            };
            let id = operation.id();
            let is_new = known.is_complete
                && !before.contains_key(&id)
                && !self.dispatcher.has_just_acted_on(range);
            let end = match operation.progress().state {
                OperationState::Running | OperationState::Undoing(_) => None,
                OperationState::Done => Some((EventKind::Operation, "is done".to_owned())),
                OperationState::Cancelled => {
                    Some((EventKind::Operation, "was cancelled".to_owned()))
                }
                OperationState::Failed(why) => {
                    Some((EventKind::Failure, format!("has failed: {why}")))
                }
            };
            let is_followed = is_new || before.get(&id) == Some(&true);
            known.operations.insert(id, is_followed && end.is_none());
            match end {
                Some((kind, how)) if is_followed => {
                    self.note(kind, None, format!("operation {id}, {what}, {how}"))
                }
                None if is_new => self.note(
                    EventKind::Operation,
                    None,
                    format!("operation {id}, {what}, has begun"),
                ),
                _ => {}
            }
        }
    }
}

fn node_events(known: &mut Known, view: &View<'_>) -> Vec<(EventKind, NodeId, String)> {
    let (before, mut events) = (std::mem::take(&mut known.nodes), Vec::new());
    for (&id, record) in view.state.nodes() {
        let (intent, incarnation) = (view.state.intent(id), record.incarnation);
        let (was, had, started) =
            before.get(&id).copied().unwrap_or((NodeState::Up, intent, incarnation));
        let state = match view.reports.nodes.state(id, view.now) {
            NodeState::Joining | NodeState::Unknown => was,
            state => state,
        };
        known.nodes.insert(id, (state, intent, incarnation));
        let mut note = |kind, what: &str| events.push((kind, id, format!("{id} {what}")));
        if known.is_complete && !before.contains_key(&id) {
            note(EventKind::Operation, "has joined the cluster");
        }
        if intent != had {
            note(EventKind::Operation, &format!("is now {intent}"));
        }
        match (was, state) {
            _ if intent == NodeIntent::Decommissioned => {}
            (NodeState::Up | NodeState::ReadOnly, NodeState::Down) => {
                note(EventKind::Failure, "is down")
            }
            (NodeState::Up | NodeState::Down, NodeState::ReadOnly) => {
                note(EventKind::Failure, "is read-only: its disk is nearly full");
            }
            (NodeState::Down, NodeState::Up) => note(EventKind::Recovery, "is up again"),
            (NodeState::ReadOnly, NodeState::Up) => {
                note(EventKind::Recovery, "accepts writes again")
            }
            // So quickly that it never counted as down.
            _ if incarnation != started && was != NodeState::Down => {
                note(EventKind::Failure, "has restarted")
            }
            _ => {}
        }
    }
    events
}

fn availability_event(known: &mut Known, view: &View<'_>) -> Option<(EventKind, String)> {
    let ranges = view.range_counts(&view.node_states());
    let count = ranges.unavailable;
    match (std::mem::replace(&mut known.has_unavailable, count > 0), count) {
        (false, 1..) => {
            let which = names(&ranges.unavailable_ids, count);
            Some((
                EventKind::Failure,
                format!("{count} of {} ranges are unavailable: {which}", ranges.total),
            ))
        }
        (true, 0) => Some((EventKind::Recovery, "all ranges are available again".to_owned())),
        _ => None,
    }
}

struct NewLeader {
    range: RangeId,
    from: NodeId,
    to: NodeId,
    /// The former leader is down, or silent.
    has_failed: bool,
}

/// The ranges with another leader, and those that were split.
fn range_changes(known: &mut Known, view: &View<'_>) -> (Vec<NewLeader>, Vec<RangeId>) {
    let before = std::mem::take(&mut known.leaders);
    let (mut elected, mut split, mut parent) = (Vec::new(), Vec::new(), None);
    for range in view.state.ranges().iter().map(|d| d.id) {
        let (was, is) =
            (before.get(&range).copied(), view.reports.leaders.of(range).map(|leader| leader.node));
        known.leaders.insert(range, is.or(was.flatten()));
        match (was, is) {
            // A parent keeps its first key, so its children follow it.
            (None, _) => split.extend(parent.take()),
            (Some(Some(from)), Some(to)) if from != to => {
                let silent = view
                    .now
                    .saturating_duration_since(view.reports.nodes.silent_since(from, view.now));
                elected.push(NewLeader { range, from, to, has_failed: silent > INTERVAL });
            }
            _ => {}
        }
        if was.is_some() {
            parent = Some(range);
        }
    }
    (elected, split)
}
