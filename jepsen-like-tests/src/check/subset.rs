//! Finds the operations with an unknown outcome that explain a difference: a subset of amounts with a given sum.
//!
//! Workloads choose amounts at random from a wide interval, so that a wrong difference is not such a sum by
//! chance. The more amounts there are, the likelier that is; therefore subsets of the first amounts are
//! searched first, and callers pass the likeliest ones first.

use std::collections::HashMap;

/// Numbers of amounts among which subsets are searched, one after the other. The effort for n is 2^(n/2).
const WINDOWS: [usize; 4] = [12, 24, 32, AMOUNTS_MAX];
/// Largest number of amounts for which the search is complete.
const AMOUNTS_MAX: usize = 36;

/// Result of a search.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Search {
    /// Positions of amounts with the sum, in ascending order.
    Found(Vec<usize>),
    /// No subset has the sum.
    Impossible,
    /// There are more than [`AMOUNTS_MAX`] amounts, and the first ones have no such subset.
    Undecided,
}

/// Searches a subset of `amounts` with the sum `target`.
pub(super) fn search(amounts: &[i64], target: i64) -> Search {
    for window in WINDOWS {
        let first = &amounts[..amounts.len().min(window)];
        if let Some(subset) = subset_of(first, target) {
            return Search::Found(subset);
        }
        if first.len() == amounts.len() {
            return Search::Impossible;
        }
    }
    Search::Undecided
}

fn subset_of(amounts: &[i64], target: i64) -> Option<Vec<usize>> {
    let (left, right) = amounts.split_at(amounts.len() / 2);
    let mut lefts: HashMap<i64, usize> = HashMap::new();
    for (mask, sum) in sums(left).into_iter().enumerate() {
        lefts.entry(sum).or_insert(mask);
    }
    let mut rights = sums(right).into_iter().enumerate();
    let (low, high) = rights.find_map(|(high, sum)| Some((*lefts.get(&(target - sum))?, high)))?;
    let mask = low | (high << left.len());
    Some((0..amounts.len()).filter(|bit| mask & (1 << bit) != 0).collect())
}

/// The sums of all subsets; the bits of an index are the positions of the members.
fn sums(amounts: &[i64]) -> Vec<i64> {
    let mut sums = vec![0];
    for amount in amounts {
        for index in 0..sums.len() {
            sums.push(sums[index] + amount);
        }
    }
    sums
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn search_agrees_with_all_subsets_of_few_amounts() {
        let mut rng = fastrand::Rng::with_seed(5);
        for _ in 0..300 {
            let amounts: Vec<i64> = (0..rng.usize(0..9)).map(|_| rng.i64(-20..20)).collect();
            let target = rng.i64(-40..40);
            match search(&amounts, target) {
                Search::Found(subset) => {
                    assert!(subset.windows(2).all(|pair| pair[0] < pair[1]));
                    assert_eq!(subset.iter().map(|at| amounts[*at]).sum::<i64>(), target);
                }
                other => {
                    assert_eq!(other, Search::Impossible);
                    assert!(!sums(&amounts).contains(&target), "{amounts:?} {target}");
                }
            }
        }
    }

    #[test]
    fn many_amounts_are_decided_up_to_the_limit() {
        let mut rng = fastrand::Rng::with_seed(6);
        let mut amounts: Vec<i64> = (0..AMOUNTS_MAX).map(|_| 2 * rng.i64(1..1 << 42)).collect();
        let last = amounts[AMOUNTS_MAX - 1];
        assert_eq!(search(&amounts, last + amounts[3]), Search::Found(vec![3, AMOUNTS_MAX - 1]));
        // All amounts are even.
        assert_eq!(search(&amounts, 7), Search::Impossible);
        amounts.push(2);
        assert_eq!(search(&amounts, 7), Search::Undecided);
        assert_eq!(search(&amounts, last), Search::Found(vec![AMOUNTS_MAX - 1]));
    }
}
