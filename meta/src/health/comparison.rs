//! Compares the reports of one moment. Nothing is slow by itself, only beside others that are much faster.

use isotherm_types::NodeId;
use isotherm_types::health::{HealthReport, Impairment};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A link or a disk is slow if it takes more than this many times as long as others.
const SLOW_FACTOR: u32 = 3;
/// The weight of a zone, which its processes share. Most small numbers divide it.
const ZONE_WEIGHT: u64 = 720_720;

/// The processes that are judged, each with its zone if it has one.
pub(crate) type Zones = BTreeMap<NodeId, Option<String>>;
/// The two ends of a link, the lower id first.
pub(super) type Ends = (NodeId, NodeId);
pub(super) type Reports<'a> = BTreeMap<NodeId, &'a HealthReport>;

/// The round trip of a link that does not answer.
pub(super) const BROKEN: Duration = Duration::MAX;

#[derive(Debug, Default)]
pub(super) struct Impairments {
    pub impaired: BTreeMap<NodeId, Impairment>,
    /// The slow and broken links for which neither end is to blame, with their round trips.
    pub links: BTreeMap<Ends, Duration>,
}

/// The processes that run, by their own report or by that of a peer, with their links.
struct Graph<'a> {
    /// The zone of each, if there are several, and its share of that zone's weight.
    places: BTreeMap<NodeId, (Option<&'a str>, u64)>,
    /// The worse of both directions.
    links: BTreeMap<Ends, Duration>,
}

impl<'a> Graph<'a> {
    fn new(zones: &'a Zones, reports: &Reports<'_>) -> Self {
        let measured = || {
            reports
                .iter()
                .flat_map(|(from, r)| r.links.iter().map(|(to, trip)| (*from, *to, *trip)))
        };
        let reached: BTreeSet<_> =
            measured().filter_map(|(_, to, trip)| trip.and(Some(to))).collect();
        let running =
            zones.iter().filter(|(id, _)| reports.contains_key(id) || reached.contains(id));
        let mut sizes = BTreeMap::new();
        running.clone().for_each(|(_, zone)| *sizes.entry(zone.as_deref()).or_insert(0) += 1);
        let place = |zone: Option<&'a str>| match zone {
            Some(_) if sizes.len() > 1 => (zone, ZONE_WEIGHT / sizes[&zone]),
            _ => (None, ZONE_WEIGHT),
        };
        let places: BTreeMap<_, _> =
            running.map(|(id, zone)| (*id, place(zone.as_deref()))).collect();
        let mut links = BTreeMap::new();
        for (from, to, trip) in measured() {
            if from != to && places.contains_key(&from) && places.contains_key(&to) {
                let worst = links.entry((from.min(to), from.max(to))).or_insert(Duration::ZERO);
                *worst = trip.unwrap_or(BROKEN).max(*worst);
            }
        }
        Self { places, links }
    }

    /// The links within a zone are always faster, so they are no measure for these.
    fn between_zones(&self) -> impl Iterator<Item = (Ends, Duration)> {
        let crosses =
            |(a, b): &Ends| self.places[a].0.is_none() || self.places[a].0 != self.places[b].0;
        self.links.iter().filter(move |(ends, _)| crosses(ends)).map(|(ends, trip)| (*ends, *trip))
    }

    fn weight<'b>(&self, ids: impl Iterator<Item = &'b NodeId>) -> u64 {
        ids.map(|id| self.places[id].1).sum()
    }

    /// `found`, unless it has half of the cluster or more.
    fn if_minority(&self, found: BTreeMap<NodeId, Impairment>) -> BTreeMap<NodeId, Impairment> {
        if self.weight(found.keys()) * 2 < self.weight(self.places.keys()) {
            found
        } else {
            BTreeMap::new()
        }
    }

    fn bad_links(&self, reports: &Reports<'_>, slow_above: Duration) -> BTreeMap<Ends, Duration> {
        let fastest = self.between_zones().map(|(_, trip)| trip).min().unwrap_or_default();
        let limit = slow_above.max(fastest.saturating_mul(SLOW_FACTOR));
        let lag = |id| reports.get(&id).map_or(Duration::ZERO, |report| report.lag);
        // Whatever the limit is, a node must get no leaders that their followers would leave.
        let links = self.links.iter().map(|(ends, trip)| (*ends, *trip));
        links
            .filter(|&((a, b), trip)| {
                trip == BROKEN || trip > limit.max(lag(a) + lag(b)) || is_suspected(reports, (a, b))
            })
            .collect()
    }

    /// The processes that have `bad` links to most other zones.
    fn isolated(&self, bad: &BTreeMap<Ends, Duration>) -> BTreeMap<NodeId, Impairment> {
        // For each process: the weights of its bad and its good peers, and the best of its bad links.
        let mut tallies = BTreeMap::new();
        for ((a, b), trip) in self.between_zones() {
            for (id, peer) in [(a, b), (b, a)] {
                let (against, good, best) = tallies.entry(id).or_insert((0, 0, BROKEN));
                if bad.contains_key(&(a, b)) {
                    *against += self.places[&peer].1;
                    *best = trip.min(*best);
                } else {
                    *good += self.places[&peer].1;
                }
            }
        }
        // With a margin: the healthy ones of three zones have as many bad peers as good ones, if all links are known.
        let isolated =
            tallies.into_iter().filter(|(_, (against, good, _))| *against * 2 > *good * 3);
        let cause = |best| {
            if best == BROKEN { Impairment::Unreachable } else { Impairment::SlowLinks(best) }
        };
        self.if_minority(isolated.map(|(id, (_, _, best))| (id, cause(best))).collect())
    }

    fn slow_disks(
        &self,
        reports: &Reports<'_>,
        slow_above: Duration,
    ) -> BTreeMap<NodeId, Impairment> {
        let mut syncs: Vec<_> =
            self.places.keys().filter_map(|id| Some((reports.get(id)?.sync, *id))).collect();
        syncs.sort_unstable();
        let (all, mut faster) = (self.weight(syncs.iter().map(|(_, id)| id)), 0);
        let median = syncs.iter().find(|(_, id)| {
            faster += self.places[id].1;
            faster * 2 > all
        });
        let limit = median.map_or(slow_above, |(sync, _)| slow_above.max(*sync * SLOW_FACTOR));
        syncs
            .into_iter()
            .filter(|(sync, _)| *sync > limit)
            .map(|(sync, id)| (id, Impairment::SlowDisk(sync)))
            .collect()
    }
}

