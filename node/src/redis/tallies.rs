//! The number of keys in each database: every node tallies the ranges that it leads, and the node that asks adds them up.

use bytes::Bytes;
use isotherm_proto::internal::{KeyTallies, KeyTally};
use isotherm_rangestore::Store;
use isotherm_storage::RowTally;
use isotherm_types::{KeyRange, RedisSettings};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// For this time all nodes that ask get the same tallies, so that the work does not grow with their number.
const REUSED_FOR: Duration = Duration::from_secs(2);

/// The tallies of this node.
#[derive(Default)]
pub struct OwnTallies {
    /// Weak, so that a Redis client cannot keep the store open.
    store: OnceLock<Weak<Store>>,
    /// Locked while new ones are made.
    last: Arc<Mutex<Option<(Instant, KeyTallies)>>>,
}

impl OwnTallies {
    pub fn open(&self, store: &Arc<Store>) {
        let _ = self.store.set(Arc::downgrade(store));
    }

    /// `None`: this node is starting or stopping.
    pub fn store(&self) -> Option<Arc<Store>> {
        self.store.get()?.upgrade()
    }

    /// `None`: this node is starting or stopping.
    pub async fn get(&self, settings: Arc<RedisSettings>) -> Option<KeyTallies> {
        let mut last = self.last.clone().lock_owned().await;
        if let Some((at, tallies)) = &*last
            && at.elapsed() < REUSED_FOR
        {
            return Some(tallies.clone());
        }
        let store = self.store()?;
        // The thread keeps the lock, so that callers who give up do not leave more and more threads behind.
        let work = move || {
            let mut tallies = KeyTallies::default();
            for prefix in &settings.prefixes {
                let RowTally { rows, expiring, bounds } =
                    store.tally_rows(&KeyRange::prefix(prefix));
                tallies.databases.push(KeyTally { rows, expiring, bounds });
            }
            *last = Some((Instant::now(), tallies.clone()));
            tallies
        };
        isotherm_task::blocking(work).await.ok()
    }
}

/// The sum of the tallies of several nodes, for each database.
pub struct Sums(Vec<(Bytes, RowTally)>);

impl Sums {
    pub fn new(settings: &RedisSettings) -> Self {
        Self(settings.prefixes.iter().map(|prefix| (prefix.clone(), RowTally::default())).collect())
    }

    /// Adds the tallies of one more node.
    pub fn include(&mut self, tallies: KeyTallies) {
        for ((prefix, sum), tally) in self.0.iter_mut().zip(tallies.databases) {
            // Any more would come from a node that has not noticed the end of its leadership.
            if !sum.covers(&KeyRange::prefix(prefix)) {
                *sum +=
                    RowTally { rows: tally.rows, expiring: tally.expiring, bounds: tally.bounds };
            }
        }
    }

    /// Whether the remaining nodes have nothing to add.
    pub fn is_complete(&self) -> bool {
        self.0.iter().all(|(prefix, sum)| sum.covers(&KeyRange::prefix(prefix)))
    }

    /// The databases of which every key was tallied once: the prefix, the keys, and those that expire.
    pub fn into_counts(self) -> Vec<(Bytes, u64, u64)> {
        let whole =
            self.0.into_iter().filter(|(prefix, sum)| sum.covers(&KeyRange::prefix(prefix)));
        whole.map(|(prefix, sum)| (prefix, sum.rows, sum.expiring)).collect()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// The tallies of a node that leads these keys of database 0.
    fn leading(start: &'static str, end: &'static str, rows: u64) -> KeyTallies {
        let bounds = RowTally::default().scaled(&KeyRange::new(start, end).unwrap(), rows).bounds;
        KeyTallies { databases: vec![KeyTally { rows, expiring: 1, bounds }] }
    }

    #[test]
    fn database_has_a_count_only_if_each_of_its_ranges_was_tallied_once() {
        let counts = |nodes: &[&KeyTallies]| {
            let mut sums = Sums::new(&RedisSettings::default());
            for tallies in nodes {
                sums.include(KeyTallies::clone(tallies));
            }
            assert!(!sums.is_complete(), "the other databases have no leader");
            sums.into_counts()
        };
        let (lower, upper) =
            (leading("redis/0/", "redis/0/m", 3), leading("redis/0/m", "redis/00", 4));
        let whole = [(Bytes::from("redis/0/"), 7_u64, 2_u64)];
        assert_eq!(counts(&[&upper, &lower]), whole);
        assert_eq!(counts(&[&upper, &lower, &lower]), whole);
        assert!(counts(&[&lower]).is_empty());
        assert!(counts(&[&lower, &lower, &upper]).is_empty());
    }
}
