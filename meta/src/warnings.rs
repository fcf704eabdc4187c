//! What operators should know although the cluster is healthy. Clients can cause these, or they may be intended, so unlike problems they change
//! no exit code.

use crate::clock_watch::ClockWatch;
use crate::diagnosis::overloaded_nodes;
use crate::health::Kind;
use crate::history::holder_warnings;
use crate::member::{LinkWatch, Roster};
use crate::oracle::wall_us;
use crate::outlook::outlook;
use crate::problems::stuck_job;
use crate::registry::View;
use isotherm_types::limits::CLOCK_SKEW_MAX;
use isotherm_types::{NodeId, Timestamp};
use std::time::Duration;

/// All warnings, each as a sentence. `oldest_read` is the oldest timestamp that a read has registered.
pub(crate) fn warnings(
    view: &View<'_>,
    clocks: &ClockWatch,
    links: &LinkWatch,
    roster: &Roster,
    oldest_read: Option<Timestamp>,
) -> Vec<String> {
    let slow_members = links.view().warnings(Kind::Members);
    differing_clocks(clocks)
        .into_iter()
        .chain(view.reports.health.warnings(Kind::Nodes))
        .chain(slow_members)
        .chain(outlook(view, &roster.certificates_until(), wall_us() / 1_000_000))
        .chain(overload(view))
        .chain(stuck_job(view, false))
        .chain(refused_scripts(view))
        .chain(holder_warnings(view, oldest_read))
        .collect()
}

fn overload(view: &View<'_>) -> Option<String> {
    let found = overloaded_nodes(&view.reports.activities.recent(&view.reports.nodes, view.now))?;
    Some(format!("{} {}", found.what, found.remedy.trim_end_matches('.')))
}

fn differing_clocks(watch: &ClockWatch) -> Option<String> {
    let clocks = watch.now_ms();
    let (first, first_ms) = clocks.iter().max_by_key(|(_, ms)| **ms)?;
    let (last, last_ms) = clocks.iter().min_by_key(|(_, ms)| **ms)?;
    let lead = Duration::from_millis(first_ms - last_ms);
    (lead > CLOCK_SKEW_MAX).then(|| {
        format!(
            "the clock of meta member {} is {} s ahead of that of member {}, and rows expire by the clock of the \
             leader; synchronize them until `isotherm status` shows the same time for all",
            first.get(),
            lead.as_secs(),
            last.get()
        )
    })
}

fn refused_scripts(view: &View<'_>) -> Option<String> {
    let count = |id: &NodeId| {
        let nodes = &view.reports.nodes;
        let (_, heartbeat) = nodes.heartbeat(*id)?;
        nodes.state(*id, view.now).counts_as_alive().then_some((heartbeat.scripts_refused, *id))
    };
    let counts: Vec<_> = view.state.nodes().keys().filter_map(count).collect();
    let total = counts.iter().map(|(count, _)| *count).fold(0, u64::saturating_add);
    let (_, node) = counts.iter().max().filter(|_| total > 0)?;
    Some(format!(
        "Redis scripts were refused ({total} lately; see the log of {node}), and libraries may hide that and lose \
         updates: allow them with `isotherm config set redis.scripts full-rights`, or with `true` for all users"
    ))
}
