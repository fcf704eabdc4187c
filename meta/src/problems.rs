//! The problems of the cluster for operators, the most serious first. Each names the command that fixes it, or that
//! shows when it has passed.

use crate::health::Kind;
use crate::member::{DiskWatch, LinkWatch, Meta};
use crate::oracle::Oracle;
use crate::registry::{NodeState, RangeCounts, RangeHealth, View, Waits};
use crate::replica_progress::ReplicaProgress;
use crate::settings::Settings;
use crate::state::{MetaState, NodeIntent};
use isotherm_transport::Peers;
use isotherm_types::limits::SHOWN_KEY_BYTES_MAX;
use isotherm_types::{NodeId, RangeId, Timestamp};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A connection to another member that is down for longer is reported as a problem.
const LINK_DOWN_AFTER: Duration = Duration::from_secs(2);
/// Age in full hours above which a timestamp that a setting protects is reported. The protection of an interrupted backup expires
/// at this age by default.
const PROTECTED_HOURS: u64 = 24;
/// An intent of this age is reported. The intents of a dead coordinator end sooner, also with an election.
const LONG_WAIT_MS: u64 = 5000;
const ENABLE_SCHEDULER: &str =
    "no replica is added or removed until `isotherm config set scheduler.enabled true`";

/// Finds problems of the nodes and of this member.
pub(crate) struct Problems {
    meta: Arc<Meta>,
    oracle: Oracle,
    disk: Arc<DiskWatch>,
    links: Arc<LinkWatch>,
    /// Connections to the other members.
    peers: Peers,
}

/// The cluster with the state of each node.
struct Nodes<'a> {
    view: &'a View<'a>,
    states: &'a HashMap<NodeId, NodeState>,
}

pub(crate) fn names<T: std::fmt::Display>(ids: &[T], total: u64) -> String {
    let named: Vec<_> = ids.iter().map(ToString::to_string).collect();
    let more = if total > ids.len() as u64 { ", …" } else { "" };
    format!("{}{more}", named.join(", "))
}

fn version_problem(state: &MetaState) -> Option<String> {
    let (version, oldest) = (state.version(), isotherm_types::ClusterVersion::OLDEST);
    (version < oldest).then(|| {
        format!(
            "the cluster is at version {version}, and writes wait until it has raised itself to {oldest}: `isotherm upgrade \
             status` shows what that waits for"
        )
    })
}

fn unavailable_problem(ranges: &RangeCounts) -> Option<String> {
    let (count, total) = (ranges.unavailable, ranges.total);
    (count > 0).then(|| {
        format!(
            "{count} of {total} ranges are unavailable: {}; start their nodes, or run `isotherm recover plan` if \
             those are lost",
            names(&ranges.unavailable_ids, count)
        )
    })
}

fn degraded_problem(ranges: &RangeCounts, settings: &Settings) -> Option<String> {
    let (count, total, first) = (ranges.degraded, ranges.total, ranges.degraded_ids.first()?);
    let remedy = match settings.scheduler.enabled {
        true => format!("`isotherm range explain {first}` shows what the repair waits for"),
        false => ENABLE_SCHEDULER.to_owned(),
    };
    let which = names(&ranges.degraded_ids, count);
    Some(format!("{count} of {total} ranges are under-replicated: {which}; {remedy}"))
}

/// Too many replicas are a problem only if nothing removes them.
fn surplus_problem(state: &MetaState, settings: &Settings) -> Option<String> {
    let count = (!settings.scheduler.enabled).then(|| ReplicaProgress::of(state).to_remove)?;
    (count > 0).then(|| format!("{count} replicas exceed replica.count; {ENABLE_SCHEDULER}"))
}

fn catch_up_problem(ranges: &RangeCounts) -> Option<String> {
    let (count, ids) = (ranges.catching_up, &ranges.catching_up_ids);
    (count > 0).then(|| {
        format!(
            "{count} replicas need a snapshot or are far behind, of {}: stop no node until they have caught up, \
             which `isotherm node can-stop ID --wait` waits for",
            names(ids, count)
        )
    })
}

/// The start of a key, without characters that a terminal would interpret.
pub(crate) fn quoted(key: &[u8]) -> String {
    let shown = &key[..key.len().min(SHOWN_KEY_BYTES_MAX)];
    let more = if shown.len() < key.len() { "…" } else { "" };
    match std::str::from_utf8(shown) {
        Ok(text) => format!("{text:?}{more}"),
        Err(_) => format!("b\"{}\"{more}", shown.escape_ascii()),
    }
}

