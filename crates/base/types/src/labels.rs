//! The labels of processes: which count most for placement, and whether a quorum survives the loss of a zone.

use std::collections::{BTreeMap, BTreeSet};

/// The label that outranks all others.
const ZONE: &str = "zone";
/// The number of a value that is missing or empty.
const UNKNOWN: u32 = u32::MAX;
/// The [`separation`] of two different values.
pub const SEPARATE: u8 = 3;

/// The zone of a process. An empty one is unknown: that is what a template makes of a missing value.
pub fn zone_of(labels: &BTreeMap<String, String>) -> Option<&str> {
    labels.get(ZONE).map(String::as_str).filter(|zone| !zone.is_empty())
}

/// The labels of nodes as numbers, the most significant label first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RankedLabels {
    /// How many values each label has.
    pub value_counts: Vec<usize>,
    /// For each node, the number of its value of each label.
    pub nodes: Vec<Vec<u32>>,
}

impl RankedLabels {
    /// `zone` comes first. Labels with few values follow, because they name the largest failure domains.
    pub fn of(nodes: &[&BTreeMap<String, String>]) -> Self {
        let mut values: BTreeMap<&str, BTreeMap<&str, u32>> = BTreeMap::new();
        for (name, value) in nodes.iter().copied().flatten().filter(|(_, value)| !value.is_empty())
        {
            let known = values.entry(name).or_default();
            let next = known.len() as u32;
            known.entry(value).or_insert(next);
        }
        let mut ranked: Vec<_> = values.into_iter().collect();
        ranked.sort_by_key(|(name, values)| (*name != ZONE, values.len()));
        let numbers = |labels: &BTreeMap<String, String>| -> Vec<u32> {
            let known = ranked.iter().map(|(name, values)| values.get(labels.get(*name)?.as_str()));
            known.map(|number| number.copied().unwrap_or(UNKNOWN)).collect()
        };
        Self {
            value_counts: ranked.iter().map(|(_, values)| values.len()).collect(),
            nodes: nodes.iter().copied().map(numbers).collect(),
        }
    }
}

/// How good it is that two replicas have these values of [`RankedLabels::nodes`]. An unknown value may be the same as the
/// other or not, so summed over all pairs, `a+b+c` is better than `a+b+unknown`, and that is better than `a+a+b`.
pub fn separation(a: u32, b: u32) -> u8 {
    match (a, b) {
        (UNKNOWN, _) | (_, UNKNOWN) => SEPARATE - 1,
        _ if a == b => 0,
        _ => SEPARATE,
    }
}

/// What the loss of one zone does to some Raft groups.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ZoneRisk<'a> {
    /// The zones without which a group has no quorum.
    pub critical: BTreeSet<&'a str>,
    is_in_doubt: bool,
}

impl<'a> ZoneRisk<'a> {
    /// Adds a group whose number of voters is `voters`. `running` has the zone of each voter that counts.
    pub fn add(&mut self, voters: usize, running: &[Option<&'a str>]) {
        let count = |zone: Option<&'a str>| running.iter().filter(|other| **other == zone).count();
        let is_fatal = |lost: usize| running.len() - lost <= voters / 2;
        let unknown = count(None);
        self.is_in_doubt |= is_fatal(unknown);
        for zone in running.iter().copied().flatten() {
            let lost = count(Some(zone));
            self.is_in_doubt |= is_fatal(lost + unknown);
            if is_fatal(lost) {
                self.critical.insert(zone);
            }
        }
    }

    /// Whether all groups survive the loss of any one zone; `None` if that depends on zones that are unknown.
    pub fn survives(&self) -> Option<bool> {
        if self.critical.is_empty() { (!self.is_in_doubt).then_some(true) } else { Some(false) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ranked(nodes: &[(&str, &str)]) -> RankedLabels {
        let labels = |(zone, rack): &(&str, &str)| {
            BTreeMap::from(
                [("zone", *zone), ("rack", *rack)].map(|(n, v)| (n.to_owned(), v.to_owned())),
            )
        };
        let nodes: Vec<_> = nodes.iter().map(labels).collect();
        RankedLabels::of(&nodes.iter().collect::<Vec<_>>())
    }

    #[test]
    fn zone_outranks_other_labels_and_an_empty_one_is_no_zone() {
        let ranked = ranked(&[("a", "1"), ("b", "1"), ("c", "2"), ("", "2")]);
        assert_eq!(ranked.value_counts, [3, 2]);
        let [a, b, c, none] = [0, 1, 2, 3].map(|n: usize| ranked.nodes[n][0]);
        let beside_a_and_b = |third| separation(a, third) + separation(b, third);
        assert!(beside_a_and_b(c) > beside_a_and_b(none));
        assert!(beside_a_and_b(none) > beside_a_and_b(a));
    }

    #[test]
    fn survival_of_a_zone_is_never_guessed() {
        for (voters, running, survives, critical) in [
            (3, "a b c", Some(true), ""),
            (3, "a a b", Some(false), "a"),
            (3, "a b", Some(false), "ab"),
            (3, "a b ?", None, ""),
            (3, "? ? ?", None, ""),
            (3, "a a ?", Some(false), "a"),
            (4, "a a b c", Some(false), "a"),
            (5, "a a b b c", Some(true), ""),
            (5, "a b c d ?", Some(true), ""),
        ] {
            let zones: Vec<_> =
                running.split(' ').map(|zone| (zone != "?").then_some(zone)).collect();
            let mut risk = ZoneRisk::default();
            risk.add(voters, &zones);
            assert_eq!(risk.survives(), survives, "{running}");
            assert_eq!(risk.critical.into_iter().collect::<String>(), critical, "{running}");
        }
    }
}
