//! Builds a range map from descriptors of any age.
//!
//! The result may lag, like every map: the reports of the nodes bring it up to date. It must only never prove to a node
//! that a current replica is gone, so it has no descriptor that was changed or made up, except at version 0.

use isotherm_types::{Key, KeyRange, NodeId, RangeDescriptor, RangeEpoch, RangeId};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The newest descriptors that do not overlap, in key order. Successive owners of a key have increasing versions.
pub(super) fn newest(mut all: Vec<RangeDescriptor>) -> Vec<RangeDescriptor> {
    // Placeholders of an earlier attempt.
    all.retain(|d| d.epoch.version > 0);
    all.sort_by_key(|d| Reverse((d.epoch.version, d.epoch.conf_ver, d.id)));
    let mut seen = BTreeSet::new();
    let mut taken: BTreeMap<Key, RangeDescriptor> = BTreeMap::new();
    for d in all {
        let start = d.span.start().clone();
        let before = taken.range(..start.clone()).next_back();
        let after = taken.range(start.clone()..).next();
        let overlaps =
            before.into_iter().chain(after).any(|(_, newer)| newer.span.overlaps(&d.span));
        if seen.insert(d.id) && !overlaps {
            taken.insert(start, d);
        }
    }
    taken.into_values().collect()
}

/// The spans that the result of [`newest`] leaves out.
pub(super) fn holes(ranges: &[RangeDescriptor]) -> Vec<KeyRange> {
    let (mut holes, mut from) = (Vec::new(), Key::new());
    for d in ranges {
        if from != *d.span.start() {
            holes.extend(KeyRange::new(from, d.span.start().clone()).ok());
        }
        from = d.span.end().clone();
    }
    if ranges.is_empty() || !from.is_empty() {
        holes.extend(KeyRange::new(from, Key::new()).ok());
    }
    holes
}

/// Stands for the unknown ranges of `span`, and is unavailable. Every real range supersedes it.
pub(super) fn placeholder(id: RangeId, span: KeyRange, nodes: &[NodeId]) -> RangeDescriptor {
    RangeDescriptor { epoch: RangeEpoch::default(), ..RangeDescriptor::first(id, span, nodes) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use isotherm_types::RangeMap;

    fn range(id: u64, start: &'static str, end: &'static str, version: u64) -> RangeDescriptor {
        let first =
            RangeDescriptor::first(RangeId(id), KeyRange::new(start, end).unwrap(), &[NodeId(1)]);
        RangeDescriptor { epoch: RangeEpoch { version, conf_ver: 1 }, ..first }
    }

    #[test]
    fn any_part_of_a_history_gives_a_map_that_the_current_ranges_replace() {
        // Splits at m and t, a merge at m, and a split at f.
        let current = [range(1, "", "f", 5), range(4, "f", "t", 5), range(3, "t", "", 3)];
        let former = [
            range(1, "", "", 1),
            range(1, "", "m", 2),
            range(2, "m", "", 2),
            range(2, "m", "t", 3),
            range(1, "", "t", 4),
        ];
        let history = [&former[..], &current[..]].concat();
        for subset in 0..1_usize << history.len() {
            let known = (0..history.len()).filter(|n| subset & (1 << *n) != 0);
            let known: Vec<_> = known.map(|n| history[n].clone()).collect();
            let mut ranges = newest(known.clone());
            assert!(current.iter().all(|d| known.contains(d) == ranges.contains(d)), "{ranges:?}");
            for (id, span) in (100..).zip(holes(&ranges)) {
                ranges.push(placeholder(RangeId(id), span, &[NodeId(2)]));
            }
            let mut map = RangeMap::default();
            map.apply(&ranges).unwrap();
            map.check_tiling();
            let applied = map.apply(&current);
            assert!(map.iter().eq(&current), "{applied:?} for {ranges:?}");
        }
    }
}