/// The primary range of a blocked transaction, a clause about its state, and a remedy.
pub(crate) fn primary_of(
    waits: &Waits,
    view: &View<'_>,
    states: &HashMap<NodeId, NodeState>,
) -> Option<(RangeId, String, String)> {
    let primary = view.state.ranges().locate(&waits.primary)?;
    let (health, primary) = (RangeHealth::of(primary, &view.reports, states, 0), primary.id);
    let is_late = |node| view.reports.nodes.is_late(node, view.now);
    Some(match view.live_leader(primary) {
        Some(node) if is_late(node) => (
            primary,
            format!("whose leader {node} has stopped reporting"),
            format!("check that {node} runs; another node takes over if a quorum is left"),
        ),
        Some(node) if !health.is_unavailable => (
            primary,
            format!("which {node} leads"),
            format!(
                "check that both ranges accept writes and that their leaders reach each other, or try \
                 `isotherm node drain {node}`"
            ),
        ),
        leader => (
            primary,
            format!("which has no {}", if leader.is_some() { "quorum" } else { "leader" }),
            "start its nodes, or run `isotherm recover plan` if those are lost".to_owned(),
        ),
    })
}

/// The oldest intent, if it should have been decided by now.
fn wait_problem(Nodes { view, states }: &Nodes<'_>) -> Option<String> {
    let waits = view.longest_waits().into_iter().find(|waits| waits.oldest_ms >= LONG_WAIT_MS)?;
    let (primary, state, remedy) = primary_of(waits, view, states)?;
    Some(format!(
        "a transaction has blocked key {} in {} for {} s: it waits for its primary range, key {} in {primary}, {state}; {remedy}",
        quoted(&waits.key),
        waits.range,
        waits.oldest_ms / 1000,
        quoted(&waits.primary),
    ))
}

/// The oldest timestamp that a setting protects, if that keeps much history.
/// Names the oldest job that reaches no checkpoint, among the live nodes on which such jobs hold all threads, or among the others.
pub(crate) fn stuck_job(view: &View<'_>, blocks_all: bool) -> Option<String> {
    let jobs = view.reports.stuck_jobs.iter().filter(|(id, job)| {
        job.blocks_all == blocks_all && view.reports.nodes.state(**id, view.now).counts_as_alive()
    });
    let (id, job) = jobs.max_by_key(|(_, job)| job.seconds)?;
    let user = if job.user.is_empty() { String::new() } else { format!(" for {:?}", job.user) };
    let effect = match blocks_all {
        true => ", and such jobs hold all threads, so the node runs no statement, total or scan",
        false => "",
    };
    Some(format!(
        "a job of the class {}{user} has held a thread of node {id} for {} s without reaching a checkpoint{effect}: \
         check the node's disk, and restart the node if this lasts",
        job.class, job.seconds
    ))
}

fn history_problem(state: &MetaState, now: Timestamp) -> Option<String> {
    let (name, protection) =
        state.effective_protections().into_iter().min_by_key(|(_, protection)| protection.at)?;
    let age_ms = now.physical_ms().saturating_sub(protection.at.physical_ms());
    let hours = age_ms / (60 * 60 * 1000);
    (hours > PROTECTED_HOURS).then(|| {
        format!(
            "old versions of the last {hours} h are kept for {}, and use disk space: complete it, or give it up with \
             `isotherm config set {name} \"\"`",
            protection.owner
        )
    })
}

