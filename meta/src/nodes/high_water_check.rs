//! Finds out whether the agreed state is an older copy, and continues above everything that was issued since (ADR 0029).
//!
//! A copy cannot tell its own age, but the nodes can: each keeps the [`HighWater`] marks that it was sent. A leader
//! compares them with its state before it serves the node.

use crate::member::{Meta, unexpected};
use crate::oracle::Oracle;
use crate::registry::Registry;
use crate::request_error::{Reason, RequestError};
use crate::state::{Command, LeaderId, MetaState, Reply};
use isotherm_types::limits::NODES_MAX;
use isotherm_types::{ClusterVersion, HighWater, Incarnation, NodeId, RangeId, Timestamp};
use parking_lot::Mutex;
use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What is skipped beyond the marks of a node: more than is issued between two of its heartbeats.
const RANGE_GAP: u64 = 10_000;
const NODE_GAP: u64 = 100;
const TIME_GAP_MS: u64 = 3_000;
/// Time for which a request for ids waits for the nodes to report to a new leader.
const REPORTS_TIMEOUT: Duration = Duration::from_millis(2500);
/// After this time most nodes may be lost, and new ones are needed to repair what is left.
const MOST_LOST_AFTER: Duration = Duration::from_secs(60);
const REPORTS_POLL: Duration = Duration::from_millis(50);

/// What one leadership has found out.
#[derive(Default)]
struct Compared {
    term: u64,
    /// Nodes that know nothing newer than the agreed state.
    nodes: HashSet<NodeId>,
    /// Whether enough nodes have reported for ids to be issued.
    are_enough: bool,
}

/// Compares what nodes know with the agreed state.
pub(crate) struct HighWaterCheck {
    meta: Arc<Meta>,
    registry: Arc<Registry>,
    oracle: Oracle,
    /// Locked last.
    compared: Mutex<Compared>,
    /// Held while ids are skipped, so that several nodes with the same marks cause one entry.
    skipping: tokio::sync::Mutex<()>,
}

fn unavailable(why: impl Into<String>) -> RequestError {
    RequestError::new(Reason::Unavailable, why.into())
}

/// Marks above all that can have been issued since a node learned of these.
pub(crate) fn with_gap(marks: HighWater) -> HighWater {
    HighWater {
        range: RangeId(marks.range.get().saturating_add(RANGE_GAP)),
        node: NodeId(marks.node.get().saturating_add(NODE_GAP)),
        incarnation: Incarnation(marks.incarnation.get().saturating_add(NODES_MAX as u64)),
        timestamp: Timestamp::from_physical_ms(marks.timestamp.physical_ms() + TIME_GAP_MS),
    }
}

/// The nodes that have replicas.
fn hosts(state: &MetaState) -> BTreeSet<NodeId> {
    state.ranges().iter().flat_map(|d| &d.replicas).map(|replica| replica.node).collect()
}

impl HighWaterCheck {
    pub(crate) fn new(meta: Arc<Meta>, registry: Arc<Registry>, oracle: Oracle) -> Self {
        Self { meta, registry, oracle, compared: Mutex::default(), skipping: Default::default() }
    }

    /// Uses what the leadership of `term` has found out. `false` if a later one has begun.
    fn with(&self, term: u64, use_it: impl FnOnce(&mut Compared) -> bool) -> bool {
        let mut compared = self.compared.lock();
        if compared.term < term {
            *compared = Compared { term, ..Compared::default() };
        }
        compared.term == term && use_it(&mut compared)
    }

    /// The marks for `node` to keep. It learns of a window only from the leader that owns it, and only after that leader has
    /// compared its marks. So the timestamp that a node first reports to a leader is that of an earlier window.
    pub(crate) fn marks_for(&self, node: NodeId, state: &MetaState) -> HighWater {
        let LeaderId { term, member } = state.window().leader_id;
        if member == self.meta.me() && self.with(term, |c| c.nodes.contains(&node)) {
            return state.high_water();
        }
        HighWater { timestamp: Timestamp::ZERO, ..state.high_water() }
    }

    /// Whether `node` knows of more than can have been issued according to the agreed state.
    fn is_ahead(&self, term: u64, node: NodeId, marks: HighWater) -> bool {
        let state = self.meta.state();
        let (mut known, window) = (state.high_water(), state.window());
        let is_own = window.leader_id == LeaderId { term, member: self.meta.me() };
        if is_own && !self.with(term, |c| c.nodes.contains(&node)) {
            known.timestamp = Timestamp(window.low.get() - 1);
        }
        marks.exceeds(known)
    }

