//! List append: transactions read a few lists, and append their own number to some of them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::client::WorkloadClient;
use super::keys::spread;
use crate::target::Target;
use crate::transaction::Change;

/// Number of lists in use at a time.
const LISTS: u64 = 8;
/// Number of transactions after which a new list replaces the oldest, so that lists stay short.
const REPLACE_AFTER: u64 = 16;
const KEYS_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct Lists {
    transactions: AtomicU64,
}

impl Lists {
    pub(super) async fn step<T: Target>(&self, client: &mut WorkloadClient<T>) {
        let number = self.transactions.fetch_add(1, Ordering::Relaxed);
        let oldest = number / REPLACE_AFTER;
        let mut lists: Vec<u64> = (oldest..oldest + LISTS).collect();
        client.rng.shuffle(&mut lists);
        lists.truncate(client.rng.usize(1..=KEYS_MAX));
        let mut changes = Vec::new();
        for list in lists {
            let change = if client.rng.bool() { Change::Append(number) } else { Change::Keep };
            changes.push((spread("lists", list), change));
        }
        client.update(changes).await;
    }
}