impl Nodes<'_> {
    fn in_state(&self, state: NodeState) -> Vec<NodeId> {
        let is_gone = |id| self.view.state.intent(id) == NodeIntent::Decommissioned;
        let states = self.states.iter().filter(|(id, s)| **s == state && !is_gone(**id));
        let mut nodes: Vec<_> = states.map(|(id, _)| *id).collect();
        nodes.sort();
        nodes
    }

    fn bootstrap_problem(&self) -> Option<String> {
        if self.view.state.is_bootstrapped() {
            return None;
        }
        let awaited = self.view.state.founding().map_or(0, |f| f.nodes);
        let missing = awaited.saturating_sub(self.in_state(NodeState::Up).len());
        Some(format!(
            "not bootstrapped: waiting for {missing} of {awaited} nodes; start each with \
             `isotherm node --data-dir DIR --meta HOST:PORT`. If they have data of a meta service that lost its disks, \
             stop this one and run `isotherm recover meta`"
        ))
    }

    /// Since when a node that is down has been silent.
    fn silence(&self, id: NodeId) -> String {
        let secs = |at: Instant| self.view.now.saturating_duration_since(at).as_secs();
        let nodes = &self.view.reports.nodes;
        match nodes.heartbeat(id) {
            _ if !nodes.has_heard_of(id) => {
                "not heard of since this meta leader took over".to_owned()
            }
            Some((at, _)) => format!("no heartbeat for {} s", secs(at)),
            None => {
                let started = secs(nodes.silent_since(id, self.view.now));
                format!("it started {started} s ago and has not sent a heartbeat yet")
            }
        }
    }

    fn down(&self) -> Vec<String> {
        let problem = |id: NodeId| {
            let address = &self.view.state.nodes()[&id].details.address;
            match self.view.reports.damaged_nodes.get(&id) {
                Some(what) => format!(
                    "node {id} ({address}) stays out because its data are damaged: have its \
                     disk checked, then start it once as `isotherm node --clear-damage`. Use an empty data \
                     directory only if no range is unavailable, and keep the old one; found was: {what}"
                ),
                None => format!(
                    "node {id} ({address}) is down: {}; start it, or run \
                     `isotherm node decommission {id}` if it is lost and no range is unavailable",
                    self.silence(id)
                ),
            }
        };
        self.in_state(NodeState::Down).into_iter().map(problem).collect()
    }

    /// Nodes that count as up for some more seconds, although another one has started at their address.
    fn replaced(&self) -> Vec<String> {
        let records = self.view.state.nodes();
        let mut by_start: Vec<_> = records.iter().collect();
        by_start.sort_by_key(|(_, record)| record.incarnation);
        let newest: HashMap<_, _> =
            by_start.into_iter().map(|(id, record)| (&record.details.address, *id)).collect();
        let problem = |id: NodeId| {
            let address = &records[&id].details.address;
            let other = newest[address];
            (other != id).then(|| {
                format!(
                    "node {id} ({address}) is down: node {other} has its address; remove it with \
                     `isotherm node decommission {id}`"
                )
            })
        };
        self.in_state(NodeState::Up).into_iter().filter_map(problem).collect()
    }

    fn damaged_ranges(&self) -> impl Iterator<Item = String> {
        self.view.reports.damaged_ranges.iter().map(|(id, ranges)| {
            let which = names(&ranges[..ranges.len().min(10)], ranges.len() as u64);
            format!(
                "node {id} cannot read its replicas of ranges {which}: have its disk checked; they \
                 are removed and rebuilt as soon as all others of these ranges are there. If the disk fails, \
                 run `isotherm node decommission {id}`"
            )
        })
    }

    /// Ranges whose intact replicas are no quorum. Their repair needs the damaged ones to follow.
    fn ranges_without_intact_quorum(&self) -> Option<String> {
        let reported = &self.view.reports.damaged_ranges;
        let is_stuck = |id: &RangeId| {
            let is_damaged = |node| reported.get(&node).is_some_and(|ranges| ranges.contains(id));
            self.view.state.ranges().get(*id).is_some_and(|range| {
                let damaged = range.voters().filter(|voter| is_damaged(voter.node)).count();
                damaged > 0 && 2 * damaged >= range.voters().count()
            })
        };
        let stuck: BTreeSet<_> = reported.values().flatten().copied().filter(is_stuck).collect();
        let named: Vec<_> = stuck.iter().take(10).collect();
        (!stuck.is_empty()).then(|| {
            format!(
                "half or more of the replicas of {} are damaged: if that lasts, run `isotherm recover plan`, or \
                 restore a backup if none is intact",
                names(&named, stuck.len() as u64)
            )
        })
    }

    fn waiting_repairs(&self) -> impl Iterator<Item = String> {
        let waits = |id: &NodeId| {
            self.view.reports.nodes.heartbeat(*id).is_some_and(|(_, node)| node.repair_waits)
        };
        self.in_state(NodeState::Up).into_iter().filter(waits).map(|id| {
            format!(
                "node {id} cannot repair a damaged file yet, and its reads get slower meanwhile: have its disk checked; \
                 the repair needs three replicas of each range, and no obstacle in `isotherm node can-stop {id}`"
            )
        })
    }

    fn read_only(&self) -> impl Iterator<Item = String> {
        let nodes = self.in_state(NodeState::ReadOnly).into_iter();
        nodes.map(|id| format!("node {id} is read-only: its disk is nearly full; free space, or move its replicas away with \
                 `isotherm node decommission {id}`"))
    }

    /// Nodes whose disk usage exceeds `limit`, so that they get no replicas.
    fn full(&self, limit: f64) -> impl Iterator<Item = String> {
        self.in_state(NodeState::Up).into_iter().filter_map(move |id| {
            let (_, heartbeat) = self.view.reports.nodes.heartbeat(id)?;
            let (free, total) = (heartbeat.disk_free_bytes, heartbeat.disk_total_bytes);
            let used = 1.0 - free as f64 / total as f64;
            (total > 0 && used > limit).then(|| {
                format!(
                    "node {id} gets no more replicas: {:.0} % of its disk are used; free space, or add a node with \
                     `isotherm node --data-dir DIR --meta HOST:PORT`",
                    used * 100.0
                )
            })
        })
    }

    fn unknown(&self) -> Option<String> {
        let unknown = self.in_state(NodeState::Unknown);
        (!unknown.is_empty()).then(|| {
            let which = names(&unknown, unknown.len() as u64);
            format!(
                "this meta leader took over a moment ago and has not heard of {which} yet; run \
                 `isotherm status` again"
            )
        })
    }
}