    /// Compares the marks of a node of this cluster, and skips what was issued according to them. `supports`: the newest
    /// cluster version of its software.
    pub(crate) async fn compare(
        &self,
        node: NodeId,
        marks: HighWater,
        supports: ClusterVersion,
    ) -> Result<(), RequestError> {
        let term = self.meta.leading()?;
        if self.is_ahead(term, node, marks) {
            let _guard = self.skipping.lock().await;
            // A deposed leader is behind its nodes, too.
            self.meta.check_term(term).await?;
            if self.is_ahead(term, node, marks) {
                self.check_can_skip(node, marks, supports)?;
                self.skip(term, node, marks).await?;
            }
        }
        self.registry.view().reports.ahead.remove(&node);
        self.with(term, |compared| compared.nodes.insert(node));
        Ok(())
    }

    /// Lets the node wait if the copy has no ranges yet, or a version without the commands to continue.
    fn check_can_skip(
        &self,
        node: NodeId,
        marks: HighWater,
        supports: ClusterVersion,
    ) -> Result<(), RequestError> {
        let mut view = self.registry.view();
        let has_ranges = view.state.is_bootstrapped() || marks.range == RangeId(0);
        if has_ranges && view.state.version() >= ClusterVersion::OLDER_COPIES {
            view.reports.ahead.clear();
            return Ok(());
        }
        let ahead = &mut view.reports.ahead;
        let is_first = ahead.is_empty();
        if ahead.len() < NODES_MAX {
            ahead.insert(node, supports);
        }
        let why = view.outdated_state().unwrap_or_default();
        if is_first {
            tracing::error!("{why}");
        }
        Err(unavailable(why))
    }

    async fn skip(&self, term: u64, node: NodeId, marks: HighWater) -> Result<(), RequestError> {
        let to = with_gap(marks);
        tracing::error!(
            node_id = %node,
            ?to,
            "the meta service was started from an older copy of its state, and continues above what the nodes know. \
             Repeat all changes of users, tokens, revocations, indexes and settings since that copy"
        );
        self.oracle.skip_to(to.timestamp);
        match self.meta.propose(Command::SkipTo(to), Some(term)).await? {
            Reply::Done => Ok(()),
            other => Err(unexpected(other)),
        }
    }

    /// Refuses timestamps while they could be repeated ones. The next heartbeat of the node ends that.
    pub(crate) fn check_timestamps(
        &self,
        node: NodeId,
        marks: HighWater,
    ) -> Result<(), RequestError> {
        if self.is_ahead(self.meta.leading()?, node, marks) {
            return Err(unavailable("this node knows a newer state of the meta service"));
        }
        self.registry.view().outdated_state().map_or(Ok(()), |why| Err(unavailable(why)))
    }

    /// Waits until the nodes that run have had their marks compared: two seconds after the election at most. A node that
    /// starts may have been down since a copy was made, so its own marks prove nothing.
    pub(crate) async fn wait_for_running_nodes(&self) -> Result<(), RequestError> {
        let is_waiting = |term| {
            let view = self.registry.view();
            view.reports.nodes.is_in_grace(view.now)
                && !self.with(term, |c| {
                    c.are_enough || hosts(&view.state).iter().all(|node| c.nodes.contains(node))
                })
        };
        while is_waiting(self.meta.leading()?) {
            tokio::time::sleep(REPORTS_POLL).await;
        }
        Ok(())
    }

    /// Waits until new ids of ranges and nodes may be issued: all nodes with replicas have reported to this leader, or half
    /// of them when the others count as down, or one after [`MOST_LOST_AFTER`].
    pub(crate) async fn wait_for_reports(&self) -> Result<(), RequestError> {
        let deadline = Instant::now() + REPORTS_TIMEOUT;
        loop {
            match self.check_reports(self.meta.leading()?) {
                Err(_) if Instant::now() < deadline => tokio::time::sleep(REPORTS_POLL).await,
                checked => return checked,
            }
        }
    }

    /// As [`Self::wait_for_reports`], without waiting.
    pub(crate) fn check_reports(&self, term: u64) -> Result<(), RequestError> {
        let view = self.registry.view();
        if let Some(why) = view.outdated_state() {
            return Err(unavailable(why));
        }
        if self.with(term, |compared| compared.are_enough) {
            return Ok(());
        }
        let (hosts, nodes) = (hosts(&view.state), &view.reports.nodes);
        let has_reported =
            |node: &&NodeId| nodes.heartbeat(**node).is_some() && !nodes.lacks_reports(**node);
        let (all, heard) = (hosts.len(), hosts.iter().filter(has_reported).count());
        let needed = match view.now.saturating_duration_since(nodes.listening_since()) {
            _ if nodes.is_in_grace(view.now) => all,
            waited if waited < MOST_LOST_AFTER => all.div_ceil(2),
            _ => all.min(1),
        };
        if heard < needed {
            return Err(unavailable(format!(
                "only {heard} of {all} nodes with data have reported to this meta leader, and the others may know ids that \
                 it does not: start them first"
            )));
        }
        self.with(term, |compared| std::mem::replace(&mut compared.are_enough, true));
        Ok(())
    }
}
