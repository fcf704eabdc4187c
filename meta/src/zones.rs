//! Whether the ranges and the meta service survive the loss of any one zone.
//!
//! If not, that is a warning and no problem: a cluster in one or two zones is as its operator has set it up, and scripts
//! rely on the exit code of `status`. A move that is under way is judged by the voters that it leads to.

use crate::member::{Meta, Roster};
use crate::registry::View;
use crate::state::NodeIntent;
use isotherm_types::NodeId;
use isotherm_types::labels::{ZoneRisk, zone_of};
use isotherm_types::limits::{NAMED_ZONES_MAX, cut_text};
use std::collections::{BTreeMap, BTreeSet};

/// What the loss of one zone does to the ranges, or to the meta service.
#[derive(Debug, Default)]
pub(crate) struct Survival {
    /// `None`: that depends on processes whose zone is unknown.
    pub survives: Option<bool>,
    /// The zones whose loss costs a quorum.
    pub critical: Vec<String>,
    /// Why not, and what to do.
    warning: Option<String>,
}

/// The state of a cluster that has zones.
#[derive(Debug, Default)]
pub(crate) struct ZoneReport {
    pub ranges: Survival,
    pub meta: Survival,
    /// Number of voting nodes and members whose zone is unknown.
    pub without_zone: usize,
}

/// A process with a vote.
#[derive(Clone, Copy)]
struct Voter<'a> {
    id: NodeId,
    zone: Option<&'a str>,
    runs: bool,
}

/// Raft groups of one kind.
#[derive(Default)]
struct Groups<'a> {
    now: ZoneRisk<'a>,
    /// If all voters ran.
    placed: ZoneRisk<'a>,
    without_zone: BTreeSet<NodeId>,
}

fn listed(items: impl ExactSizeIterator<Item = String>, between: &str) -> String {
    let more = (items.len() > NAMED_ZONES_MAX).then(|| "…".to_owned());
    items.take(NAMED_ZONES_MAX).chain(more).collect::<Vec<_>>().join(between)
}

impl<'a> Groups<'a> {
    fn add(&mut self, voters: &[Voter<'a>]) {
        let all: Vec<_> = voters.iter().map(|voter| voter.zone).collect();
        let running: Vec<_> = voters.iter().filter(|v| v.runs).map(|voter| voter.zone).collect();
        self.placed.add(voters.len(), &all);
        self.now.add(voters.len(), &running);
        if running.len() <= voters.len() / 2 {
            // The quorum is lost already, also if no voter is left to name a zone.
            self.now.critical.extend(all.into_iter().flatten());
        }
        self.without_zone.extend(voters.iter().filter(|v| v.zone.is_none()).map(|voter| voter.id));
    }

    /// `what` the groups are, the `kind` of their processes, and the `remedy` for a bad placement.
    fn survival(&self, what: &str, kind: &str, remedy: &str) -> Survival {
        let survives = self.now.survives();
        let mut warning = match survives {
            Some(true) => None,
            Some(false) => {
                let zones =
                    listed(self.now.critical.iter().map(|zone| format!("{zone:?}")), " or ");
                let remedy = match self.placed.critical.is_empty() {
                    true => format!("start or replace each {kind} that is down"),
                    false => remedy.to_owned(),
                };
                Some(format!("{what} would not survive the loss of zone {zones}: {remedy}"))
            }
            None => Some(format!(
                "it is unknown whether {what} would survive the loss of a zone, because no zone is known for {kind} \
                 {}: start each with `--label zone=NAME`",
                listed(self.without_zone.iter().map(|id| id.get().to_string()), ", ")
            )),
        };
        warning.iter_mut().for_each(cut_text);
        let critical = self.now.critical.iter().map(|zone| (*zone).to_owned()).collect();
        Survival { survives, critical, warning }
    }
}

/// What spreads the replicas of all ranges over enough zones.
fn placement_remedy(view: &View<'_>, nodes: &BTreeMap<NodeId, Voter<'_>>) -> &'static str {
    let replicas = view.state.replica_count();
    let usable = nodes.values().filter(|n| n.runs && view.state.intent(n.id) == NodeIntent::Active);
    if replicas < 3 {
        "run nodes in three zones, and `isotherm config set replica.count 3`"
    } else if safe_places(usable.filter_map(|node| node.zone), replicas).len() < replicas {
        "start or add nodes in other zones, until no zone needs half of the replicas of a range"
    } else {
        "there are enough zones; if the scheduler does not fix this, `isotherm range explain RANGE` says why"
    }
}