impl Problems {
    pub(crate) fn new(
        meta: Arc<Meta>,
        oracle: Oracle,
        disk: Arc<DiskWatch>,
        links: Arc<LinkWatch>,
        peers: Peers,
    ) -> Self {
        Self { meta, oracle, disk, links, peers }
    }

    /// All problems, each as a sentence for the operator.
    pub(crate) fn find(
        &self,
        view: &View<'_>,
        states: &HashMap<NodeId, NodeState>,
        ranges: &RangeCounts,
        not_voting: &[NodeId],
    ) -> Vec<String> {
        let nodes = Nodes { view, states };
        // Not those of `Meta::settings`, which would lock the state a second time.
        let settings = Settings::parse(view.state.settings(), view.state.founding());
        let mut problems = Vec::new();
        problems.extend(view.outdated_state());
        problems.extend(version_problem(&view.state));
        let clock_problem = self.oracle.clock_problem();
        let waits_for_clock = clock_problem.is_some() && self.oracle.check_clock().is_err();
        problems.extend(clock_problem);
        problems.extend(view.state.recoveries().problems());
        problems.extend(nodes.bootstrap_problem());
        // Nodes cannot start while the clock is in doubt. They look lost, and the remedies for that destroy data.
        if !waits_for_clock {
            problems.extend(unavailable_problem(ranges));
            problems.extend(nodes.down());
            problems.extend(nodes.replaced());
            problems.extend(view.reports.health.problems(Kind::Nodes));
            problems.extend(wait_problem(&nodes));
            problems.extend(degraded_problem(ranges, &settings));
            problems.extend(catch_up_problem(ranges));
        }
        problems.extend(nodes.ranges_without_intact_quorum());
        problems.extend(nodes.damaged_ranges());
        problems.extend(nodes.waiting_repairs());
        problems.extend(stuck_job(view, true));
        problems.extend(nodes.read_only());
        problems.extend(nodes.full(settings.scheduler.disk_full));
        problems.extend(self.disk_problem());
        problems.extend(self.member_problem());
        problems.extend(self.links.view().problems(Kind::Members));
        problems.extend(self.vote_problem(not_voting));
        problems.extend(self.clock_problem());
        // The end of the window is at most a few seconds ahead of the time.
        problems.extend(history_problem(&view.state, view.state.window().high));
        problems.extend(surplus_problem(&view.state, &settings));
        if !waits_for_clock {
            problems.extend(nodes.unknown());
        }
        problems
    }

    fn disk_problem(&self) -> Option<String> {
        let me = self.meta.me().get();
        let why = || {
            format!(
                "the disk of meta member {me}, which leads, is nearly full; free space, or run \
                 `isotherm meta replace {me} NEW=HOST:PORT`"
            )
        };
        self.disk.is_nearly_full().then(why)
    }

    fn is_unreachable(&self, member: NodeId) -> bool {
        let down = self.peers.link_down_since(member);
        down.is_some_and(|since| since.elapsed() > LINK_DOWN_AFTER)
    }

    fn vote_problem(&self, not_voting: &[NodeId]) -> Option<String> {
        let reached = not_voting.iter().filter(|id| !self.is_unreachable(**id));
        let ids: Vec<_> = reached.map(|id| id.get()).collect();
        let (count, members, which) = (ids.len(), self.meta.members().len(), names(&ids, 0));
        (count > 0).then(|| {
            format!("{count} of {members} meta members do not vote: {which}; their logs say why. Replace a broken \
                 one with `isotherm meta replace ID NEW=HOST:PORT`")
        })
    }

    fn member_problem(&self) -> Option<String> {
        let members = self.meta.members();
        let others = members.iter().filter(|(id, _)| *id != self.meta.me());
        let unreachable: Vec<_> = others
            .filter(|(id, _)| self.is_unreachable(*id))
            .map(|(id, address)| format!("{} ({address})", id.get()))
            .collect();
        (!unreachable.is_empty()).then(|| {
            let (count, members, which) =
                (unreachable.len(), members.len(), unreachable.join(", "));
            format!("{count} of {members} meta members cannot be reached: {which}; start them, or replace a lost \
                 one with `isotherm meta replace ID NEW=HOST:PORT`")
        })
    }

    fn clock_problem(&self) -> Option<String> {
        let skew = self.oracle.skew_secs().filter(|_| self.oracle.clock_problem().is_none())?;
        let (secs, where_) = (skew.unsigned_abs(), if skew < 0 { "behind" } else { "ahead of" });
        Some(format!(
            "timestamps are {secs} s {where_} the clock of meta member {}: a clock jumped; \
             timestamps follow it slowly. Synchronize the clocks of the machines in `isotherm meta list`",
            self.meta.me().get()
        ))
    }
}
