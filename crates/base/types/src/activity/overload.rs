//! For how long a node was overloaded, and by what.

use std::collections::BTreeMap;

/// The overload of a node during some time, or the sum of several such reports.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Overload {
    /// The time in which requests waited long for their admission, or were refused.
    pub micros: u64,
    /// The cost of those requests by their user, as far as that is known.
    pub users: Tallies,
    /// Their cost by their kind: `reads`, `writes`, or `calls` that were not decoded.
    pub kinds: Tallies,
    /// The microseconds of CPU time that each class of the pacer has used, with or without overload.
    pub paced: Tallies,
}

impl Overload {
    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        self.micros = self.micros.saturating_add(other.micros);
        for (sum, more) in [
            (&mut self.users, &other.users),
            (&mut self.kinds, &other.kinds),
            (&mut self.paced, &other.paced),
        ] {
            more.iter().for_each(|(name, count)| sum.add(name, count));
        }
    }
}

/// Counts by name, in bounded memory. Of too many names, the new one takes over the lowest count (the Space-Saving algorithm), so
/// a count is too high by at most the total divided by [`Self::NAMES_MAX`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Tallies(BTreeMap<String, u64>);

impl Tallies {
    /// Most names.
    pub const NAMES_MAX: usize = 16;
    /// Longer names are cut.
    pub const NAME_BYTES_MAX: usize = 128;

    /// Adds `count` to that of `name`.
    pub fn add(&mut self, name: &str, mut count: u64) {
        let name = &name[..name.floor_char_boundary(Self::NAME_BYTES_MAX)];
        if let Some(sum) = self.0.get_mut(name) {
            *sum = sum.saturating_add(count);
            return;
        }
        if self.0.len() == Self::NAMES_MAX
            && let Some((lowest, inherited)) = self.iter().min_by_key(|(_, count)| *count)
        {
            let lowest = lowest.to_owned();
            self.0.remove(&lowest);
            count = count.saturating_add(inherited);
        }
        self.0.insert(name.to_owned(), count);
    }

    /// All names with their counts.
    pub fn iter(&self) -> impl Iterator<Item = (&str, u64)> {
        self.0.iter().map(|(name, count)| (name.as_str(), *count))
    }

    /// The name with the highest count.
    pub fn largest(&self) -> Option<(&str, u64)> {
        self.iter().max_by_key(|(_, count)| *count)
    }

    /// The sum of all counts.
    pub fn total(&self) -> u64 {
        self.0.values().copied().fold(0, u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frequent_name_is_found_among_many_rare_ones() {
        let mut tallies = Tallies::default();
        for number in 0..1000 {
            tallies.add(&format!("{number}{}", "é".repeat(100)), 2);
            if number >= 500 {
                tallies.add("loud", 1);
            }
        }
        assert_eq!(tallies.largest().map(|(name, _)| name), Some("loud"));
        assert_eq!((tallies.total(), tallies.iter().count()), (2500, Tallies::NAMES_MAX));
    }
}
