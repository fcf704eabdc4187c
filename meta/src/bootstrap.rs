//! The initial ranges of a cluster: their boundaries and the nodes of their replicas.

use isotherm_scheduler::FailureDomains;
use isotherm_types::labels::separation;
use isotherm_types::{Key, KeyRange, NodeId, RaftTiming};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The first printable ASCII character; there are [`CHARACTERS`] of them.
const FIRST: u8 = 0x20;
const CHARACTERS: usize = 0x7e - 0x20 + 1;
/// With more replicas per node than this, Raft heartbeats are less frequent.
const FAST_REPLICAS_PER_NODE_MAX: usize = 200;

/// Boundaries that divide the key space evenly into `ranges` ranges: printable prefixes of two
/// characters, or more if there are not enough of those.
pub fn split_keys(ranges: usize) -> Vec<Key> {
    let mut len = 2;
    let mut prefixes = CHARACTERS * CHARACTERS;
    while prefixes < ranges {
        len += 1;
        prefixes *= CHARACTERS;
    }
    (1..ranges).map(|i| prefix(i * prefixes / ranges, len)).collect()
}

/// The `number`-th prefix of `len` characters.
fn prefix(mut number: usize, len: usize) -> Key {
    let mut key = vec![FIRST; len];
    for place in key.iter_mut().rev() {
        let character = u8::try_from(number % CHARACTERS).expect("there are 95 characters");
        *place = FIRST + character;
        number /= CHARACTERS;
    }
    key.into()
}

/// A node that can host replicas, with its labels and its advertised address.
pub type Candidate = (NodeId, BTreeMap<String, String>, Option<String>);

/// Spans of the initial ranges with the nodes of their replicas, at most one per node. The first replica
/// of each range is placed round-robin. The others go to the node whose labels and host separate it best from
/// the nodes chosen so far (by the same ranking as in the scheduler); among equal
/// nodes to the one with the fewest replicas.
pub fn plan(ranges: usize, replicas: usize, nodes: &[Candidate]) -> Vec<(KeyRange, Vec<NodeId>)> {
    let keys = split_keys(ranges);
    let spans = KeyRange::all().split_at(&keys).expect("the keys ascend and none is empty");
    let places: Vec<_> = nodes.iter().map(|(_, labels, at)| (labels, at.as_deref())).collect();
    let ranked = FailureDomains::of(&places).ranked;
    // Without labels, round-robin alone is exactly even. With labels, the first replicas of all ranges
    // are counted in advance.
    let has_labels = !ranked.value_counts.is_empty();
    let mut replicas_on = vec![0usize; nodes.len()];
    (0..spans.len()).for_each(|i| replicas_on[i % nodes.len()] += usize::from(has_labels));
    let mut place = |i: usize| -> Vec<NodeId> {
        let mut chosen = vec![i % nodes.len()];
        while chosen.len() < replicas.min(nodes.len()) {
            let spread = |n: usize| -> Vec<usize> {
                let of_label = |label: usize| -> usize {
                    let value = |n: usize| ranked.nodes[n][label];
                    chosen.iter().map(|&c| usize::from(separation(value(c), value(n)))).sum()
                };
                (0..ranked.value_counts.len()).map(of_label).collect()
            };
            let next = (0..nodes.len())
                .filter(|n| !chosen.contains(n))
                .min_by_key(|&n| {
                    let distance = (n + nodes.len() - i % nodes.len()) % nodes.len();
                    (Reverse(spread(n)), replicas_on[n], distance)
                })
                .expect("there are more nodes than replicas so far");
            chosen.push(next);
        }
        chosen[1..].iter().for_each(|&n| replicas_on[n] += usize::from(has_labels));
        chosen.into_iter().map(|n| nodes[n].0).collect()
    };
    spans.into_iter().enumerate().map(|(i, span)| (span, place(i))).collect()
}

