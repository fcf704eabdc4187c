//! Finds nodes that restart without writes that they had synced (ADR 0017).

use super::attempts::{Heard, StartAttempts};
use super::quorum::Quorum;
use crate::member::Meta;
use crate::registry::{NodeState, Registry, View};
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, LogPosition};
use isotherm_types::{ClusterVersion, Incarnation, NodeId, fault};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Interval between two updates of the agreed positions; each is an entry of the group. Backups of
/// directories are usually older.
const EVERY: Duration = Duration::from_secs(10);

/// How long a node whose log is behind waits for the other nodes to start and to elect leaders.
const OTHERS_START_WITHIN: Duration = Duration::from_secs(30);
/// After this time the replicas of a node that was admitted with a log that was behind have got the lost
/// writes from others, or were replaced.
const BEHIND_FOR: Duration = Duration::from_secs(600);

/// Result of the comparison of a node's log with what the node had synced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogCheck {
    /// The log has everything.
    Complete,
    /// The log is behind, and it is not known yet whether the node runs elsewhere, or whether its votes are
    /// needed. The node tries again.
    Pending,
    /// The log is behind, and ranges have no quorum without the node.
    Needed,
}

/// What one leader knows of the logs of nodes.
#[derive(Debug, Default)]
struct Known {
    /// How far the logs of nodes were synced, as they reported it. Kept when a node restarts: a registration
    /// whose response was lost is repeated.
    positions: HashMap<NodeId, LogPosition>,
    /// Nodes that were admitted although their log was behind, because their votes were needed, and when.
    admitted_behind: HashMap<NodeId, Instant>,
    attempts: StartAttempts,
    /// When the agreed positions were last updated.
    proposed_at: Option<Instant>,
}

/// Keeps how far the logs of nodes are synced, and compares the logs of nodes that start.
pub(crate) struct LogPositions {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    /// Locked after the view of the cluster.
    known: Mutex<Known>,
}

impl LogPositions {
    pub(crate) fn new(meta: Arc<Meta>, registry: Arc<Registry>) -> Self {
        Self { meta, registry, known: Mutex::default() }
    }

    /// Forgets what nodes reported: this member was elected just now.
    pub(crate) fn reset(&self) {
        *self.known.lock() = Known::default();
    }

    /// Notes the last group of synced writes in the log of a node, from a heartbeat; 0: not reported.
    pub(crate) fn note(&self, node: NodeId, start: Incarnation, synced: u64) {
        if synced > 0 {
            let mut known = self.known.lock();
            let position = known.positions.entry(node).or_default();
            *position = LogPosition { start, synced }.max(*position);
        }
    }

    /// Notes that a node was admitted; `is_behind`: although its log lacks synced writes.
    pub(crate) fn note_admission(&self, node: NodeId, is_behind: bool) {
        let mut known = self.known.lock();
        if is_behind {
            known.admitted_behind.insert(node, Instant::now());
        } else {
            known.admitted_behind.remove(&node);
        }
    }

    /// Proposes the positions that have changed since the last update, if the next one is due.
    pub(crate) async fn propose(&self, term: u64) -> Result<(), RequestError> {
        let positions = self.changed_positions();
        if positions.is_empty() {
            return Ok(());
        }
        self.meta.propose(Command::NoteLogPositions { positions }, Some(term)).await.map(drop)
    }

    fn changed_positions(&self) -> Vec<(NodeId, LogPosition)> {
        let state = self.meta.state();
        let mut known = self.known.lock();
        known.positions.retain(|node, _| state.nodes().contains_key(node));
        known
            .admitted_behind
            .retain(|node, at| state.nodes().contains_key(node) && at.elapsed() < BEHIND_FOR);
        if state.version() < ClusterVersion::NODE_LOGS {
            return Vec::new();
        }
        let agreed = |node: &NodeId| state.log_position(*node);
        let reported = known.positions.iter().map(|(node, position)| (*node, *position));
        let mut positions: Vec<_> =
            reported.filter(|(node, position)| agreed(node) < Some(*position)).collect();
        let now = Instant::now();
        if known.proposed_at.is_some_and(|last| now < last + EVERY) {
            // After a start at once: a copy of the directory from before the start is behind from then on.
            positions.retain(|(node, position)| {
                agreed(node).is_none_or(|agreed| agreed.start < position.start)
            });
        } else if !positions.is_empty() {
            known.proposed_at = Some(now);
        }
        positions.sort_by_key(|(node, _)| *node);
        positions
    }

    /// Compares the log of a starting node with the last position that the node reported. A node whose log
    /// is behind is refused if it still runs elsewhere, or if its ranges have a quorum without it.
    pub(crate) fn check(&self, node: NodeId, log: LogPosition) -> Result<LogCheck, RequestError> {
        let view = self.registry.view();
        let mut known = self.known.lock();
        let expected = known.positions.get(&node).copied().max(view.state.log_position(node));
        let is_behind = |expected: &LogPosition| log < *expected && !fault!(AcceptOldCopies);
        let Some(expected) = expected.filter(is_behind) else {
            return Ok(LogCheck::Complete);
        };
        let heard = Heard {
            last: view.reports.nodes.heartbeat(node).map(|(at, _)| at),
            listening_since: view.reports.nodes.listening_since(),
        };
        let mut afterwards = String::new();
        let why = match known.attempts.is_running_elsewhere(node, log, &heard, view.now) {
            None => return Ok(LogCheck::Pending),
            Some(true) => {
                format!("node {node} is running, and this is an older copy of its data directory")
            }
            Some(false) => match known.quorum_without(node, &view) {
                Quorum::Present => {
                    afterwards = format!(". Then decommission node {node}");
                    format!(
                        "the data directory of node {node} lacks writes that the node had synced: it was \
                         restored from an older copy, or its disk loses writes and should be checked"
                    )
                }
                Quorum::Possible
                    if known.attempts.waited(node, log, view.now) < OTHERS_START_WITHIN =>
                {
                    return Ok(LogCheck::Pending);
                }
                // The attempt is kept: it is repeated if the response gets lost.
                Quorum::Possible | Quorum::Missing => {
                    tracing::error!(
                        node_id = %node,
                        "a node restarted without writes that it had synced, and is admitted because some \
                         of its ranges have no quorum without it"
                    );
                    return Ok(LogCheck::Needed);
                }
            },
        };
        known.attempts.end(node, log);
        tracing::warn!(
            node_id = %node,
            log_start = %log.start,
            log_synced = log.synced,
            expected_start = %expected.start,
            expected_synced = expected.synced,
            "a node whose log is behind was refused"
        );
        let what_to_do = "start the node with an empty data directory: it joins as a new one, and gets its \
                          replicas from the others";
        Err(RequestError::new(Reason::Condition, format!("{why}. {what_to_do}{afterwards}")))
    }
}

impl Known {
    /// Whether all ranges with a replica on `node` have a quorum without it.
    fn quorum_without(&self, node: NodeId, view: &View<'_>) -> Quorum {
        let states = view.node_states();
        let is_behind = |other: NodeId| {
            let is_up = states.get(&other) == Some(&NodeState::Up);
            self.admitted_behind.contains_key(&other) || (self.attempts.has(other) && !is_up)
        };
        let ranges = view.state.ranges().iter().filter(|range| range.replica_on(node).is_some());
        let quorums =
            ranges.map(|range| Quorum::without(node, range, &view.reports, &states, is_behind));
        quorums.min().unwrap_or(Quorum::Present)
    }
}