/// Picks the zones for the replicas of a range, so that each zone has less than half of them. `zones` has an item for each node.
/// If fewer than `replicas` are returned, no placement survives the loss of every zone.
pub(crate) fn safe_places<'a>(
    zones: impl Iterator<Item = &'a str>,
    replicas: usize,
) -> Vec<&'a str> {
    let mut places: Vec<&str> = Vec::new();
    for zone in zones {
        let used = places.iter().filter(|place| **place == zone).count();
        if places.len() < replicas && used < replicas.saturating_sub(1) / 2 {
            places.push(zone);
        }
    }
    places
}

impl ZoneReport {
    /// `None` if no process has a zone, or there are no ranges yet.
    pub(crate) fn of(
        view: &View<'_>,
        meta: &Meta,
        roster: &Roster,
        not_voting: &[NodeId],
    ) -> Option<Self> {
        let member_zones = roster.zones();
        let mut has_zones = !member_zones.is_empty();
        let mut nodes = BTreeMap::new();
        for (&id, record) in view.state.nodes() {
            let zone = zone_of(&record.details.labels);
            let runs = view.reports.nodes.state(id, view.now).counts_as_alive();
            has_zones |= zone.is_some() && view.state.intent(id) != NodeIntent::Decommissioned;
            nodes.insert(id, Voter { id, zone, runs });
        }
        if !has_zones || !view.state.is_bootstrapped() {
            return None;
        }
        let (mut ranges, mut members) = (Groups::default(), Groups::default());
        let node =
            |id: NodeId| nodes.get(&id).copied().unwrap_or(Voter { id, zone: None, runs: false });
        for range in view.state.ranges().iter() {
            let staying = range.voters().filter(|replica| replica.role.may_lead());
            ranges.add(&staying.map(|replica| node(replica.node)).collect::<Vec<_>>());
        }
        // A member that joins may never start, so until the change is complete the former ones count.
        let table = meta.member_table();
        let voters = table.addresses.keys().filter(|id| table.joining != Some(**id)).map(|&id| {
            let zone = member_zones.get(&id).map(String::as_str);
            Voter { id, zone, runs: !not_voting.contains(&id) }
        });
        members.add(&voters.collect::<Vec<_>>());
        let spread_members = "run three or five members with fewer than half of them in each zone; \
                              `isotherm meta replace ID NEW=HOST:PORT` moves one";
        Some(Self {
            ranges: ranges.survival("some ranges", "node", placement_remedy(view, &nodes)),
            meta: members.survival("the meta service", "member", spread_members),
            without_zone: ranges.without_zone.len() + members.without_zone.len(),
        })
    }

    pub(crate) fn warnings(&self) -> Vec<String> {
        self.ranges.warning.iter().chain(&self.meta.warning).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn warning(zones: [Option<&str>; 3], running: u64) -> String {
        let voters =
            (1..).zip(zones).map(|(id, zone)| Voter { id: NodeId(id), zone, runs: id <= running });
        let mut groups = Groups::default();
        groups.add(&voters.collect::<Vec<_>>());
        groups.survival("it", "node", "spread it").warning.unwrap_or_default()
    }

    #[test]
    fn warning_names_the_zone_and_the_remedy() {
        let [a, b, c] = ["a", "b\x1b", "c"].map(Some);
        assert_eq!(warning([a, b, c], 3), "");
        assert!(warning([a, a, c], 3).ends_with("zone \"a\": spread it"));
        assert!(warning([a, b, c], 2).contains(r#"zone "a" or "b\u{1b}": start"#));
        assert!(warning([a, b, c], 0).contains("would not survive"));
        assert!(warning([a, None, c], 3).contains("no zone is known for node 2:"));
    }

    #[test]
    fn no_zone_has_safe_places_for_half_of_the_replicas() {
        let places = |zones: &str, replicas| safe_places(zones.split(' '), replicas).concat();
        assert_eq!(places("a a b c d", 3), "abc");
        assert_eq!(places("a a b b", 3), "ab");
        assert_eq!(places("a a a b c", 5), "aabc");
        assert_eq!(places("a b c", 1), "");
    }
}