/// Raft timing of the data ranges. It depends on the number of replicas per node.
pub fn timing(nodes: usize, ranges: usize, replicas: usize) -> RaftTiming {
    let per_node = (ranges * replicas.min(nodes)).div_ceil(nodes.max(1));
    if per_node > FAST_REPLICAS_PER_NODE_MAX { RaftTiming::RELAXED } else { RaftTiming::FAST }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use std::collections::{BTreeSet, HashMap};

    /// One node per entry, labelled with that zone; `None`: without a label.
    fn in_zones(zones: &[Option<&str>]) -> Vec<Candidate> {
        let labels = |zone: &str| BTreeMap::from([("zone".to_owned(), zone.to_owned())]);
        let node = |(n, zone): (u64, &Option<&str>)| {
            (NodeId(n), zone.map(labels).unwrap_or_default(), None)
        };
        (1..).zip(zones).map(node).collect()
    }

    #[test]
    fn initial_replicas_of_a_range_are_in_different_zones() {
        let nodes = in_zones(&[Some("a"), Some("b"), Some("c"), Some("c"), Some("a")]);
        let zone = |n: &NodeId| nodes[(n.get() - 1) as usize].1["zone"].clone();
        for (_, holders) in plan(50, 3, &nodes) {
            let zones: BTreeSet<_> = holders.iter().map(zone).collect();
            assert_eq!(zones.len(), 3, "{holders:?}");
        }
    }

    #[test]
    fn initial_replicas_of_a_range_are_on_different_hosts() {
        let mut nodes = in_zones(&[None; 4]);
        for ((_, _, address), given) in nodes.iter_mut().zip(["x:1", "x:2", "y:1", "z:1"]) {
            *address = Some(given.to_owned());
        }
        for (_, holders) in plan(8, 3, &nodes) {
            assert!(holders.contains(&NodeId(3)) && holders.contains(&NodeId(4)), "{holders:?}");
        }
    }

    #[test]
    fn racks_do_not_cost_an_initial_range_a_zone() {
        let mut nodes = in_zones(&["a", "b", "c", "a", "a"].map(Some));
        for ((_, labels, _), rack) in nodes.iter_mut().zip(["1", "1", "1", "2", "3"]) {
            labels.insert("rack".to_owned(), rack.to_owned());
        }
        for (_, holders) in plan(10, 3, &nodes) {
            assert!(holders.contains(&NodeId(2)) && holders.contains(&NodeId(3)), "{holders:?}");
        }
    }

    /// Checks all orders in which the nodes can register.
    #[test]
    fn nodes_of_one_zone_share_evenly() {
        for first in 0..4 {
            for second in first + 1..4 {
                let mut rest = ["a", "b"].into_iter();
                let zones: Vec<_> = (0..4)
                    .map(|n| if n == first || n == second { Some("c") } else { rest.next() })
                    .collect();
                let mut counts = HashMap::<_, usize>::new();
                for (_, holders) in plan(8, 3, &in_zones(&zones)) {
                    holders.into_iter().for_each(|n| *counts.entry(n).or_default() += 1);
                }
                let mut counts: Vec<_> = counts.into_values().collect();
                counts.sort_unstable();
                assert_eq!(counts, [4, 4, 8, 8], "{zones:?}");
            }
        }
    }

    #[test]
    fn any_number_of_ranges_tiles_the_key_space() {
        for ranges in (1..=500).chain([9_025, 9_026, 10_000]) {
            let keys = split_keys(ranges);
            assert_eq!(keys.len(), ranges - 1);
            assert!(keys.is_sorted_by(|a, b| a < b), "{ranges}");
            let printable = |key: &Key| key.iter().all(|c| (0x20..=0x7e).contains(c));
            assert!(keys.iter().all(printable), "{ranges}");
            assert!(KeyRange::all().split_at(&keys).is_some());
        }
        assert_eq!(split_keys(9_026)[0].len(), 3);
        assert_eq!(split_keys(9_025)[0].len(), 2);
    }

    #[test]
    fn replicas_are_spread_evenly_and_never_share_a_node() {
        let nodes = in_zones(&[None; 5]);
        let mut first = HashMap::<_, usize>::new();
        let mut all = HashMap::<_, usize>::new();
        for (_, holders) in plan(50, 3, &nodes) {
            assert_eq!(holders.len(), 3);
            let mut distinct = holders.clone();
            distinct.sort();
            distinct.dedup();
            assert_eq!(distinct.len(), 3);
            *first.entry(holders[0]).or_default() += 1;
            holders.into_iter().for_each(|n| *all.entry(n).or_default() += 1);
        }
        assert!(nodes.iter().all(|(n, ..)| first[n] == 10 && all[n] == 30), "{first:?} {all:?}");
    }

    #[test]
    fn fewer_nodes_than_replicas_get_one_each() {
        let planned = plan(4, 3, &in_zones(&[None]));
        assert!(planned.iter().all(|(_, holders)| holders == &[NodeId(1)]));
    }

    #[test]
    fn many_replicas_per_node_relax_the_timing() {
        assert_eq!(timing(3, 200, 3), RaftTiming::FAST);
        assert_eq!(timing(3, 201, 3), RaftTiming::RELAXED);
        assert_eq!(timing(10, 500, 3), RaftTiming::FAST);
    }
}
