//! Which indexes of a node stay in memory.

use crate::status::IndexStatus;
use std::cmp::Reverse;

/// An evicted index takes the place only of indexes that were last read this much earlier, in milliseconds. Otherwise
/// indexes that are all in use would evict and rebuild each other for ever.
const COLDER_MS: u64 = 60_000;

/// What to do so that indexes fit into their memory budget. Names indexes by their position.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct BudgetPlan {
    /// Indexes whose memory is freed.
    pub evict: Vec<usize>,
    /// Evicted indexes that are rebuilt.
    pub rebuild: Vec<usize>,
}

impl BudgetPlan {
    /// Evicts the `indexes` that were not read for the longest time, until the others need at most `bytes_max`. Rebuilds
    /// those that a read has asked for, as far as they fit.
    pub fn new(indexes: &[IndexStatus], bytes_max: usize) -> Self {
        let mut by_age: Vec<_> = indexes.iter().enumerate().collect();
        by_age.sort_by_key(|(_, index)| (index.read_at, Reverse(index.bytes)));
        let in_memory = by_age.iter().filter(|(_, index)| index.bytes > 0);
        let (resident, too_large): (Vec<&(usize, &IndexStatus)>, Vec<_>) =
            in_memory.partition(|(_, index)| index.bytes <= bytes_max);
        // At position n: the memory that is freed if the n coldest are evicted.
        let mut freed = vec![0];
        for (_, index) in &resident {
            freed.push(freed[freed.len() - 1] + index.bytes);
        }
        let evicted_for = |bytes: usize| freed.partition_point(|freed| bytes - freed > bytes_max);
        let (mut bytes, mut rebuild) = (freed[resident.len()], Vec::new());
        for (position, index) in by_age.iter().rev() {
            let Some(wanted) = index.wanted_bytes else { continue };
            let colder = resident
                .partition_point(|(_, other)| other.read_at < index.read_at.minus_ms(COLDER_MS));
            if evicted_for(bytes + wanted) <= colder {
                bytes += wanted;
                rebuild.push(*position);
            }
        }
        let evict = too_large
            .iter()
            .chain(&resident[..evicted_for(bytes)])
            .map(|(position, _)| *position)
            .collect();
        Self { evict, rebuild }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::IndexState;
    use isotherm_types::Timestamp;
    use std::sync::Arc;

    fn ready(bytes: usize, read_at_seconds: u64) -> IndexStatus {
        let definition = Arc::new(r#"{"fn":"sum"}"#.parse().unwrap());
        let read_at = Timestamp::from_physical_ms(read_at_seconds * 1000);
        IndexStatus {
            definition,
            state: IndexState::Ready,
            rows: 1,
            percent: 100,
            bytes,
            read_at,
            wanted_bytes: None,
        }
    }

    fn wanted(bytes: usize, read_at_seconds: u64) -> IndexStatus {
        IndexStatus {
            state: IndexState::Evicted,
            wanted_bytes: Some(bytes),
            ..ready(0, read_at_seconds)
        }
    }

    #[test]
    fn coldest_indexes_are_evicted_first() {
        let indexes = [ready(70, 900), ready(10, 0), ready(20, 0), ready(20, 500)];
        assert_eq!(BudgetPlan::new(&indexes, 120), BudgetPlan::default());
        assert_eq!(BudgetPlan::new(&indexes, 100).evict, [2]);
        assert_eq!(BudgetPlan::new(&indexes, 70).evict, [2, 1, 3]);
    }

    #[test]
    fn wanted_index_replaces_cold_ones_but_none_that_is_in_use() {
        let plan = |other| BudgetPlan::new(&[wanted(60, 900), other], 100);
        assert_eq!(plan(ready(40, 900)), BudgetPlan { evict: vec![], rebuild: vec![0] });
        assert_eq!(plan(ready(60, 800)), BudgetPlan { evict: vec![1], rebuild: vec![0] });
        assert_eq!(plan(ready(60, 899)), BudgetPlan::default());
        assert_eq!(plan(wanted(60, 901)).rebuild, [1]);
    }

    #[test]
    fn index_above_the_whole_budget_evicts_nothing() {
        assert_eq!(BudgetPlan::new(&[ready(101, 900), ready(5, 0)], 100).evict, [0]);
        assert_eq!(BudgetPlan::new(&[wanted(101, 900), ready(5, 0)], 100), BudgetPlan::default());
    }
}
