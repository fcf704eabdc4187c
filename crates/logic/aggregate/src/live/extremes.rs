//! The smallest values of a multiset that changes.

/// Number of different values that are kept.
const KEPT: usize = 4;

/// The smallest different values of a multiset, each with its number. When all of them were removed although there
/// are others, the smallest value is unknown, and the rows have to be read again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
// In this order, so that `least` reads one cache line.
#[repr(C)]
pub struct Extremes {
    len: usize,
    /// There may be other values, all of them larger than those that are kept.
    has_more: bool,
    values: [i128; KEPT],
    counts: [u64; KEPT],
}

/// The smallest value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Least {
    /// There are no values.
    None,
    Value(i128),
    Unknown,
}

impl Extremes {
    pub fn add(&mut self, value: i128) {
        let kept = &self.values[..self.len];
        let at = kept.partition_point(|kept| *kept < value);
        if kept.get(at) == Some(&value) {
            self.counts[at] += 1;
            return;
        }
        if at == self.len && (self.has_more || at == KEPT) {
            // It may be larger than one of the others.
            self.has_more = true;
            return;
        }
        if self.len == KEPT {
            self.has_more = true;
        } else {
            self.len += 1;
        }
        self.values.copy_within(at..self.len - 1, at + 1);
        self.counts.copy_within(at..self.len - 1, at + 1);
        (self.values[at], self.counts[at]) = (value, 1);
    }

    /// Removes a value that was added.
    pub fn remove(&mut self, value: i128) {
        let at = self.values[..self.len].iter().position(|kept| *kept == value);
        // Otherwise it is one of the others, of which there may be more.
        let Some(at) = at else { return };
        self.counts[at] -= 1;
        if self.counts[at] == 0 {
            self.values.copy_within(at + 1..self.len, at);
            self.counts.copy_within(at + 1..self.len, at);
            self.len -= 1;
        }
    }

    #[inline]
    pub fn least(&self) -> Least {
        match (self.values[..self.len].first(), self.has_more) {
            (Some(least), _) => Least::Value(*least),
            (None, true) => Least::Unknown,
            (None, false) => Least::None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    proptest! {
        #[test]
        fn least_value_is_exact_or_unknown(steps in prop::collection::vec((any::<bool>(), -9i128..9), 0..300)) {
            let (mut extremes, mut model) = (Extremes::default(), BTreeMap::<i128, u64>::new());
            let mut known = 0;
            for (adds, value) in &steps {
                if *adds {
                    extremes.add(*value);
                    *model.entry(*value).or_default() += 1;
                } else if let Some(count) = model.get_mut(value) {
                    extremes.remove(*value);
                    *count -= 1;
                    if *count == 0 {
                        model.remove(value);
                    }
                }
                match (extremes.least(), model.keys().next()) {
                    (Least::Value(least), Some(expected)) => {
                        prop_assert_eq!(least, *expected);
                        known += 1;
                    }
                    (Least::None, None) => known += 1,
                    (Least::Unknown, _) => {}
                    (found, expected) => prop_assert!(false, "{:?} instead of {:?}", found, expected),
                }
            }
            // The first removals cannot empty what is kept.
            prop_assert!(steps.len() < KEPT || known > 0);
        }
    }
}