fn is_suspected(reports: &Reports<'_>, (a, b): Ends) -> bool {
    let suspects =
        |id, peer| reports.get(&id).is_some_and(|report| report.suspects.contains(&peer));
    suspects(a, b) || suspects(b, a)
}

/// What `reports` show. The links of a process that `was_isolated` a moment ago heal one by one, and are not held against its
/// peers.
pub(super) fn compare(
    zones: &Zones,
    reports: &Reports<'_>,
    slow_above: Duration,
    was_isolated: impl Fn(NodeId) -> bool,
) -> Impairments {
    let graph = Graph::new(zones, reports);
    let mut links = graph.bad_links(reports, slow_above);
    let isolated = graph.isolated(&links);
    let is_usual = links.len() * 2 >= graph.links.len();
    let is_to_blame = |id: &NodeId| isolated.contains_key(id) || was_isolated(*id);
    links.retain(|(a, b), trip| {
        !is_to_blame(a) && !is_to_blame(b) && (*trip == BROKEN || !is_usual)
    });
    // Requests over a link that loses packets stall for seconds, so it is of no more use than a broken one.
    links
        .iter_mut()
        .filter(|(ends, _)| is_suspected(reports, **ends))
        .for_each(|(_, trip)| *trip = BROKEN);
    let mut impaired = graph.slow_disks(reports, slow_above);
    // One slow link moves nothing: all leaders would crowd into the third zone for as long as the distances are uneven.
    for (&(a, b), _) in links.iter().filter(|(_, trip)| **trip == BROKEN) {
        impaired.extend([(a, Impairment::BrokenLink(b)), (b, Impairment::BrokenLink(a))]);
    }
    impaired.extend(isolated);
    Impairments { impaired, links }
}
