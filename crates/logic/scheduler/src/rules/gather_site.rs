//! Chooses the zone and the node where leaders gather.

use crate::Liveness;
use crate::format::Percent;
use crate::gathering::Site;
use crate::node_state::NodeState;
use crate::round::SchedulingRound;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// A zone or a node replaces another one if this many times as many requests enter there.
const STANDS_OUT: f64 = 1.5;
/// With this smaller lead over the zone of the meta leader, a zone keeps the leaders that it has.
const KEEPS: f64 = 1.2;
/// Fewer requests per second may be a monitor's, and say nothing about the callers.
const REQUESTS_MIN: f64 = 2.0;

fn entered(node: &NodeState<'_>) -> f64 {
    let rates = node.view.requests.filter(|_| node.view.liveness == Liveness::Up);
    rates.map_or(0.0, |rates| rates.entered)
}

fn beats(requests: f64, others: f64, factor: f64) -> bool {
    requests >= REQUESTS_MIN && requests >= factor * others
}

/// The best site for `ranges`, which are gathered at `current` so far. `None` if no node of theirs may lead. Nodes without a
/// zone count as one zone.
pub(super) fn choose(
    round: &SchedulingRound<'_>,
    ranges: &[usize],
    current: Option<&Site>,
) -> Option<Site> {
    let nodes = eligible(round, ranges);
    let mut of_zones: BTreeMap<Option<&str>, f64> = BTreeMap::new();
    for node in &round.nodes {
        *of_zones.entry(node.zone()).or_default() += entered(node);
    }
    let of_zone = |zone: Option<&str>| of_zones.get(&zone).copied().unwrap_or(0.0);
    let (wanted, meta) = (round.settings.leader_zone.as_deref(), round.view.meta_zone.as_deref());
    let find = |zone: Option<&str>| nodes.iter().find(|node| node.zone() == zone).map(|n| n.zone());

    let named = wanted.and_then(|zone| find(Some(zone)));
    let held = current.and_then(|site| find(site.zone.as_deref()));
    let usual = held
        .filter(|&zone| beats(of_zone(zone), of_zone(meta), KEEPS))
        .or(meta.and_then(|zone| find(Some(zone))))
        .or(held)
        .unwrap_or(nodes.first()?.zone());
    let zones = nodes.iter().map(|node| node.zone());
    let busiest = zones.max_by(|a, b| of_zone(*a).total_cmp(&of_zone(*b)));
    let busiest = busiest.filter(|&zone| beats(of_zone(zone), of_zone(usual), STANDS_OUT));
    let zone = named.or(busiest).unwrap_or(usual);

    let inside = || nodes.iter().copied().filter(|node| node.zone() == zone);
    let usual = inside().find(|node| current.is_some_and(|site| site.node == node.id()));
    let usual = usual.or(inside().next())?;
    let busiest = inside().max_by(|a, b| entered(a).total_cmp(&entered(b)));
    let node =
        busiest.filter(|node| beats(entered(node), entered(usual), STANDS_OUT)).unwrap_or(usual);

    let all: f64 = of_zones.values().sum();
    let is_one_zone = of_zones.len() == 1;
    let here = if is_one_zone { entered(node) } else { of_zone(zone) };
    let stands_out = !is_one_zone && beats(here, of_zone(meta), STANDS_OUT);
    let mut why = if named.is_some() {
        "leaders.zone names that zone".to_owned()
    } else if (stands_out && zone != meta) || beats(here, all - here, 1.0) {
        format!("{} of the requests enter there", Percent(here / all))
    } else if !is_one_zone && zone == meta {
        "no zone stands out, and the meta leader is there".to_owned()
    } else {
        "no place stands out, and one is faster than several".to_owned()
    };
    if let Some(wanted) = wanted.filter(|_| named.is_none()) {
        why = format!("no node in zone {wanted:?} of leaders.zone can lead, and {why}");
    }
    let attracts_meta = zone.is_some() && zone != meta && (named.is_some() || stands_out);
    Some(Site { node: node.id(), zone: zone.map(str::to_owned), attracts_meta, why })
}

/// The nodes that may lead and have a replica of one of `ranges`. Those that lead the most of them come first.
fn eligible<'r, 'a>(round: &'r SchedulingRound<'a>, ranges: &[usize]) -> Vec<&'r NodeState<'a>> {
    let mut led: BTreeMap<u32, usize> = BTreeMap::new();
    for &i in ranges {
        for &n in round.members(i) {
            *led.entry(n).or_default() += usize::from(n == round.leaders[i]);
        }
    }
    let mut led: Vec<_> = led.into_iter().collect();
    led.sort_by_key(|&(n, count)| (Reverse(count), n));
    led.into_iter().filter_map(|(n, _)| round.node(n)).filter(|node| node.may_lead).collect()
}
